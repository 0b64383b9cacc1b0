/** Volumes on their way into the trash, on simulated nodes. */
import { expect, it, onTestFinished } from 'vitest';
import { Cluster } from '../../chaos/sim/model/cluster/cluster.ts';
import { collect, raiseLevel, restart } from '../../chaos/sim/model/operations/maintenance.ts';
import { Run } from '../../chaos/sim/model/run.ts';
import type { AdminRequest } from '../../src/api/client/client.ts';
import { epoch, id, MIB, NOON } from '../registry/harness.ts';

const DISK = id(1);

async function setUp() {
  const cluster = new Cluster({ collectsByItself: false });
  const run = new Run(cluster);
  onTestFinished(() => cluster.kill('n1'));
  await run.succeed(cluster.start('n1'));
  await raiseLevel(run);
  const api: AdminRequest = (name, ...rest) => cluster.time.until(run.anyNode().admin.request(name, ...rest));
  await api('setTrashRetention', { body: { retentionMs: 3_600_000 } });
  await api('createVolume', { body: { name: 'disk', size: 4 * MIB } });
  return { run, api, attach: () => run.anyNode().data.services.volumes.attach('disk') };
}

it('a client that attaches during the removal is refused, and leaves no owner', async () => {
  const { run, attach } = await setUp();
  const removal = { isDrained: false, removedAt: NOON, retentionMs: 3_600_000, blocks: 0 };
  void run.anyNode().propose({ type: 'trash', id: DISK, epoch: epoch(0), ...removal });
  await run.expectRefusal(attach(), 'not-found');
  expect(run.registry.recordById(DISK)).toMatchObject({ epoch: 1, owner: null });
});

it('of two concurrent removals, the second neither purges nor acquires the volume', async () => {
  const { run, api, attach } = await setUp();
  await (await run.succeed(attach())).close();
  const remove = (permanent: boolean) => api('removeVolume', { name: 'disk', query: { ifExists: true, permanent } });
  expect(await Promise.all([remove(false), remove(true)])).toMatchObject([{ name: 'disk' }, null]);
  expect(run.registry.recordById(DISK)).toMatchObject({ epoch: 1, owner: null, clean: true });
});

it('a volume without its log can be trashed, and stops garbage collection until it is purged', async () => {
  const { run, api, attach } = await setUp();
  await api('snapshotVolume', { name: 'disk', body: { name: 'monday' } });
  await restart(run);
  run.cluster.faults.logs.delete(DISK);
  run.damaged.add(DISK);
  await run.expectRefusal(attach(), 'corrupt');
  await api('removeVolume', { name: 'disk' });
  await collect(run, false);
  expect(run.registry.collection().last?.error?.hint).toContain('archipelago trash rm id:1');
  await api('purgeFromTrash', { name: 'id:1' });
  await collect(run, false);
  expect(run.registry.collection().last?.error).toBeNull();
});
