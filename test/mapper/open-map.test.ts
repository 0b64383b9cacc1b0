/**
 * Cases that random volume histories rarely reach, such as a checkpoint under continuous appends or a drain that meets
 * new work.
 */
import { expect, test } from 'vitest';
import { SimDisk } from '../../chaos/sim/volume/disk.ts';
import { SimStore } from '../../chaos/sim/volume/store.ts';
import { ArchipelagoError, type Epoch, type Generation, Prng, silentLog, type VolumeId } from '../../src/base/index.ts';
import { storeCall } from '../../src/blocker/index.ts';
import { OpenMap, PageCache, PagedTree } from '../../src/mapper/index.ts';

const VOLUME = 1 as VolumeId;
const GENERATION = 1 as Generation;

/** A map over a store whose operations complete under the test's control. */
async function openMap(
  disk = new SimDisk(),
  number = 1,
  store = new SimStore(disk, number),
): Promise<{ map: OpenMap; store: SimStore }> {
  store.atOnce = 1;
  const epoch = number as Epoch;
  const map = await OpenMap.open({
    blockStore: store,
    takeover: await store.takeOver(VOLUME, epoch, false),
    volume: VOLUME,
    epoch,
    initialRoot: null,
    naming: { generation: number as Generation },
    bootId: `boot ${disk.boot}`,
    cache: new PageCache(),
    log: silentLog,
  });
  store.atOnce = 0;
  return { map, store };
}

async function turns(store: SimStore, count: number, until: () => boolean = () => false): Promise<boolean> {
  for (let turn = 0; turn < count; turn++) {
    if (until()) return true;
    store.step();
    await new Promise((resolve) => setImmediate(resolve));
  }
  return until();
}

test('a checkpoint finishes under continuous appends', async () => {
  const { map, store } = await openMap();
  let index = 0;
  const next = (): void => map.record({ kind: 'plain', index: index++, generation: GENERATION }, { recorded: next });
  for (let i = 0; i < 3; i++) next();
  let checkpointed = false;
  await turns(store, 3);
  const fold = map.checkpoint().then(() => {
    checkpointed = true;
  });
  expect(await turns(store, 500, () => checkpointed)).toBe(true);
  await fold;
});

test('a drain waits for the checkpoint that the last append started', async () => {
  const { map, store } = await openMap();
  let records = 0;
  for (let index = 0; index < 70_000; index++)
    map.record({ kind: 'plain', index, generation: GENERATION }, { recorded: () => records++ });
  let drained = false;
  const drain = map.drain().then(() => {
    drained = true;
    return map.pageSequence;
  });
  expect(await turns(store, 2000, () => drained)).toBe(true);
  expect(records).toBe(70_000);
  const sequence = await drain;
  expect(store.busy).toBe(false);
  await turns(store, 100);
  expect(map.pageSequence).toBe(sequence);
});

test('a drain waits for a flush that is queued behind another', async () => {
  const { map, store } = await openMap();
  void map.flush();
  void map.flush();
  let busy: boolean | null = null;
  const drain = map.drain().then(() => {
    busy = store.busy;
  });
  await turns(store, 100, () => busy !== null);
  await drain;
  expect(busy).toBe(false);
});

test('a flush appends no sync marker if there is no new record', async () => {
  const { map, store } = await openMap();
  store.atOnce = 1;
  await map.recordChange({ kind: 'plain', index: 1, generation: GENERATION });
  await map.flush();
  const before = journalBytes(store);
  await map.flush();
  expect(journalBytes(store)).toBe(before);
});

test('the next owner does not replay a failed append, even if its bytes were written', async () => {
  const { map, store } = await openMap();
  store.atOnce = 1;
  await map.recordChange({ kind: 'plain', index: 1, generation: GENERATION });
  const append = map.store.appendJournal.bind(map.store);
  map.store.appendJournal = (segment, position, bytes, waiter) => {
    map.store.appendJournal = append;
    append(segment, position, bytes, { storeDone: () => undefined });
    setImmediate(() => waiter.storeDone(new ArchipelagoError('no-space', 'told too late')));
    return false;
  };
  await expect(map.recordChange({ kind: 'absent', index: 1 })).rejects.toMatchObject({ code: 'no-space' });
  expect(map.pages.generationOf(1)).toBe(GENERATION);
  store.die();
  const next = await openMap(store.disk, 2);
  expect(next.map.pages.generationOf(1)).toBe(GENERATION);
});

test('a sync marker does not cover records appended during its flush', async () => {
  let dropped = 0;
  for (let seed = 1; seed <= 12; seed++) {
    const { map, store } = await openMap(new SimDisk(), seed);
    const generation = seed as Generation;
    store.atOnce = 1;
    await map.recordChange({ kind: 'plain', index: 1, generation });
    store.atOnce = 0;
    const flush = map.flush();
    store.atOnce = 1;
    await storeCall((waiter) => map.store.object(generation, 2).create(0, new Uint8Array(512).fill(1), waiter));
    await map.recordChange({ kind: 'plain', index: 2, generation });
    await turns(store, 20);
    await flush;
    store.die();
    store.disk.losePower(new Prng(seed));
    const next = await openMap(store.disk, seed + 100);
    expect(next.map.pages.generationOf(1)).toBe(generation);
    next.store.atOnce = 1;
    const there = await next.store.objectExists({ generation, index: 2 });
    if (!there) dropped++;
    expect(there || next.map.pages.generationOf(2) === 0).toBe(true);
  }
  expect(dropped).toBeGreaterThan(0);
});

function journalBytes(store: SimStore): number {
  let bytes = 0;
  for (const log of store.disk.logs.get(VOLUME)?.values() ?? [])
    for (const file of log.segments.values()) bytes += file.length;
  return bytes;
}

test('after a failed append of a naming record, no later record is appended without it', async () => {
  const { map, store } = await openMap();
  store.atOnce = 1;
  const { store: log } = map;
  const append = log.appendJournal.bind(log);
  const full = new ArchipelagoError('no-space', 'planted');
  // Neither the snapshot point's record nor its header reaches the store, so only the journal can carry the change.
  let failures = 1;
  log.appendJournal = (segment, position, bytes, waiter) => {
    if (bytes.byteLength === 0 || failures-- <= 0) return append(segment, position, bytes, waiter);
    queueMicrotask(() => waiter.storeDone(full));
    return false;
  };
  log.writeHeader = () => Promise.reject(full);
  const cut = await map.createSnapshotPoint(7 as Generation);
  await cut.durable.catch((error: unknown) => expect(error).toBe(full));
  await map.recordChange({ kind: 'hot', first: 0, end: 64 });
  await map.recordChange({ kind: 'plain', index: 3, generation: 7 as Generation });
  const { map: next } = await openMap(store.disk, 2);
  expect(next.isLive(7 as Generation)).toBe(true);
  expect(next.isUnclean(7 as Generation)).toBe(true);
  expect(next.isUnclean(next.naming)).toBe(false);
});

test('generations stay unclean until fenced, even across an owner that died early', async () => {
  const unclean = (map: OpenMap) => [1, 2, 3, 4].filter((generation) => map.isUnclean(generation as Generation));
  const { store: first } = await openMap();
  // The first owner is only paused. The second dies as soon as it has the log, or after it has recorded its start.
  const early = new SimStore(first.disk, 2);
  early.atOnce = 1;
  await early.takeOver(VOLUME, 2 as Epoch, false);
  early.die();
  const { map: third, store } = await openMap(first.disk, 3);
  expect(unclean(third)).toEqual([1]);
  store.die();
  const { map: fourth, store: last } = await openMap(first.disk, 4);
  expect(unclean(fourth)).toEqual([1]);
  last.atOnce = 1;
  await fourth.recordFenced();
  expect(fourth.hasUnclean).toBe(false);
  last.die();
  const { map: fifth, store: paused } = await openMap(first.disk, 5);
  expect(fifth.hasUnclean).toBe(false);
  paused.atOnce = 1;
  await fifth.recordChange({ kind: 'hot', first: 0, end: 64 });
  const { map: sixth } = await openMap(first.disk, 6);
  expect(unclean(sixth)).toEqual([1, 3, 4]);
});

// Counterexample: the owner continues, and its later records use a generation that the journal never introduced.
test('an owner that cannot record its start fails to open the map', async () => {
  const disk = new SimDisk();
  const store = new SimStore(disk, 1);
  store.faults.noSpace = 1;
  const refused = expect(openMap(disk, 1, store)).rejects.toMatchObject({ code: 'no-space' });
  await turns(store, 20);
  await refused;
});

// Counterexample: a checkpoint needs nothing before its own segment, but that segment is no longer the last and has no
// sync marker yet.
test('the next flush covers records made during a checkpoint, even after a failed append', async () => {
  const { map, store } = await openMap();
  store.atOnce = 1;
  const { store: log } = map;
  await map.recordChange({ kind: 'plain', index: 1, generation: GENERATION });
  const [writePage, append] = [log.writePage.bind(log), log.appendJournal.bind(log)];
  let continueFromHandOver = (): void => undefined;
  const checkpointing = new Promise<void>((begun) => {
    log.writePage = async (...page) => {
      await new Promise<void>((resolve) => {
        continueFromHandOver = resolve;
        begun();
      });
      return writePage(...page);
    };
  });
  const fold = map.checkpoint();
  await checkpointing;
  await map.recordChange({ kind: 'plain', index: 2, generation: GENERATION });
  log.appendJournal = (_segment, _position, _bytes, waiter) => {
    log.appendJournal = append;
    queueMicrotask(() => waiter.storeDone(new ArchipelagoError('no-space', 'planted')));
    return false;
  };
  await expect(map.recordChange({ kind: 'plain', index: 3, generation: GENERATION })).rejects.toMatchObject({
    code: 'no-space',
  });
  continueFromHandOver();
  await fold;
  await map.flush();
  store.die();
  store.disk.losePower(new Prng(1));
  const next = await openMap(store.disk, 2);
  expect([1, 2, 3].map((index) => next.map.pages.generationOf(index))).toEqual([GENERATION, GENERATION, 0]);
});

// Counterexample: the client gets an error for a change, and the next owner replays it.
test('a map stops if a failed append cannot be truncated from the journal', async () => {
  const { map, store } = await openMap();
  store.atOnce = 1;
  store.faults.ioError = 1;
  const failed = expect(map.recordChange({ kind: 'plain', index: 1, generation: GENERATION })).rejects.toMatchObject({
    code: 'io-error',
  });
  await turns(store, 20);
  await failed;
  store.faults.ioError = 0;
  expect(map.failed).toMatchObject({ code: 'io-error' });
  await expect(map.recordChange({ kind: 'plain', index: 2, generation: GENERATION })).rejects.toBe(map.failed);
});

// Counterexample: as above.
test('a map stops if a journaled change cannot be applied to the tree', async () => {
  const { map: before, store } = await openMap();
  store.atOnce = 1;
  await before.recordChange({ kind: 'plain', index: 1, generation: GENERATION });
  await before.checkpoint();
  store.die();
  const { map, store: now } = await openMap(store.disk, 2);
  now.atOnce = 1;
  now.readPage = () => Promise.reject(new ArchipelagoError('io-error', 'planted'));
  await expect(map.recordChange({ kind: 'absent', index: 1 })).rejects.toMatchObject({ code: 'io-error' });
  expect(map.failed).toMatchObject({ code: 'io-error' });
});

// Counterexample: the next root references pages of the failed checkpoint, which were never written.
test.each(['snapshot point', 'checkpoint'] as const)(
  'a %s first finishes an earlier failed checkpoint',
  async (what) => {
    const { map, store } = await openMap();
    store.atOnce = 1;
    const writePage = map.store.writePage.bind(map.store);
    map.store.writePage = () => Promise.reject(new ArchipelagoError('no-space', 'planted'));
    await map.recordChange({ kind: 'plain', index: 1, generation: GENERATION });
    await expect(map.checkpoint()).rejects.toMatchObject({ code: 'no-space' });
    map.store.writePage = writePage;
    await map.recordChange({ kind: 'plain', index: 1_000_000, generation: GENERATION });
    const { root, durable } =
      what === 'snapshot point'
        ? await map.createSnapshotPoint(7 as Generation)
        : { root: await map.checkpoint(), durable: null };
    await durable;
    const pages = new PagedTree(store, root, new PageCache());
    for (const index of [1, 1_000_000]) {
      await pages.load(index);
      expect(pages.generationOf(index)).toBe(GENERATION);
    }
  },
);

test('an epoch is not reused before its earlier use has ended', async () => {
  const { store } = await openMap();
  await expect(openMap(store.disk, 1)).rejects.toMatchObject({ code: 'unavailable' });
});
