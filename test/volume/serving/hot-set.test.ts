/** Hot regions: what an owner marks, when they cool, and what a successor fences. */
import { expect, test, vi } from 'vitest';
import { HotVolume, range } from '../../../chaos/fixtures/hot-volume.ts';
import { BLOCK, Io, nextTurn, SECTOR, share } from '../../../chaos/fixtures/served-volume.ts';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { ArchipelagoError, type Epoch, Prng } from '../../../src/base/index.ts';
import type { StoreWaiter } from '../../../src/blocker/index.ts';
import { ALL_BLOCKS } from '../../../src/mapper/core/block-ranges.ts';
import { hasBlock } from '../../../src/mapper/index.ts';
import { IO_READ, IO_WRITE, IO_ZERO } from '../../../src/volume/device.ts';
import { FencePacer } from '../../../src/volume/serving/fence-pacer.ts';
import { LINGER_INTERVALS, MAX_LINGERING_REGIONS, REGION_BLOCKS } from '../../../src/volume/serving/hot-set.ts';
import type { MergePolicy } from '../../../src/volume/serving/merge.ts';
import { zeroTail } from '../../../src/volume/serving/truncation.ts';

/** One block in each of four regions. */
const [A, B, C, D] = [3, 200, 400, 900] as const;

async function coldVolume(blocks: readonly number[] = [A, B, C, D]): Promise<HotVolume> {
  const volume = new HotVolume(1000);
  await volume.open();
  await volume.write(blocks);
  await volume.cool();
  volume.counts.clear();
  return volume;
}

test('a failover fences only the regions that were changed recently, also across a checkpoint', async () => {
  const volume = await coldVolume();
  await volume.write([B]);
  await volume.served.map.checkpoint();
  volume.submit(C, IO_ZERO);
  volume.submit(D, IO_READ);
  await nextTurn();
  expect(await volume.failOver()).toEqual([B, C]);
  expect(await volume.failOver()).toEqual([]);
});

test('steady random writes append nothing, and marks that start together share an append', async () => {
  const blocks = range(0, 100).map((place) => 10 * place);
  const volume = await coldVolume(blocks);
  await volume.write(blocks);
  expect(volume.counts.get('appendJournal')).toBe(1);
  const prng = new Prng(1);
  for (let interval = 0; interval < 20; interval++) {
    await volume.write(blocks.map(() => 10 * prng.below(100)));
    await volume.cool(1);
  }
  expect(volume.counts.get('appendJournal')).toBe(1);
});

test('where a fence is cheap, an idle region needs no mark for five minutes', async () => {
  const volume = await coldVolume();
  Object.assign(volume.served.map.store, { hasCheapFence: true });
  await volume.write([A, B]);
  await volume.cool(LINGER_INTERVALS);
  await volume.write([B]);
  expect(volume.counts.get('appendJournal')).toBe(1);
  await volume.cool(1);
  expect(await volume.failOver()).toEqual([B]);
});

test('only the idle regions that were changed last stay hot', async () => {
  const blocks = range(0, MAX_LINGERING_REGIONS + 10).map((region) => region * REGION_BLOCKS);
  const volume = new HotVolume(blocks.length * REGION_BLOCKS);
  await volume.open();
  Object.assign(volume.served.map.store, { hasCheapFence: true });
  await volume.write(blocks);
  await volume.cool(1);
  await volume.write(blocks.slice(10));
  await volume.cool();
  expect(await volume.failOver()).toEqual(blocks.slice(10));
});

test('a sequential writer finds the next region hot', async () => {
  const volume = await coldVolume();
  for (const index of range(REGION_BLOCKS - 2, REGION_BLOCKS)) await volume.write([index]);
  await nextTurn();
  expect(volume.served.hotSet?.use(REGION_BLOCKS)).toBe(true);
});

test('an owner that cannot confirm its ownership changes nothing in a cold region', async () => {
  const volume = await coldVolume();
  const { served } = volume;
  volume.leaseClock.advance(1);
  await volume.open();
  const io = new Io(IO_WRITE, A * BLOCK, SECTOR, 2);
  served.submit(io);
  await nextTurn();
  const takeBack = vi.fn();
  await served.revoke(takeBack);
  expect([volume.counts.get('write'), io.result, takeBack.mock.calls.flat().includes(io)]).toEqual([
    undefined,
    undefined,
    true,
  ]);
});

test('an owner with a lease but a sealed log changes nothing, gives the volume up and returns the change', async () => {
  const volume = await coldVolume();
  const [onFailed, takeBack] = [vi.fn(), vi.fn()];
  volume.served.onFailed = onFailed;
  await volume.store.sealLog(volume.served.map.store.volume, 2 as Epoch);
  const io = volume.submit(A);
  await nextTurn();
  expect([onFailed.mock.calls.length, volume.served.admits]).toEqual([1, false]);
  await volume.served.revoke(takeBack);
  expect([volume.counts.get('write'), io.result, takeBack.mock.calls]).toEqual([undefined, undefined, [[io]]]);
});

test('a region with a change in flight does not cool', async () => {
  const volume = await coldVolume();
  await volume.write([A, B]);
  volume.served.blockOf(A).writable!.write = () => false;
  volume.submit(A);
  await volume.cool(10);
  expect(await volume.failOver()).toEqual([A]);
});

test('a shrink and a merge mark their regions', async () => {
  const volume = await coldVolume();
  const isHot = (index: number) => hasBlock(volume.served.map.regions.hot, index);
  volume.served.sizeBytes = D * BLOCK + SECTOR;
  await zeroTail(volume.served);
  expect(isHot(D)).toBe(true);
  await share(volume.served);
  await volume.write([B]);
  const mergePolicy: MergePolicy = {
    rateLimiter: { take: nextTurn, pause: nextTurn },
    select: async (candidates) => candidates,
    forgetUser: () => false,
    hasSpaceFor: async () => true,
    releaseBases: async () => undefined,
  };
  await volume.open('handover', { mergePolicy });
  volume.served.merger?.examineWholeMap();
  while (volume.served.mergedBlocks === 0) await nextTurn();
  expect([A, B, D].map(isHot)).toEqual([false, true, false]);
});

test.each(['handover', 'release'] as const)("a %s empties only the owner's own set", async (how) => {
  // The scan cannot finish these blocks while the clock stands still.
  const blocks = range(0, 10);
  const volume = await coldVolume([...blocks, B]);
  await volume.write([A]);
  await volume.open();
  await volume.write([B]);
  await volume.open(how);
  await volume.served.map.drain();
  await volume.served.stopAdmitting();
  expect(await volume.failOver()).toEqual(blocks);
});

test.each(['handover', 'release', 'failover'] as const)('the scan continues after a %s', async (how) => {
  const blocks = range(0, 2 * REGION_BLOCKS);
  const volume = await coldVolume([...blocks, D]);
  await volume.write([1, REGION_BLOCKS + 1]);
  await volume.open();
  expect(volume.served.fencer?.remainingBlocks).toBe(blocks.length);
  await volume.scan(() => volume.fenced.length > 70);
  await volume.served.stopAdmitting();
  volume.fenced.length = 0;
  await volume.open(how);
  expect(volume.served.fencer?.remainingBlocks).toBe(REGION_BLOCKS);
  await volume.scan();
  expect([volume.fenced, volume.served.fencer?.remainingBlocks]).toEqual([blocks.slice(REGION_BLOCKS), 0]);
});

test('a log without regions is wholly hot, and has a hot set from its next owner on', async () => {
  const volume = new HotVolume(1000);
  await volume.startAsOld([A, B, C]);
  await volume.open('failover', { find: { quiet: false } });
  expect(volume.served.map.regions.unfenced).toEqual(ALL_BLOCKS);
  await volume.scan();
  expect(volume.fenced).toContain(B);
  await volume.write([A]);
  expect(await volume.failOver()).toEqual([A]);
});

test.each([{ lost: { epoch: 1 as Epoch } }, { from: 0 as Epoch }])(
  'a log that may lack marks is wholly hot: %j',
  async (find) => {
    const volume = await coldVolume();
    expect(await volume.failOver(find)).toEqual([A, B, C, D]);
  },
);

test('a mark that the store refuses fails only its change, and is tried again', async () => {
  const volume = await coldVolume();
  const { store } = volume.served.map;
  const append = store.appendJournal.bind(store);
  const refusing = vi.spyOn(store, 'appendJournal').mockImplementation((segment, at, bytes, waiter: StoreWaiter) => {
    if (bytes.byteLength === 0) return append(segment, at, bytes, waiter);
    queueMicrotask(() => waiter.storeDone(new ArchipelagoError('no-space', 'full')));
    return false;
  });
  const ios = [volume.submit(A), volume.submit(A, IO_READ)];
  await nextTurn();
  expect([ios.map(({ result }) => result?.code ?? result), volume.counts.get('write')]).toEqual([
    ['no-space', null],
    undefined,
  ]);
  refusing.mockRestore();
  await volume.write([A]);
  expect(await volume.failOver()).toEqual([A]);
});

test('the scans of a process take turns, and a stalled one delays the others only briefly', () => {
  const clock = new ManualClock();
  const pacer = new FencePacer(clock);
  const started: number[] = [];
  for (const tookMs of [50, 1e6, 0, 0]) {
    pacer.request((done) => {
      started.push(clock.nowMs());
      clock.setTimer(tookMs, done);
    });
  }
  clock.advance(5000);
  expect(started).toEqual([0, 100, 2100, 2110]);
});
