/** Backups and restores to MinIO through outages, in the CLI and on a node. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { HttpLink, type Outage } from '../../../chaos/process/http-link.ts';
import { awsCredentialsFile, awsEnvironment, startMinio } from '../../../chaos/process/minio.ts';
import { useEnvironment } from '../../backup/s3-server.ts';
import { temporaryDirectory } from '../../backup/support.ts';
import { cli, type RunOptions } from '../../gateway/cli/run.ts';
import { requireTools } from '../../support/tools.ts';
import { waitFor } from '../../support/wait.ts';
import { backupsAt } from '../support/backups.ts';
import { startCluster } from '../support/cluster.ts';
import { atTestEnd } from '../support/processes.ts';

const OUTAGE_MS = 60_000;
const TARGET = 's3://backups/site';

/** The node has its link as its proxy. */
async function setUp() {
  const minio = await startMinio(temporaryDirectory(), atTestEnd, ['backups']);
  const link = await HttpLink.start(minio.endpoint, atTestEnd);
  useEnvironment({ http_proxy: link.endpoint });
  const cluster = await startCluster({ nodes: 1 });
  writeFileSync(join(cluster.directory, 'n1/aws-credentials'), awsCredentialsFile(minio));
  const node = backupsAt(cluster.admin('n1'));
  const options = {
    env: awsEnvironment({ ...minio, endpoint: link.endpoint }),
    socket: cluster.node('n1').adminSocket,
  };
  const backup = (args: string[], more: RunOptions = {}) => cli(['backup', ...args], { ...options, ...more });
  const waitingJobs = (count: number) =>
    waitFor(async () => {
      const jobs = (await node.api('listJobs')).jobs.filter((job) => job.state === 'running' && job.progress?.waiting);
      expect(jobs).toHaveLength(count);
      return jobs;
    });
  const breakTransfers = (outage: Outage) => {
    link.onRequest = (_, path) => {
      link.outage = path.includes('/chunks/') ? outage : null;
    };
  };
  return { ...node, link, backup, waitingJobs, breakTransfers };
}

requireTools(['minio'])('a backup target behind a bad link', () => {
  it('serves backups and restores through an outage of a minute', async () => {
    const { api, fill, hash, link, backup, waitingJobs, breakTransfers } = await setUp();
    for (const name of ['old', 'a', 'b']) await fill(name);
    const { id } = await api('createBackup', { body: { volume: 'old', target: TARGET } });
    breakTransfers('reset');
    const results = Promise.all([
      backup(['create', 'a', '--to', TARGET, '--json', '--progress', 'json']),
      api('createBackup', { body: { volume: 'b', target: TARGET } }),
      backup(['restore', id, 'by-cli', '--from', TARGET, '--bandwidth', '4M']),
      api('restoreBackup', { body: { id, name: 'by-node', target: TARGET } }),
    ]);
    // Each has a session, and those of the node also have a job for their process.
    await waitingJobs(6);
    link.onRequest = null;
    for (const outage of ['unavailable', 'reset'] as const) {
      link.outage = outage;
      await sleep(OUTAGE_MS / 2);
    }
    link.outage = null;
    const [a, b, restored] = await results;
    expect(a.stderr).toMatch(/"waiting":"[^"]*HTTP 503/);
    expect(restored.stderr).toContain('warning: waiting for the target');
    for (const name of ['by-cli', 'by-node']) expect(await hash(name)).toBe(await hash('old'));
    for (const each of [a.json, b]) {
      await api('restoreBackup', { body: { id: each.id, name: each.id, target: TARGET } });
      expect(await hash(each.id)).toBe(await hash(each.volume));
    }
  });

  it('does not delay Ctrl-C or a cancellation', async () => {
    const { api, fill, backup, waitingJobs, breakTransfers, snapshots } = await setUp();
    await fill('disk');
    breakTransfers('unavailable');
    const create = ['create', 'disk', '--to', TARGET];
    const interrupted = backup(create, { onStart: (child) => void waitingJobs(1).then(() => child.kill('SIGINT')) });
    expect((await interrupted).stderr).toContain('stopped by SIGINT');
    await waitingJobs(0);
    const cancelled = backup([...create, '--json']);
    await api('cancelJob', { id: (await waitingJobs(1))[0]!.id });
    expect((await cancelled).json).toMatchObject({ error: { code: 'cancelled' } });
    await waitFor(async () => expect(await snapshots('disk')).toEqual([]));
  });
});
