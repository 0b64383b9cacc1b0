/** Copy-on-write in extents: what a write costs, folds, damaged sources, and entries in bitmap form. */
import { expect, test } from 'vitest';
import { Io } from '../../../chaos/fixtures/served-volume.ts';
import { ArchipelagoError, Prng } from '../../../src/base/index.ts';
import { hasBitmapForm, MAX_SOURCES } from '../../../src/mapper/index.ts';
import { IO_READ, IO_WRITE, IO_ZERO } from '../../../src/volume/device.ts';
import { SharedVolume, UNIT } from './extents-support.ts';

const FULL = new ArchipelagoError('no-space', 'the store is full');
/** Only the oldest source holds the data from here on. */
const UNTOUCHED = 240 * UNIT;
const AGED = [1, 1, 2, 12, 20, 30, 30, 928];

/** Returns a volume whose block has eight immutable sources. Source n starts at unit 32n, except for the oldest. */
async function aged(): Promise<SharedVolume> {
  const volume = await SharedVolume.start();
  for (let source = MAX_SOURCES - 2; source >= 0; source--) {
    await volume.write(32 * source * UNIT, AGED[source]! * UNIT);
    await volume.snapshot();
  }
  expect(volume.units()).toEqual(AGED);
  return volume;
}

test('an aligned first write reads nothing, and an unaligned one only its unit', async () => {
  const volume = await SharedVolume.start();
  expect(await volume.write(UNIT)).toEqual(['create', 'record']);
  await volume.snapshot();
  expect(await volume.write(5 * UNIT)).toEqual(['create', 'record']);
  expect(await volume.write(9 * UNIT + 1, 7)).toEqual(['read', 'write', 'record']);
  expect(await volume.write(9 * UNIT)).toEqual(['write']);
  expect(volume.units()).toEqual([2, 1, 1021]);
  expect(await volume.verify()).toEqual(['read', 'read', 'readRanges']);
});

test('a read within any one source completes synchronously', async () => {
  const volume = await aged();
  const io = new Io(IO_READ, 96 * UNIT, 12 * UNIT);
  volume.served.submit(io);
  expect(io.result).toBeNull();
});

test.each([IO_WRITE, IO_ZERO] as const)('a change of kind %i folds the small sources of a full entry', async (kind) => {
  const volume = await aged();
  expect(await volume.submit(kind, UNTOUCHED, UNIT)).toEqual(['read', 'read', 'read', 'createRanges', 'record']);
  expect(volume.units()).toEqual([5, 12, 20, 30, 30, 927]);
  await volume.takeOver();
  await volume.verify();
});

test('a write that replaces a source needs no fold', async () => {
  const volume = await aged();
  expect(await volume.write(64 * UNIT, 2 * UNIT)).toEqual(['create', 'record']);
  await volume.verify();
});

test('writes that arrive during a fold are kept, also in the folded units', async () => {
  const volume = await aged();
  await Promise.all([
    volume.write(64 * UNIT + 9, 100),
    volume.write(65 * UNIT),
    volume.write(0),
    volume.write(UNTOUCHED),
  ]);
  await volume.verify();
});

test.each(['createRanges', 'record'])('a fold whose %s finds the store full changes nothing', async (operation) => {
  const volume = await aged();
  volume.faults.set(operation, FULL);
  await expect(volume.write(UNTOUCHED)).rejects.toBe(FULL);
  expect(volume.units()).toEqual(AGED);
  await volume.verify();
  await volume.submit(IO_ZERO, UNTOUCHED, UNIT);
  await volume.verify();
});

test('a fold avoids a missing source, whose units stay unreadable until they are overwritten', async () => {
  const volume = await aged();
  await volume.store.remove('object', [volume.entry().sources[0]]);
  await volume.write(UNTOUCHED);
  await expect(volume.verify()).rejects.toMatchObject({ code: 'corrupt' });
  await expect(volume.write(0, 512)).rejects.toMatchObject({ code: 'corrupt' });
  await volume.write(0);
  await volume.verify();
});

test('a fold fails if all sources are missing', async () => {
  const volume = await aged();
  await volume.store.remove('object', volume.entry().sources);
  await expect(volume.write(UNTOUCHED)).rejects.toMatchObject({ code: 'corrupt' });
});

test('a fold leaves a source on the damage record in the entry', async () => {
  const volume = await aged();
  const [damaged] = volume.entry().sources;
  volume.damaged.add(damaged.generation);
  await volume.write(UNTOUCHED);
  expect(volume.entry().sources).toContainEqual(damaged);
  expect(volume.warn).not.toHaveBeenCalled();
});

test.each([7, 8])('with %i sources on the damage record, a fold takes the smallest, and logs that', async (count) => {
  const volume = await aged();
  for (const { generation } of volume.entry().sources.slice(0, count)) volume.damaged.add(generation);
  await volume.write(UNTOUCHED);
  expect(volume.units()).toEqual([2, 1, 2, 12, 20, 30, 30, 927]);
  expect(volume.warn).toHaveBeenCalledOnce();
});

test('what a previous owner has left in unrecorded units never appears', async () => {
  const volume = await SharedVolume.start();
  await volume.write(0);
  volume.faults.set('record', FULL);
  await expect(volume.write(UNIT, 8 * UNIT)).rejects.toBe(FULL);
  await volume.takeOver();
  await volume.write(2 * UNIT + 512, 512);
  await volume.submit(IO_ZERO, 4 * UNIT + 512, 2 * UNIT);
  // The own object is now dominant, so a read fetches its gaps too.
  await volume.write(9 * UNIT, 200 * UNIT);
  await volume.verify();
});

test('an entry in bitmap form takes writes of single units, and a third source', async () => {
  const volume = await SharedVolume.start();
  await volume.write(16 * UNIT, 64 * UNIT);
  await volume.served.map.checkpoint();
  await volume.takeOver();
  await volume.verify();
  expect(hasBitmapForm(volume.entry())).toBe(true);
  await volume.write(129 * UNIT);
  expect(volume.units()).toEqual([65, 959]);
  await volume.snapshot();
  await volume.write(130 * UNIT);
  expect(volume.units()).toEqual([1, 65, 958]);
  await volume.verify();
});

test.each([
  [64, 1],
  [256, 4],
  [1024, 4],
  [4096, 4],
  [65_536, 64],
])('blocks of %i KiB copy %i KiB, and keep their content over many snapshots', async (blockKib, copiedKib) => {
  const sizeBytes = 64 * 1024 * copiedKib - 512;
  const volume = await SharedVolume.start(1024 * blockKib, sizeBytes);
  await volume.write(1, 1);
  expect((volume.units()[0]! * blockKib) / 1024).toBe(copiedKib);
  const prng = new Prng(blockKib);
  let folds = 0;
  for (let day = 0; day < 24; day++) {
    await volume.snapshot();
    if (volume.units().length === MAX_SOURCES) folds++;
    for (const kind of [IO_WRITE, IO_ZERO, IO_WRITE].slice(day % 2) as (typeof IO_WRITE)[]) {
      const length = 1 + prng.below(1024 * copiedKib);
      await volume.submit(kind, prng.below(sizeBytes - length), length);
    }
  }
  expect(folds).toBeGreaterThan(1);
  await volume.takeOver();
  await volume.verify();
});

test('a block with many sources is data until it is discarded, which reads none of them', async () => {
  const volume = await aged();
  const { served } = volume;
  expect(await served.extents(0, served.sizeBytes, 9)).toMatchObject([{ allocated: true }]);
  expect(await volume.submit(IO_ZERO, 0, served.sizeBytes)).toEqual(['record']);
  expect(await served.extents(0, served.sizeBytes, 9)).toMatchObject([{ allocated: false }]);
});
