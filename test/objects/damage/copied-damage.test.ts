/** Damage that copy-on-write has carried into a volume's own block, where healing does not reach it. */
import { beforeEach, expect, it, vi } from 'vitest';
import { ArchipelagoError, type VolumeId } from '../../../src/base/index.ts';
import type { ObjectName } from '../../../src/blocker/index.ts';
import { BLOCK_BYTES } from '../../../src/objects/core/pieces.ts';
import { sampleDamage } from '../../../src/objects/damage/samples.ts';
import { damageWarnings } from '../../../src/services/volumes/damage-warnings.ts';
import { MIB, StoreFixture } from '../scrub/store.ts';

const SUB_BLOCK = 64 << 10;
const UNIT = 4096;
const IMAGE = Buffer.alloc(MIB, 'image');
const changed = (value: string | 0, start: number, end: number, from = IMAGE) =>
  Buffer.from(from).fill(value, start, end);

let fixture: StoreFixture;
let base: ObjectName;
beforeEach(async () => {
  fixture = await StoreFixture.create();
  await fixture.put('image', IMAGE);
  base = (await fixture.blocks('image'))[0]!;
});

/** Returns the source that a write creates over the content `seen`, if it copies in steps of `stepBytes`. */
function write(seen: typeof IMAGE, offset: number, length: number, value: string | 0 = 'guest', stepBytes = UNIT) {
  const [start, end] = [offset - (offset % stepBytes), Math.ceil((offset + length) / stepBytes) * stepBytes];
  const own = changed(value, offset, offset + length, seen).fill(0, 0, start);
  return { first: start / UNIT, end: end / UNIT, text: own.toString('latin1', 0, end) };
}

/** Adds a clone that has written 4 KiB into a sub-block of an old map entry. */
const writeClone = (name: string, seen: typeof IMAGE, offset: number, value: string | 0 = 'guest') =>
  addClone(name, write(seen, offset, UNIT, value, SUB_BLOCK));

/** Adds the snapshot of a new clone, which had another snapshot between any two writes. */
async function addClone(name: string, ...writes: ReturnType<typeof write>[]) {
  await fixture.snapshot(name, MIB, BLOCK_BYTES, { 0: { base, writes } });
  const originId: VolumeId = fixture.harness.create(name).id;
  fixture.records.push({ ...fixture.records.pop()!, originId });
}

async function damageAndHeal(damaged: Buffer): Promise<void> {
  await fixture.damage(base, String(damaged));
  await fixture.put('image', IMAGE);
}

const names = async () => (await fixture.scrub()).damaged.map(({ name }) => name);

it.each([
  ['the guest has overwritten its first sector', changed('x', 0, MIB), 0],
  ['the guest has overwritten its last sector', changed('x', 0, MIB), SUB_BLOCK - 4096],
  ['it is in the last of many damaged sub-blocks', changed('x', 0, MIB), MIB - 8192],
  ['it consists of zeros', changed(0, 8192, MIB), 2 * SUB_BLOCK],
])('names a copy of the damage if %s', async (_, damaged, offset) => {
  await writeClone('before', IMAGE, offset);
  await writeClone('during', damaged, offset);
  await damageAndHeal(damaged);
  expect(await names()).toEqual(['during']);
});

it.each(['x', 0] as const)('names an unaligned write into wide damage of %j, in any source', async (value) => {
  const damaged = changed(value, 512, MIB);
  const unaligned = write(damaged, 37 * UNIT, 512);
  await addClone('aligned', write(damaged, 37 * UNIT, UNIT));
  await addClone('head', unaligned);
  await addClone('tail', write(damaged, 37 * UNIT + 512, UNIT - 512));
  await addClone('buried', write(damaged, 0, UNIT), unaligned, write(damaged, UNIT, UNIT));
  await addClone('overwritten', write(damaged, 36 * UNIT, UNIT + 512), write(damaged, 37 * UNIT, UNIT));
  await addClone('zeroed', write(changed(0, 0, MIB), 36 * UNIT, UNIT, 'guest', 2 * UNIT));
  await damageAndHeal(damaged);
  expect(await names()).toEqual(['head', 'tail', 'buried']);
});

it('records samples of each unit of a wholly damaged block, and fewer once the record has many', async () => {
  const [damaged, right] = [Buffer.alloc(BLOCK_BYTES, 'x'), Buffer.alloc(BLOCK_BYTES)];
  await damageAndHeal(damaged);
  expect(fixture.registry.damageEntries()[0]!.samples).toHaveLength(2048);
  expect(sampleDamage(damaged, right, 64 * 2048)).toHaveLength(128);
});

it('takes neither a discarded sub-block nor the zeros of a later clone for damage', async () => {
  await writeClone('discarded', Buffer.alloc(MIB), 0, 0);
  await damageAndHeal(changed(0, 0, 4096));
  await writeClone('later', IMAGE, 0, 0);
  expect(await names()).toEqual([]);
});

it('keeps the samples of an interrupted healing and of earlier damage', async () => {
  const damaged = changed('x', 0, 2 * SUB_BLOCK);
  await writeClone('during', damaged, 0);
  vi.spyOn(fixture.store, 'restoreBlock').mockRejectedValueOnce(new ArchipelagoError('no-space', 'planted'));
  await damageAndHeal(damaged);
  await damageAndHeal(changed('x', SUB_BLOCK, 2 * SUB_BLOCK));
  expect([await names(), fixture.registry.damageInUse()]).toEqual([['during'], []]);
});

it('warns of a clone whose source has such a copy', async () => {
  const damaged = changed('x', 8192, 8193);
  await writeClone('during', damaged, 0);
  const warnings = () => damageWarnings(fixture.registry, vi.fn(), fixture.records[0]!, 'during');
  await fixture.damage(base, String(damaged));
  await names();
  await fixture.put('image', IMAGE);
  expect(await warnings(), 'the finding of the last scrub is healed').toEqual([]);
  await names();
  expect(await warnings()).toEqual([expect.stringContaining('a write has copied damaged data to byte 8192')]);
});
