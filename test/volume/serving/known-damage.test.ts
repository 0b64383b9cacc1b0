/** Reads, writes and rescues of a volume whose block objects are on the damage record. */
import { expect, it } from 'vitest';
import { Io, nextTurn } from '../../../chaos/fixtures/served-volume.ts';
import { ArchipelagoError } from '../../../src/base/index.ts';
import { MAX_SOURCES } from '../../../src/mapper/index.ts';
import { IO_READ, IO_ZERO } from '../../../src/volume/device.ts';
import { ServedVolume } from '../../../src/volume/serving/served-volume.ts';
import { BLOCK, SharedVolume, UNIT } from './extents-support.ts';

const SIZE = 1 << 20;
const DAMAGED = { code: 'io-error', message: expect.stringContaining('on record as damaged') };

async function withDamagedBase(): Promise<SharedVolume> {
  const volume = await SharedVolume.start();
  await volume.verify();
  volume.unhealed.add(volume.entry().sources[0].generation);
  return volume;
}

it('fails the reads of an open block from its record until its healing', async () => {
  const volume = await withDamagedBase();
  await expect(volume.submit(IO_READ, UNIT, 512)).rejects.toMatchObject(DAMAGED);
  volume.unhealed.clear();
  await volume.verify();
});

it('serves what was written over the damage, and no read that reaches beyond it', async () => {
  const volume = await withDamagedBase();
  await volume.write(UNIT, 2 * UNIT);
  await volume.submit(IO_ZERO, 3 * UNIT, UNIT);
  await volume.submit(IO_READ, UNIT, 3 * UNIT);
  await expect(volume.submit(IO_READ, UNIT, 3 * UNIT + 1)).rejects.toMatchObject(DAMAGED);
  await volume.write(0, SIZE);
  await volume.verify();
});

it('fails a write that would copy damaged bytes', async () => {
  const volume = await withDamagedBase();
  await expect(volume.write(512, 512)).rejects.toMatchObject(DAMAGED);
  await expect(volume.submit(IO_READ, 0, 512)).rejects.toMatchObject(DAMAGED);
});

async function withAllSources(): Promise<SharedVolume> {
  const volume = await SharedVolume.start();
  for (let unit = 1; unit < MAX_SOURCES; unit++) {
    await volume.write(2 * unit * UNIT);
    await volume.snapshot();
  }
  for (const { generation } of volume.entry().sources.slice(0, -1)) volume.unhealed.add(generation);
  return volume;
}

it('folds a large intact source instead of the small damaged ones', async () => {
  const volume = await withAllSources();
  await volume.write(0);
  await volume.submit(IO_READ, 0, 2 * UNIT);
  for (let unit = 1; unit < MAX_SOURCES; unit++)
    await expect(volume.submit(IO_READ, 2 * unit * UNIT, UNIT)).rejects.toMatchObject(DAMAGED);
});

it('replaces a block whose sources are all damaged only with a write that needs no fold', async () => {
  const volume = await withAllSources();
  volume.unhealed.add(volume.entry().sources.at(-1)!.generation);
  await expect(volume.write(0)).rejects.toMatchObject(DAMAGED);
  await volume.write(0, SIZE);
  await volume.verify();
});

async function rescue({ store, served, unhealed }: SharedVolume): Promise<Io> {
  const damage = { has: ({ generation }: { generation: number }) => unhealed.has(generation), isRescue: true };
  const sizes = { sizeBytes: SIZE, blockSizeBytes: BLOCK };
  const io = new Io(IO_READ, 0, SIZE, 0xff);
  new ServedVolume({ blockStore: store, pages: served.pages, owned: null, ...sizes, damage }).submit(io);
  while (io.result === undefined) await nextTurn();
  return io;
}

it('rescues all but the unreadable 4 KiB of a damaged object', async () => {
  const volume = await withDamagedBase();
  volume.badByte = { generation: volume.entry().sources[0].generation, offset: 5 * UNIT + 7 };
  const { result, data } = await rescue(volume);
  expect(result).toBeNull();
  const expected = Buffer.alloc(SIZE, 1).fill(0, 5 * UNIT, 6 * UNIT);
  expect(expected.equals(data)).toBe(true);
});

it('rescues a missing object as zeros, but hides no outage and no damage that is not on record', async () => {
  const volume = await withDamagedBase();
  const readWith = (code: 'not-found' | 'timeout') => {
    volume.faults.set('read', new ArchipelagoError(code, 'a fault'));
    return rescue(volume);
  };
  expect(await readWith('not-found')).toSatisfy(({ result, data }: Io) => !result && Buffer.alloc(SIZE).equals(data));
  expect((await readWith('timeout')).result?.code).toBe('timeout');
  volume.unhealed.clear();
  expect((await readWith('not-found')).result?.code).toBe('corrupt');
});
