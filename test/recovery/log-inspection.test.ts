/** The inspection of a stored volume that has a write log. */
import { expect, it } from 'vitest';
import { openMap } from '../../chaos/fixtures/served-volume.ts';
import { encryptInPlace } from '../../chaos/sim/encryption.ts';
import { EMPTY, type VolumeId } from '../../src/base/index.ts';
import { type BlockStore, openMemoryStore } from '../../src/blocker/index.ts';
import { blocksOf } from '../../src/recovery/log-inspection.ts';
import { logWrites } from './logged-writes.ts';

const MIB = 1024 ** 2;
const SOURCE = { id: 1 as VolumeId, root: null };

async function logged(store: BlockStore = openMemoryStore()) {
  const writeLog = await logWrites(store, await openMap(store, 1), [MIB, 9 * MIB, 2 * MIB]);
  const readSlots = store.readSlots!.bind(store);
  return { store, writeLog, readSlots, slots: await readSlots(SOURCE.id) };
}

it.each([
  ['plain', openMemoryStore],
  ['encrypted', () => encryptInPlace(openMemoryStore())],
])('reports the end of the logged writes until they are home: %s', async (_, open) => {
  const { store, writeLog } = await logged(open());
  expect(await blocksOf(store, SOURCE)).toMatchObject({ blocks: 0, loggedEndBytes: 9 * MIB + 4096, problem: null });
  await writeLog.drain();
  expect(await blocksOf(store, SOURCE)).toMatchObject({ blocks: 145, loggedEndBytes: 0, problem: null });
});

it('misses no write that goes home during the inspection', async () => {
  const { store, writeLog, readSlots } = await logged();
  store.readSlots = (id) => writeLog.drain().then(() => readSlots(id));
  expect(await blocksOf(store, SOURCE)).toMatchObject({ blocks: 145, loggedEndBytes: 0 });
});

it.each([
  ['slot 1 is missing', (slot: Uint8Array) => [slot, null]],
  ['is truncated', (slot: Uint8Array) => [slot.subarray(0, -512)]],
  ['frame 1 is missing', (slot: Uint8Array) => [slot.subarray(8192)]],
])('reports damage, and the writes that remain: %s', async (problem, damage) => {
  const { store, slots } = await logged();
  store.readSlots = async () => damage(slots[0]!);
  expect(await blocksOf(store, SOURCE)).toMatchObject({
    content: 'volume',
    loggedEndBytes: 9 * MIB + 4096,
    problem: expect.stringContaining(problem),
  });
});

it('does not mistake a slot that its owner is changing for damage', async () => {
  const { store, slots } = await logged();
  const reads = [[slots[0]!.subarray(0, -512)], [EMPTY]];
  store.readSlots = async () => reads.shift()!;
  expect(await blocksOf(store, SOURCE)).toMatchObject({ problem: null });
});
