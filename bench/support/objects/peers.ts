/** Other object stores with the Swift API, from Debian's packages. */
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { S3Access } from '../../../chaos/process/minio.ts';
import { run } from '../../../chaos/process/programs.ts';
import { freePorts } from '../../../src/setup/local/ports.ts';

/** The credentials for every system, including Archipelago. */
export const ACCOUNT = 'demo';
export const USER = `${ACCOUNT}:admin`;
const KEY = 'key';

/** The authentication URL of a system, and its server processes. */
export interface Door {
  readonly authUrl: string;
  readonly key: string;
  readonly pids: () => readonly number[];
}

interface Peer extends Door {
  readonly stop: () => Promise<void>;
}

/** Starts OpenStack Swift with one replica. */
export async function startSwift(directory: string): Promise<Peer> {
  const ports = await freePorts(5, '127.0.0.1');
  const child = spawn(
    '/usr/bin/python3',
    [join(import.meta.dirname, 'swift-peer.py'), directory, ...ports.map(String)],
    {
      stdio: ['pipe', 'pipe', 'ignore'],
    },
  );
  const [line] = (await once(createInterface(child.stdout), 'line')) as [string];
  const pids = line.split(' ').map(Number);
  const stop = async () => {
    child.stdin.end();
    await once(child, 'exit');
  };
  return { authUrl: `http://127.0.0.1:${ports[0]}/auth/v1.0`, key: KEY, pids: () => pids, stop };
}

/** Starts radosgw on a running Ceph cluster. It serves S3 too. */
export async function startRadosgw(confFile: string): Promise<Peer & S3Access> {
  const [accessKey, secretKey] = [randomBytes(10).toString('hex'), randomBytes(20).toString('hex')];
  const [port = 0] = await freePorts(1, '127.0.0.1');
  const admin = (...args: readonly string[]) => run('radosgw-admin', ['--conf', confFile, ...args]);
  await admin('user', 'create', `--uid=${ACCOUNT}`, `--display-name=${ACCOUNT}`);
  await admin('key', 'create', `--uid=${ACCOUNT}`, `--access-key=${accessKey}`, `--secret-key=${secretKey}`);
  await admin('subuser', 'create', `--uid=${ACCOUNT}`, `--subuser=${USER}`, '--access=full');
  await admin('key', 'create', `--subuser=${USER}`, '--key-type=swift', `--secret-key=${KEY}`);
  const child = spawn(
    'radosgw',
    [
      '--conf',
      confFile,
      '-n',
      'client.admin',
      '-f',
      '--rgw-frontends',
      `beast endpoint=127.0.0.1:${port} tcp_nodelay=1`,
    ],
    {
      stdio: 'ignore',
    },
  );
  const exited = once(child, 'exit');
  const stop = async () => {
    child.kill('SIGKILL');
    await exited;
  };
  const endpoint = `http://127.0.0.1:${port}`;
  return {
    endpoint,
    accessKey,
    secretKey,
    authUrl: `${endpoint}/auth/v1.0`,
    key: KEY,
    pids: () => [child.pid as number],
    stop,
  };
}
