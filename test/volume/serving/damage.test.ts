/** Bad sectors and missing block objects affect only the requests that need their bytes. */
import { describe, expect, it, vi } from 'vitest';
import { ArchipelagoError, type Epoch } from '../../../src/base/index.ts';
import { IO_WRITE, IO_ZERO } from '../../../src/volume/device.ts';
import { checkDeadData } from '../../../src/volume/serving/dead-data.ts';
import { toCandidate } from '../../../src/volume/serving/merge-candidates.ts';
import { BLOCK, SharedVolume, UNIT } from './extents-support.ts';

const SIZE = 1 << 20;
const SECTOR = 512;
const failsWith = (work: Promise<unknown>, code: string) => expect(work).rejects.toMatchObject({ code });

describe('a bad sector in a base', () => {
  async function start(offset: number, sizeBytes = SIZE) {
    const volume = await SharedVolume.start(BLOCK, sizeBytes);
    volume.badByte = { generation: volume.entry().sources[0].generation, offset };
    await failsWith(volume.verify(), 'io-error');
    return volume;
  }

  it('fails reads until it is overwritten, even by less than a unit', async () => {
    const volume = await start(9 * UNIT + SECTOR);
    await volume.write(5 * UNIT);
    await failsWith(volume.verify(), 'io-error');
    await volume.write(9 * UNIT + SECTOR, SECTOR);
    await volume.verify();
  });

  it('does not prevent the merge of the rest', async () => {
    const volume = await start(0, BLOCK);
    await volume.write(0, BLOCK - UNIT);
    const candidate = toCandidate(0, volume.entry(), true);
    expect(await checkDeadData(volume.served.blockOf(0), candidate, UNIT)).toBe(candidate);
  });
});

async function withLostObject(writtenBytes = SIZE) {
  const volume = await SharedVolume.start();
  await volume.write(0, writtenBytes);
  const [name] = volume.entry().sources;
  await volume.store.remove('object', [name]);
  return { volume, name };
}

describe.each([
  ['writing', IO_WRITE],
  ['zeroing', IO_ZERO],
] as const)('%s a whole block', (_, kind) => {
  it.each([
    ['plain', SIZE, false],
    ['partial', UNIT, false],
    ['unfenced', SIZE, true],
  ])('replaces the missing object of a %s block, in the order of its I/O', async (_, writtenBytes, isTakenOver) => {
    const { volume } = await withLostObject(writtenBytes);
    if (isTakenOver) await volume.takeOver();
    await failsWith(volume.submit(kind, 0, SIZE - SECTOR), 'corrupt');
    await Promise.all([failsWith(volume.verify(), 'corrupt'), volume.submit(kind, 0, SIZE), volume.write(3 * UNIT)]);
    await volume.verify();
    await volume.takeOver();
    await volume.verify();
  });

  it('needs no fence, and a late write of the previous owner has no effect', async () => {
    const volume = await SharedVolume.start();
    await volume.write(0, SIZE);
    const stale = volume.served.blockOf(0).writable!;
    volume.faults.set('fence', new ArchipelagoError('io-error', 'the copy has met a bad sector'));
    await volume.takeOver();
    await volume.submit(kind, 0, SIZE);
    expect(stale.write(0, new Uint8Array(UNIT).fill(99), { storeDone: vi.fn() })).toBe(true);
    await volume.verify();
  });

  it('changes nothing at an owner whose log is sealed', async () => {
    const { volume, name } = await withLostObject();
    await volume.store.sealLog(volume.served.map.store.volume, 2 as Epoch);
    await failsWith(volume.submit(kind, 0, SIZE), 'io-error');
    await failsWith(volume.verify(), 'corrupt');
    expect(await volume.store.objectExists(name)).toBe(false);
  });

  it('lets no write create the object if a successor may have missed the record', async () => {
    const { volume, name } = await withLostObject();
    vi.spyOn(volume.served.map.store, 'isUnsealed').mockResolvedValueOnce(true).mockResolvedValue(false);
    await Promise.all([volume.submit(kind, 0, SIZE), volume.write(0)].map((io) => failsWith(io, 'io-error')));
    expect(await volume.store.objectExists(name)).toBe(false);
  });
});

it('a write that a full store refuses does not turn a lost block into zeros', async () => {
  const { volume } = await withLostObject();
  volume.served.map.store.expectFreeSpace = () => Promise.reject(new ArchipelagoError('no-space', 'injected'));
  await failsWith(volume.write(0, SIZE), 'no-space');
  await failsWith(volume.verify(), 'corrupt');
});

it('a write of a last block that ends within a unit needs no base', async () => {
  const volume = await SharedVolume.start(BLOCK, SIZE - SECTOR);
  await volume.store.remove('object', volume.entry().sources);
  await volume.write(0, SIZE - SECTOR);
  await volume.verify();
});
