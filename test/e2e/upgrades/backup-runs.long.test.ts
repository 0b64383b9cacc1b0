import { expect, it } from 'vitest';
import { previousLauncher } from '../../../chaos/process/released.ts';
import { restoreBackup } from '../../../src/backup/restore.ts';
import { restoreSite } from '../../../src/backup/site/restore.ts';
import { listRuns } from '../../../src/backup/site/runs.ts';
import { backupsAt } from '../support/backups.ts';
import { startCluster } from '../support/cluster.ts';
import { LAUNCHER } from '../support/processes.ts';
import { runSchedule } from '../support/schedules.ts';

it('the workers of both versions prune the runs of each other', async () => {
  const launcher = await previousLauncher();
  const cluster = await startCluster({ nodes: 3, launcher });
  await cluster.terminate('n2');
  cluster.launcher = LAUNCHER;
  await cluster.start('n2');
  await cluster.ready('n1', 'n2');
  const { api, path, context, fill, write, hash } = backupsAt(cluster.admin('n2'));
  await fill('disk');
  // The single worker runs on the owner of the volumes.
  await api('createSchedule', {
    body: { name: 's', all: true, cron: '0 0 29 2 *', keep: 2, parallel: 1, target: path },
  });
  const starts: string[] = [];
  for (const to of ['n1', 'n2', 'n2', 'n1']) {
    await write('disk', 0, 4096);
    for (const { name } of await api('listVolumes', { query: { kind: 'volume' } }))
      await api('migrateVolume', { name, body: { to } });
    const { startedAt, failures } = await runSchedule(api, 's');
    starts.push(startedAt);
    const { runs } = await listRuns(context);
    expect(failures).toEqual([]);
    expect(runs).toMatchObject(starts.slice(-2).map((start) => ({ startedAt: start, isComplete: true })));
    expect(await restoreSite({ all: true, dryRun: true }, context)).toMatchObject({ run: runs.at(-1), warnings: [] });
  }
  await restoreBackup({ id: 'latest:disk', name: 'copy' }, context);
  expect(await hash('copy')).toBe(await hash('disk'));
});
