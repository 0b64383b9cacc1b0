import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import { freePorts } from '../../../src/setup/local/ports.ts';
import { startCeph, stopCeph } from '../../ceph/cluster.ts';
import type { AtEnd } from '../ending.ts';
import { run, runBeside } from '../programs.ts';
import { connect, HOST, randomKeys, type S3Service } from './service.ts';

/** The gateway gets a Ceph cluster of its own. */
export async function startRadosgw(directory: string, atEnd: AtEnd): Promise<S3Service> {
  const cephDirectory = join(directory, 'ceph');
  atEnd(() => stopCeph(cephDirectory, true));
  const { confFile } = await startCeph({ directory: cephDirectory, osds: 1 });
  const [port] = await freePorts(1, HOST);
  appendFileSync(
    confFile,
    `[client]
rgw frontends = beast endpoint=${HOST}:${port}
rgw data = ${directory}
rgw thread pool size = 32
# By default, a changed quota or usage may take ten minutes to apply.
rgw bucket quota ttl = 0
rgw cache enabled = false
`,
  );
  const admin = async (...args: string[]) => void (await run('radosgw-admin', ['--conf', confFile, ...args]));
  const access = { endpoint: `http://${HOST}:${port}`, ...randomKeys() };
  const keys = [`--access-key=${access.accessKey}`, `--secret-key=${access.secretKey}`];
  await admin('user', 'create', '--uid=test', '--display-name=test', ...keys);
  void runBeside(atEnd, 'radosgw', ['--conf', confFile, '--name', 'client.admin', '-f']);
  return {
    ...access,
    s3: await connect(access, atEnd),
    async setQuota(bucket, bytes) {
      await admin('quota', 'set', '--quota-scope=bucket', `--bucket=${bucket}`, `--max-size=${bytes}`);
      await admin('quota', 'enable', '--quota-scope=bucket', `--bucket=${bucket}`);
    },
  };
}
