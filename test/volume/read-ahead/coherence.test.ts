/** Prefetched data never changes the result of a read. */
import { expect, test } from 'vitest';
import { BLOCK, Io, nextTurn, share } from '../../../chaos/fixtures/served-volume.ts';
import { Prng } from '../../../src/base/index.ts';
import { IO_READ, IO_WRITE, IO_ZERO, type VolumeIo } from '../../../src/volume/device.ts';
import { createBudget, READ, run, SIZE, StreamedVolume } from './support.ts';

/** The position of the stream. Its window reaches into the second block. */
const NEXT = BLOCK - 8 * READ;

async function streaming(budget = createBudget()): Promise<StreamedVolume> {
  const volume = await StreamedVolume.open(budget);
  volume.read(run(0, NEXT / READ));
  return volume;
}

test.each([
  ['a write', IO_WRITE, NEXT + 5, 1],
  ['a write across blocks', IO_WRITE, BLOCK - 10, 20],
  ['a discard', IO_ZERO, NEXT + READ, READ],
  ['the discard of a block', IO_ZERO, BLOCK, BLOCK],
] as const)('%s drops the prefetched data', async (_, kind, offset, length) => {
  const volume = await streaming();
  await volume.finish(volume.change(kind, offset, length));
  volume.read(run(NEXT, 200));
});

test('a write elsewhere leaves the stream alone', async () => {
  const volume = await streaming();
  await volume.finish(volume.change(IO_WRITE, NEXT - READ, READ));
  expect(volume.read(run(NEXT, 40))).toBe(0);
});

test('a write that has waited for free space drops what was prefetched meanwhile', async () => {
  const volume = await StreamedVolume.open();
  volume.isFull = true;
  const write = volume.change(IO_WRITE, NEXT, READ);
  volume.read(run(0, NEXT / READ));
  volume.isFull = false;
  volume.clock.advance(500);
  await volume.finish(write);
  volume.read([NEXT]);
});

test.each([1, 2, 3, 4])('reads and changes in flight keep their order, seed %i', async (seed) => {
  const prng = new Prng(seed);
  const volume = await StreamedVolume.open();
  if (seed % 2 === 0) await share(volume.served);
  const reads: [Io, Uint8Array][] = [];
  for (const offset of run(0, SIZE / READ - 32)) {
    reads.push([volume.submit(offset), volume.content.slice(offset, offset + READ)]);
    const kind = prng.chance(0.7) ? IO_WRITE : IO_ZERO;
    if (prng.chance(0.05)) volume.change(kind, offset + prng.below(24 * READ), 1 + prng.below(8 * READ), offset % 251);
    if (prng.chance(0.1)) volume.settle();
    if (prng.chance(0.1)) await nextTurn();
  }
  for (const [io] of reads) await volume.finish(io);
  expect(reads.filter(([io, bytes]) => Buffer.compare(io.data, bytes) !== 0).map(([io]) => io.offset)).toEqual([]);
  expect(volume.statistics.hitBytes).toBeGreaterThan(0);
});

test('a hole ahead of a stream is still reported as one', async () => {
  const volume = await StreamedVolume.open();
  await volume.finish(volume.change(IO_ZERO, BLOCK, BLOCK));
  volume.read(run(512, BLOCK / READ));
  const io = Object.assign(new Io(IO_READ, BLOCK + 512, READ), { takesHoles: true });
  volume.served.submit(io);
  expect(io.hole).toBe(true);
});

test('a shrink drops the prefetched data', async () => {
  const volume = await streaming();
  await volume.served.stopAdmitting();
  await volume.served.dropBlocksFrom(1);
  volume.served.resumeAdmitting();
  volume.content.fill(0, BLOCK);
  volume.read(run(NEXT, 40));
});

test('after a healing, reads use neither completed prefetches nor those in flight', async () => {
  const budget = createBudget();
  const volume = await streaming(budget);
  for (const offset of run(NEXT, 16)) volume.submit(offset);
  budget.dropAll();
  volume.settle();
  expect(budget.statistics.memoryBytes).toBe(0);
  expect(volume.read([NEXT + 16 * READ, NEXT + 32 * READ])).toBe(2);
});

test('a hit waits for the lease', async () => {
  const volume = await streaming();
  volume.clock.advance(1000);
  const io = volume.submit(NEXT);
  expect(io.result).toBeUndefined();
  volume.lease.extend(2000);
  expect(volume.isCorrect(io)).toBe(true);
});

test('the end of the ownership waits for prefetches, returns their reads and frees their memory', async () => {
  const volume = await streaming();
  const waiting = run(NEXT, 60)
    .map((offset) => volume.submit(offset))
    .filter(({ result }) => result === undefined);
  volume.badOffset = waiting[0]!.offset;
  const returned: VolumeIo[] = [];
  const revoked = volume.served.revoke((io) => returned.push(io));
  volume.storeReads.length = 0;
  volume.settle();
  await revoked;
  expect(returned.length).toBe(waiting.length);
  expect(waiting.some(({ result }) => result !== undefined)).toBe(false);
  expect([volume.storeReads.length, volume.statistics.memoryBytes]).toEqual([0, 0]);
});

test('a drain waits for a prefetch that no read waits for', async () => {
  const volume = await streaming();
  for (const offset of run(NEXT, 16)) volume.submit(offset);
  const drained = volume.served.stopAdmitting().then(() => 'drained');
  expect(await Promise.race([drained, nextTurn()])).toBeUndefined();
  volume.settle();
  await drained;
});

test.each(['waiting', 'later'])('a failed prefetch fails no %s read of intact data', async (when) => {
  const volume = await streaming();
  volume.badOffset = NEXT + 43 * READ;
  const ios = run(NEXT, 60).map((offset) => {
    if (when === 'later') volume.settle();
    return volume.submit(offset);
  });
  volume.settle();
  const failed = ios.filter((io) => !volume.isCorrect(io)).map(({ offset, result }) => [offset, result?.code]);
  expect(failed).toEqual([[volume.badOffset, 'io-error']]);
  expect(volume.statistics.failures).toBeGreaterThan(0);
});
