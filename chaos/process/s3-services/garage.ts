import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { freePorts } from '../../../src/setup/local/ports.ts';
import type { AtEnd } from '../ending.ts';
import { run, runBeside } from '../programs.ts';
import { connect, HOST, onceStarted, REGION, type S3Service } from './service.ts';

export async function startGarage(directory: string, atEnd: AtEnd): Promise<S3Service> {
  const [port, rpcPort] = await freePorts(2, HOST);
  const hex = (bytes: number) => randomBytes(bytes).toString('hex');
  const access = { endpoint: `http://${HOST}:${port}`, accessKey: `GK${hex(12)}`, secretKey: hex(32) };
  const config = join(directory, 'garage.toml');
  writeFileSync(
    config,
    `metadata_dir = "${directory}/metadata"
data_dir = "${directory}/data"
replication_factor = 1
rpc_bind_addr = "${HOST}:${rpcPort}"
rpc_public_addr = "${HOST}:${rpcPort}"
rpc_secret = "${hex(32)}"
[s3_api]
s3_region = "${REGION}"
api_bind_addr = "${HOST}:${port}"
`,
  );
  void runBeside(atEnd, 'garage', ['-c', config, 'server'], { environment: { RUST_LOG: 'error' } });
  const garage = (...args: string[]) => run('garage', ['-c', config, ...args]);
  await onceStarted(() => garage('status'));
  const [node] = (await garage('node', 'id', '--quiet')).split('@');
  await garage('layout', 'assign', '--zone', 'test', '--capacity', '10G', node!);
  await garage('layout', 'apply', '--version', '1');
  await garage('key', 'import', '--yes', access.accessKey, access.secretKey);
  await garage('key', 'allow', '--create-bucket', access.accessKey);
  return {
    ...access,
    s3: await connect(access, atEnd),
    async setQuota(bucket, bytes) {
      // A bucket that a key has created has its name only for that key.
      const row = (await garage('bucket', 'list')).split('\n').find((line) => line.includes(`:${bucket}`));
      await garage('bucket', 'set-quotas', row!.split(' ')[0]!, '--max-size', `${bytes}`);
    },
  };
}
