/** Checks and repairs of an object index that has lost pages. */

import { expect, it } from 'vitest';
import { startJob } from '../../../src/api/jobs/job.ts';
import { ArchipelagoError, DOUBT_LABEL, type Generation } from '../../../src/base/index.ts';
import { longOnly } from '../../support/long-only.ts';
import { CONTAINER, MAINTENANCE_MS } from '../owner-cluster.ts';
import { settle, stateOf } from '../support.ts';
import { DamagedIndex, isReportedLost, nameOf, objectKeyOf, PUBLIC } from './damaged-index.ts';

const DEEP = 130;
const SMALL = 40;
const headersOf = async ({ node }: DamagedIndex) =>
  (await node.owner.handle('look', { ...CONTAINER, name: null })).container?.headers;

async function withMissingLeaf() {
  const index = await DamagedIndex.create(SMALL);
  const leaf = index.leafWith(objectKeyOf(nameOf(SMALL / 2)));
  await index.remove(leaf.ref);
  return { index, survivors: index.names.filter((name) => !leaf.keys.includes(objectKeyOf(name))) };
}

it('leaves a sound index and its owner alone, and removes the mark of a recovery', async () => {
  const index = await DamagedIndex.create(SMALL);
  const { cluster, node } = index;
  cluster.apply({ type: 'label', id: cluster.record.id, labels: { [DOUBT_LABEL]: 'its log is missing' } });
  const [{ epoch }, { header }, pages] = [cluster.record, index.log, index.pages().length];
  expect(await index.check()).toMatchObject({ ok: true, pages, objects: SMALL, doubt: 'its log is missing' });
  expect(await index.repair()).toMatchObject({ ok: true, repaired: false, lost: [] });
  expect([cluster.record.epoch, cluster.record.labels, index.log.header, node.takeovers.length]).toEqual([
    epoch,
    {},
    header,
    1,
  ]);
});

longOnly(it)('loses exactly the objects below each page, be it a leaf, an inner page or the root', async () => {
  const pages = (await DamagedIndex.create(DEEP)).pages();
  expect(pages[0]!.level).toBe(2);
  for (const place of pages.keys()) {
    const index = await DamagedIndex.create(DEEP);
    const { ref, keys } = index.pages()[place]!;
    // The owner has the page in its cache.
    for (const name of index.names) await index.node.stat(name);
    if (place % 2 === 0) await index.remove(ref);
    else index.bytesOf(ref)[40]! ^= 1;
    const found = await index.check(index.cluster.start('other'));
    const lost = index.names.filter((name) => keys.includes(objectKeyOf(name)));
    expect(found).toMatchObject({ ok: false, repaired: false, lostRecords: keys.length, journalLost: false });
    expect(index.names.filter((name) => isReportedLost(found, name))).toEqual(lost);
    expect(await index.repair()).toEqual({ ...found, repaired: true });
    await index.expectObjects(index.names.filter((name) => !lost.includes(name)));
    const rules = lost.length === DEEP ? undefined : keys.includes('cdemo\0box') ? {} : PUBLIC;
    expect(await headersOf(index)).toEqual(rules);
    expect(found.ownerOnly).toEqual(rules === undefined || rules === PUBLIC ? [] : ['demo/box', 'demo']);
    expect(await index.repair()).toMatchObject({ ok: true, repaired: false });
  }
});

it('keeps changes in the journal for keys in a lost range', async () => {
  const index = await DamagedIndex.create(SMALL);
  const added = `${nameOf(7)}+`;
  await index.node.put(added);
  await index.node.put(nameOf(9));
  await index.remove(index.pages()[0]!.ref);
  index.restart();
  await expect(index.node.stat(nameOf(8))).rejects.toMatchObject({
    code: 'corrupt',
    hint: expect.stringContaining('objects repair'),
  });
  expect(await index.repair()).toMatchObject({ repaired: true, ownerOnly: [] });
  await index.expectObjects([added, nameOf(9)]);
  expect(await headersOf(index)).toEqual(PUBLIC);
});

it.each(['io-error', 'timeout'] as const)('drops nothing after a read that fails with %s', async (code) => {
  const { index } = await withMissingLeaf();
  const { header } = index.log;
  const resume = index.node.calls.hold('takeOver');
  const repaired = index.repair();
  while (index.node.calls.count('takeOver') < 2) await settle();
  for (let reads = 0; reads < 2; reads++) index.node.calls.fail('readPage', code);
  resume();
  await expect(repaired).rejects.toMatchObject({ code });
  expect(index.log.header).toBe(header);
  await expect(index.check()).rejects.toMatchObject({ code });
});

it('does not declare a page lost after a single failed read', async () => {
  const index = await DamagedIndex.create(SMALL);
  index.node.calls.fail('readPage', 'corrupt');
  expect(await index.check()).toMatchObject({ ok: true });
});

it.each(['openUploads', 'writePage', 'sync', 'writeHeader', 'closeGenerations', 'releaseUnclean'])(
  'keeps the snapshots of surviving objects when the owner is killed at %s',
  async (step) => {
    const index = await DamagedIndex.create(SMALL);
    const { cluster, node } = index;
    const { generation } = await node.upload('');
    const copy = {
      ...CONTAINER,
      generation,
      conditions: {},
      snapshotId: cluster.snapshot(),
      headers: {},
      deleteAt: null,
      contentType: 'a/b',
    };
    for (const name of ['!kept', '~lost']) await node.owner.handle('copySnapshot', { ...copy, name, upload: name });
    await index.checkpoint();
    const kept = (await node.stat('!kept'))!.snapshot!.id;
    const leaf = index.leafWith('s');
    expect(leaf.keys).toContain(objectKeyOf('~lost'));
    await index.remove(leaf.ref);
    node.calls.hold(step);
    const before = node.calls.count(step);
    void node.repairs.repair(cluster.record);
    while (node.calls.count(step) === before) await settle();
    await index.restart().owner.own();
    await cluster.run(MAINTENANCE_MS);
    expect(cluster.keptSnapshots().map(({ id }) => id)).toContain(kept);
    const wasDurable = step === 'closeGenerations' || step === 'releaseUnclean';
    expect(await index.repair()).toMatchObject({ ok: wasDurable, repaired: !wasDurable });
    await index.expectObjects(['!kept', ...index.names.filter((name) => !leaf.keys.includes(objectKeyOf(name)))]);
    await cluster.run(MAINTENANCE_MS);
    expect(cluster.keptSnapshots().map(({ id }) => id)).toEqual([kept]);
  },
);

it('serves no request during a repair, and none under its epoch afterwards', async () => {
  const { index, survivors } = await withMissingLeaf();
  const { node, cluster } = index;
  const [{ epoch }, resume, before] = [cluster.record, node.calls.hold('writeHeader'), node.calls.count('writeHeader')];
  node.calls.fail('releaseUnclean', 'timeout');
  const repaired = index.repair();
  while (node.calls.count('writeHeader') === before) await settle();
  expect(await stateOf(node.stat(nameOf(0)))).toBe('unavailable');
  expect(node.repairs.progress).toMatchObject({ done: expect.any(Number), total: expect.any(Number) });
  resume();
  expect(await repaired).toMatchObject({ repaired: true });
  // Only the generation of the uploads is still open.
  expect([cluster.record.owner?.epoch, cluster.record.uploads?.length, node.repairs.progress]).toEqual([
    epoch,
    1,
    null,
  ]);
  await index.expectObjects(survivors);
  expect([cluster.record.epoch, node.openLogs]).toEqual([epoch + 1, 1]);
});

it('leaves the repair to the owner', async () => {
  const { index } = await withMissingLeaf();
  await expect(index.repair(index.cluster.start('other'))).rejects.toMatchObject({ code: 'stale-epoch' });
});

it.each([0, 2, 'the second pass'] as const)(
  'is not misled by garbage collection after %s reads of a check',
  async (when) => {
    const index = await DamagedIndex.create(SMALL);
    const [checker, old] = [index.cluster.start('other'), index.pages()];
    const reads = when === 'the second pass' ? old.length + 1 : when;
    for (let read = 0; read < reads; read++) checker.calls.hold('readPage')();
    const resume = checker.calls.hold('readPage');
    const checked = index.check(checker);
    while (checker.calls.count('readPage') <= reads) await settle();
    for (const name of index.names) await index.node.put(name);
    await index.checkpoint();
    const isCurrent = ({ generation, sequence }: { generation: Generation; sequence: number }) =>
      index.pages().some(({ ref }) => ref.generation === generation && ref.sequence === sequence);
    for (const { ref } of old) if (!isCurrent(ref)) await index.remove(ref);
    resume();
    expect(await checked).toMatchObject({ ok: true, objects: SMALL });
  },
);

it('changes nothing if it is cancelled during its check, and ignores a later cancellation', async () => {
  const { index, survivors } = await withMissingLeaf();
  const { node, cluster } = index;
  const [{ epoch }, { header }] = [cluster.record, index.log];
  const cancelAt = async (step: string) => {
    const [resume, before] = [node.calls.hold(step), node.calls.count(step)];
    const job = startJob('repair', null, (control) => node.repairs.repair(cluster.record, control));
    while (node.calls.count(step) === before) await settle();
    job.cancel(new ArchipelagoError('cancelled', 'by the test'));
    resume();
    return job.result;
  };
  await expect(cancelAt('readPage')).rejects.toMatchObject({ code: 'cancelled' });
  expect([cluster.record.epoch, index.log.header]).toEqual([epoch, header]);
  expect(await cancelAt('openUploads')).toMatchObject({ repaired: true });
  await index.expectObjects(survivors);
});
