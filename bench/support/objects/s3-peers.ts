/** Other object stores with the S3 API. Each runs as one node on loopback, syncs its writes, and contacts no host. */
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import type { AtEnd } from '../../../chaos/process/ending.ts';
import type { S3Access } from '../../../chaos/process/minio.ts';
import { run } from '../../../chaos/process/programs.ts';
import { retryUntil } from '../../../src/base/index.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { freePorts } from '../../../src/setup/local/ports.ts';
import { REGION } from './s3-client.ts';

export interface S3Server extends S3Access {
  readonly name: string;
  readonly pids: () => readonly number[];
}

const HOST = '127.0.0.1';
const randomHex = (bytes: number) => randomBytes(bytes).toString('hex');

export function requireS3Peers(isOnCeph: boolean): void {
  const directories = (process.env['PATH'] ?? '').split(delimiter);
  const programs = isOnCeph ? ['radosgw'] : ['minio', 'garage'];
  const missing = programs.filter((name) => !directories.some((each) => existsSync(join(each, name))));
  if (missing.length === 0) return;
  if (isOnCeph) throw new Error('cannot find radosgw on the PATH: run `apt-get install radosgw`');
  throw new Error(
    `cannot find ${missing.join(' and ')} on the PATH: run ` +
      '`micromamba create --prefix DIR --channel conda-forge minio-server garage`, and add DIR/bin to the end of PATH',
  );
}

/** Retries while a server is starting. */
export function whenUp<Result>(attempt: () => Promise<Result>): Promise<Result> {
  return retryUntil({ clock: systemClock, timeoutMs: 30_000, intervalMs: 200, retryOn: () => true }, attempt);
}

function startServer(atEnd: AtEnd, program: string, args: readonly string[], env: NodeJS.ProcessEnv): () => number[] {
  const child = spawn(program, args, { stdio: 'ignore', env: { PATH: process.env['PATH'], ...env } });
  const exited = new Promise((resolve) => child.once('close', resolve));
  atEnd(async () => {
    child.kill('SIGKILL');
    await exited;
  });
  return () => [child.pid!];
}

export async function startGarage(directory: string, atEnd: AtEnd): Promise<S3Server> {
  const [port, rpcPort] = await freePorts(2, HOST);
  const [accessKey, secretKey] = [`GK${randomHex(12)}`, randomHex(32)];
  const file = join(directory, 'garage.toml');
  const settings = [
    `metadata_dir = "${directory}/metadata"`,
    `data_dir = "${directory}/data"`,
    'metadata_fsync = true',
    'data_fsync = true',
    'replication_factor = 1',
    `rpc_bind_addr = "${HOST}:${rpcPort}"`,
    `rpc_public_addr = "${HOST}:${rpcPort}"`,
    `rpc_secret = "${randomHex(32)}"`,
    '[s3_api]',
    `api_bind_addr = "${HOST}:${port}"`,
    `s3_region = "${REGION}"`,
  ];
  mkdirSync(directory);
  writeFileSync(file, `${settings.join('\n')}\n`, { mode: 0o600 });
  const pids = startServer(atEnd, 'garage', ['-c', file, 'server'], { RUST_LOG: 'error' });
  const garage = (...args: string[]) => run('garage', ['-c', file, ...args]);
  await whenUp(() => garage('status'));
  const [node = ''] = (await garage('node', 'id', '--quiet')).split('@');
  await garage('layout', 'assign', '-z', 'one', '-c', '20G', node);
  await garage('layout', 'apply', '--version', '1');
  await garage('key', 'import', '--yes', accessKey, secretKey);
  await garage('key', 'allow', '--create-bucket', accessKey);
  return { name: 'Garage', endpoint: `http://${HOST}:${port}`, accessKey, secretKey, pids };
}
