/** An object index whose log is missing or has lost its end gives errors, never an empty account. */
import { expect, it } from 'vitest';
import { EMPTY } from '../../../src/base/index.ts';
import { storeCall } from '../../../src/blocker/index.ts';
import { damageOf } from '../../../src/mapper/log-damage.ts';
import { expectedLog } from '../../../src/registry/index.ts';
import { MAINTENANCE_MS, OwnerCluster } from '../owner-cluster.ts';
import { settle } from '../support.ts';

async function withObjects() {
  const cluster = new OwnerCluster();
  const node = cluster.start('a');
  // The first release writes a checkpoint, and later ones leave a small journal.
  await node.createContainer();
  await node.owner.release();
  await node.put('first');
  return { cluster, node, last: await node.put('last') };
}

/** Truncates the journal by one byte, as a torn write would. */
async function cutEnd({ store, record }: OwnerCluster): Promise<void> {
  const takeover = await store.takeOver(record.id, record.epoch, true);
  const { number, bytes } = takeover.segments.at(-1)!;
  await storeCall((waiter) => takeover.store.appendJournal(number, bytes.byteLength - 1, EMPTY, waiter));
  await takeover.store.close();
}

/** The outcome of garbage collection for the log. */
async function damage({ store, record }: OwnerCluster) {
  return damageOf(await store.readLog(record.id), {
    volume: record.id,
    bootId: 'boot',
    isSelfContained: true,
    expected: expectedLog(record),
  });
}

it('refuses a missing log', async () => {
  const { cluster, node } = await withObjects();
  cluster.expire(node);
  await cluster.store.removeLog(cluster.record.id);
  expect(await damage(cluster)).toMatchObject({ code: 'corrupt' });
  await expect(cluster.start('b').stat('first')).rejects.toMatchObject({
    code: 'corrupt',
    message: expect.stringContaining('is missing'),
  });
});

it.each(['a release', 'ten idle seconds'])('refuses a journal that has lost its end after %s', async (when) => {
  const { cluster, node } = await withObjects();
  if (when === 'a release') await node.owner.release();
  else await cluster.run(MAINTENANCE_MS);
  cluster.expire(node);
  expect(await damage(cluster)).toBeNull();
  await cutEnd(cluster);
  expect(await damage(cluster)).toMatchObject({ code: 'corrupt' });
  await expect(cluster.start('b').stat('last')).rejects.toMatchObject({
    code: 'corrupt',
    message: expect.stringContaining('were durable'),
  });
});

it('records the end of the journal before GC may examine the blocks of an upload', async () => {
  const { cluster, node, last } = await withObjects();
  const before = cluster.record.logEnd!;
  const resume = node.calls.hold('closeGenerations');
  await node.owner.handle('keepGenerations', { generations: [], released: [last.generation] });
  const purged = node.owner.handle('giveUpGraves', {});
  await settle();
  const segment = (await cluster.store.readLog(cluster.record.id))!.segments.at(-1);
  expect(before.length).toBeLessThan(segment!.bytes.byteLength);
  expect(cluster.record).toMatchObject({
    logEnd: { length: segment!.bytes.byteLength },
    uploads: expect.arrayContaining([last.generation]),
  });
  resume();
  await purged;
});

it('treats a truncated end as a torn write right after a kill', async () => {
  const { cluster, node } = await withObjects();
  cluster.expire(node);
  await cutEnd(cluster);
  const next = cluster.start('b');
  expect([await next.stat('first'), await next.stat('last')]).toMatchObject([{ size: 5 }, null]);
});
