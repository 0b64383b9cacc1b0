/** Which writers get a copy-ahead, what it saves and costs, and its failures. */
import { expect, test } from 'vitest';
import { ArchipelagoError } from '../../../src/base/index.ts';
import { IO_FLUSH, IO_ZERO } from '../../../src/volume/device.ts';
import { BLOCK, SharedVolume, UNIT } from './extents-support.ts';

const FULL = new ArchipelagoError('no-space', 'the store is full');

async function writeUnits(volume: SharedVolume, first: number, end: number): Promise<string[]> {
  const operations: string[] = [];
  for (let unit = first; unit < end; unit++) operations.push(...(await volume.write(unit * UNIT)));
  return operations;
}

test('a log that rewrites its last page needs few records, and takes at most twice its size', async () => {
  const volume = await SharedVolume.start(BLOCK, 2 * BLOCK);
  const records = [0, 0];
  for (let page = 0; page < 768; page++) {
    for (let commit = 0; commit < 2; commit++) {
      if ((await volume.write(2 * page * UNIT, 2 * UNIT)).includes('record')) records[page >> 9]!++;
      await volume.submit(IO_FLUSH, 0, 0);
    }
    expect(volume.units()[0]).toBeLessThanOrEqual(4 * (page + 1));
  }
  expect(records[0]).toBeLessThan(25);
  // The stream keeps its window in the next block.
  expect(records[1]).toBeLessThan(6);
  expect(volume.units(1)[0]).toBeLessThanOrEqual(512 + 256);
  await volume.takeOver();
  await volume.verify();
});

test.each([
  ['scattered writes', 1, 2, false, 4],
  ['rewrites of one page', 1, 0, true, 1],
  ['small sequential writes', 1, 1, false, 8],
  ['large sequential writes', 16, 16, false, 64],
  ['large sequential writes with flushes', 16, 16, true, 128],
])('the space of four %s', async (_, units, stride, isFlushed, expected) => {
  const volume = await SharedVolume.start();
  for (let count = 0; count < 4; count++) {
    await volume.write(count * stride * UNIT, units * UNIT);
    if (isFlushed) await volume.submit(IO_FLUSH, 0, 0);
  }
  expect(volume.units()[0]).toBe(expected);
});

test('a copy keeps earlier and concurrent writes ahead of the stream', async () => {
  const volume = await SharedVolume.start();
  await volume.write(7 * UNIT);
  await writeUnits(volume, 0, 3);
  await Promise.all([volume.write(3 * UNIT), volume.write(5 * UNIT)]);
  expect(volume.units()[0]).toBe(8);
  await volume.verify();
});

test('a copy of zeros erases what a failed write has left', async () => {
  const volume = await SharedVolume.start();
  await volume.submit(IO_ZERO, 5 * UNIT, UNIT);
  await volume.snapshot();
  await volume.write(100 * UNIT);
  volume.faults.set('record', FULL);
  await expect(volume.write(5 * UNIT)).rejects.toBe(FULL);
  await writeUnits(volume, 0, 4);
  expect(volume.units()).toEqual([9, 1015]);
  await volume.verify();
});

test('a snapshot waits for a copy', async () => {
  const volume = await SharedVolume.start();
  await writeUnits(volume, 0, 5);
  // This overwrite completes at once, and starts the second copy.
  const write = volume.write(5 * UNIT);
  await volume.served.stopAdmitting();
  expect(volume.units()[0]).toBe(12);
  await write;
});

test('a failed copy fails no write, and is not repeated', async () => {
  const volume = await SharedVolume.start();
  await volume.store.remove('object', volume.entry().sources);
  expect((await writeUnits(volume, 0, 20)).filter((name) => name === 'read')).toHaveLength(1);
  expect(volume.units()[0]).toBe(20);
});

test('nothing is copied from a source on the damage record', async () => {
  const volume = await SharedVolume.start();
  volume.damaged.add(volume.entry().sources[0].generation);
  expect(await writeUnits(volume, 0, 20)).not.toContain('read');
});
