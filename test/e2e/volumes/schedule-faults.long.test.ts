/** Schedules on real nodes whose leader dies, and with targets that a node cannot use. */
import { once } from 'node:events';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { expect, onTestFinished, vi } from 'vitest';
import { backupsAt, MIB } from '../support/backups.ts';
import { temporaryDirectory } from '../support/clients.ts';
import { type Cluster, startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { runningJob } from '../support/jobs.ts';
import { atTestEnd } from '../support/processes.ts';
import { s3Account } from '../support/s3.ts';
import { finishedRun, runSchedule } from '../support/schedules.ts';
import { eventually } from '../support/wait.ts';

const labels = { tier: 'gold' };
const SCHEDULE = { name: 'nightly', labels, cron: '@yearly', keep: 100 };

/** The nodes that start afterwards can reach only this S3 server, and have no credentials in their environment. */
function useEndpoint(url: string): void {
  for (const name of Object.keys(process.env)) if (name.startsWith('AWS_')) vi.stubEnv(name, undefined);
  vi.stubEnv('AWS_ENDPOINT_URL', url);
  vi.stubEnv('AWS_EC2_METADATA_DISABLED', 'true');
  vi.stubEnv('HOME', temporaryDirectory());
  onTestFinished(() => void vi.unstubAllEnvs());
}

function giveCredentials({ directory }: Cluster, node: string, accessKey: string, secretKey: string): void {
  const profile = `[default]\naws_access_key_id = ${accessKey}\naws_secret_access_key = ${secretKey}\n`;
  writeFileSync(join(directory, node, 'aws-credentials'), profile, { mode: 0o600 });
}

daemonTest('the next leader finishes the runs of a killed one, and repeats no volume', async () => {
  const cluster = await startCluster();
  const leader = (await cluster.leader('n1'))!;
  const survivor = cluster.names.find((name) => name !== leader)!;
  const { request } = cluster.admin(survivor);
  const target = temporaryDirectory();
  const volumes = [...'abcdef'];
  for (const name of volumes)
    await request('createVolume', { body: { name, size: (name === 'f' ? 4 : 8) * MIB, labels } });
  // The smallest volume comes last, and the bandwidth limit keeps its backup in flight.
  await backupsAt(cluster.admin(survivor)).write('f', 0, 4 * MIB);
  await request('createSchedule', { body: { ...SCHEDULE, target, parallel: 1, bytesPerSecond: MIB / 4 } });
  await request('createSchedule', { body: { ...SCHEDULE, name: 'hourly' } });
  await request('runSchedule', { name: 'nightly' });
  const { id } = await runningJob(cluster, 'schedule', survivor);
  await eventually('one volume is left', async () => (await request('jobInfo', { id })).progress!.done >= 5);
  await request('runSchedule', { name: 'hourly' });
  await cluster.kill(leader);
  expect(readdirSync(join(target, 'manifests')), 'five backups and the first catalog').toHaveLength(6);
  for (const name of ['hourly', 'nightly'])
    expect(await finishedRun(request, name)).toMatchObject({ failures: [], succeeded: volumes.length, pruned: 0 });
  const { backups } = await request('listBackups', { query: { target } });
  expect(backups.map(({ volume }) => volume).sort()).toEqual(volumes);
  expect((await request('listVolumes', { query: { search: '@hourly' } })).map(({ origin }) => origin)).toEqual(volumes);
  const other = await request('createSchedule', { body: { ...SCHEDULE, name: 'other', target } });
  expect(other.uncheckedNodes).toEqual([leader]);

  writeFileSync(join(target, 'archipelago-backups.json'), JSON.stringify({ version: 1, id: 'another' }));
  expect((await runSchedule(request, 'nightly')).failures).toMatchObject([{ error: { code: 'conflict' } }]);
});

daemonTest('an S3 schedule needs credentials on every voter, and shows them nowhere', async () => {
  const { user, endpoint, sdk } = await s3Account(await startCluster({ nodes: 1 }), 'offsite');
  await sdk.createBucket({ Bucket: 'backups' });
  const { accessKey, secretKey } = user.s3;
  useEndpoint(endpoint);
  const cluster = await startCluster();
  const { request } = cluster.admin('n1');
  await request('createVolume', { body: { name: 'disk', size: 1 << 20, labels } });
  const body = { ...SCHEDULE, target: 's3://backups/site' };
  for (const node of ['n1', 'n2']) giveCredentials(cluster, node, accessKey, secretKey);
  await expect(request('createSchedule', { body })).rejects.toMatchObject({
    message: expect.stringMatching(/^node n3: .*no S3 credentials/),
    hint: expect.stringContaining('n3/aws-credentials'),
  });
  giveCredentials(cluster, 'n3', accessKey, secretKey);
  await request('createSchedule', { body });
  expect(await runSchedule(request, 'nightly')).toMatchObject({ failures: [], succeeded: 1 });
  const views = await Promise.all([request('listSchedules'), request('listJobs'), request('listEvents')]);
  const logs = cluster.names.map((name) => readFileSync(join(cluster.directory, name, 'node.log'), 'utf8'));
  expect(JSON.stringify([views, logs])).not.toContain(secretKey);
});

daemonTest('a job can be cancelled while its S3 server hangs, and so can a run', async () => {
  const server = createServer();
  await once(server.listen(0, '127.0.0.1'), 'listening');
  atTestEnd(() => server.close().closeAllConnections());
  useEndpoint(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  const cluster = await startCluster({ nodes: 1 });
  const { request } = cluster.admin('n1');
  const cancel = async (kind: string) => {
    const { id } = (await request('listJobs')).jobs.find((job) => job.kind === kind)!;
    await request('cancelJob', { id });
    await eventually('the job is cancelled', async () => (await request('jobInfo', { id })).state === 'cancelled');
  };
  giveCredentials(cluster, 'n1', 'key', 'secret');
  const verifying = request('verifyBackups', { body: { target: 's3://backups' } }).catch((error: unknown) => error);
  await once(server, 'request');
  await cancel('backup-verify');
  expect(await verifying).toMatchObject({ code: 'cancelled' });

  await request('createSchedule', { body: { ...SCHEDULE, target: temporaryDirectory() } });
  for (const name of 'abcdef') await request('createVolume', { body: { name, size: 1 << 20, labels } });
  await request('runSchedule', { name: 'nightly' });
  await cancel('schedule');
  expect((await finishedRun(request, 'nightly')).failures).toMatchObject([{ error: { code: 'cancelled' } }]);
});
