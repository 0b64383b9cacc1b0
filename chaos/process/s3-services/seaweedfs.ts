import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { freePorts } from '../../../src/setup/local/ports.ts';
import type { AtEnd } from '../ending.ts';
import { run, runBeside } from '../programs.ts';
import { connect, HOST, randomKeys, type S3Service } from './service.ts';

const LISTENERS = ['s3', 'master', 'volume', 'filer'].flatMap((server) => [`${server}.port`, `${server}.port.grpc`]);

export async function startSeaweedFs(directory: string, atEnd: AtEnd): Promise<S3Service> {
  const ports = await freePorts(LISTENERS.length, HOST);
  const [port, , masterPort, masterGrpcPort] = ports;
  const keys = randomKeys();
  const config = join(directory, 's3.json');
  writeFileSync(config, JSON.stringify({ identities: [{ name: 'test', credentials: [keys], actions: ['Admin'] }] }));
  const flags = {
    ...Object.fromEntries(LISTENERS.map((name, index) => [name, ports[index]])),
    dir: directory,
    ip: HOST,
    'master.telemetry': false,
    'master.volumeSizeLimitMB': 64,
    'volume.max': 100,
    'filer.localSocket': join(directory, 'filer.sock'),
    s3: true,
    's3.config': config,
    's3.localSocket': join(directory, 's3.sock'),
    's3.port.iceberg': 0,
  };
  // By default, a bucket starts with seven volumes, and the compaction of each takes half a minute.
  const options = { directory, environment: { HOME: directory, WEED_MASTER_VOLUME_GROWTH_COPY_1: '1' } };
  const args = Object.entries(flags).map(([name, value]) => `-${name}=${value}`);
  void runBeside(atEnd, 'weed', ['server', ...args], options);
  const shell = async (input: string) =>
    void (await run('weed', ['shell', `-master=${HOST}:${masterPort}.${masterGrpcPort}`], { ...options, input }));
  const access = { endpoint: `http://${HOST}:${port}`, ...keys };
  return {
    ...access,
    s3: await connect(access, atEnd),
    setQuota: (bucket, bytes) => shell(`s3.bucket.quota -name=${bucket} -op=set -sizeMB=${bytes / 2 ** 20}\n`),
    enforceQuotas: () => shell('s3.bucket.quota.enforce -apply\n'),
    compact: () => shell('lock\nvolume.vacuum -garbageThreshold=0.01\nunlock\n'),
  };
}
