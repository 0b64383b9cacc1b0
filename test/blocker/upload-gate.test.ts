/** Admission of uploads, against measurements that the test controls. */
import { expect, it } from 'vitest';
import { ManualClock } from '../../chaos/sim/manual-clock.ts';
import { nextTurn } from '../../src/base/index.ts';
import { type SpaceMeasurement, UploadGate } from '../../src/blocker/upload-gate.ts';
import { expectCode } from '../contract/store-support.ts';

const MIB = 2 ** 20;
const LAG_MS = 20_000;

/** A store with 50 MiB for uploads. Measurements show `usedBytes`. */
function setUp(lagMs: number) {
  const clock: ManualClock = new ManualClock();
  const store = {
    usedBytes: 0,
    undone: 0,
    measure: async (): Promise<SpaceMeasurement> => ({
      usedBytes: store.usedBytes,
      spareBytes: 50 * MIB - store.usedBytes,
    }),
  };
  const gate = new UploadGate({ measure: () => store.measure(), lagMs, clock });
  const write = (bytes: number, work: () => unknown = () => undefined) =>
    gate.write(
      bytes,
      async () => void (await work()),
      async () => store.undone++,
    );
  return { clock, store, gate, write };
}

it('counts its own writes until late statistics show them, and never twice', async () => {
  const { clock, store, gate, write } = setUp(LAG_MS);
  await write(30 * MIB);
  for (const usedBytes of [0, 10 * MIB, 30 * MIB]) {
    store.usedBytes = usedBytes;
    clock.advance(2000);
    await gate.admitData(19 * MIB);
    await expectCode(gate.admitData(21 * MIB), 'no-space');
  }
});

it('forgets writes that were deleted before the statistics showed them', async () => {
  const { clock, gate, write } = setUp(LAG_MS);
  await write(30 * MIB);
  clock.advance(LAG_MS + 1);
  await gate.admitData(49 * MIB);
});

it('refuses data before index records, so that an admitted upload can be committed', async () => {
  const { store, gate } = setUp(0);
  store.usedBytes = 50 * MIB - 1000;
  await expectCode(gate.admitData(1), 'no-space');
  gate.admitRecord();
  store.usedBytes += 2000;
  await gate.refresh();
  expect(() => gate.admitRecord()).toThrow('the store has no space left');
});

it('removes a block if another process has used the same space', async () => {
  const { store, write } = setUp(0);
  await expectCode(
    write(30 * MIB, () => (store.usedBytes = 60 * MIB)),
    'no-space',
  );
  expect(store.undone).toBe(1);
});

it('limits the writes in flight to a part of the spare space', async () => {
  const { gate, write } = setUp(0);
  await gate.refresh();
  const held = Promise.withResolvers<void>();
  let begun = 0;
  const writes = Array.from({ length: 8 }, () => write(4 * MIB, () => ++begun && held.promise));
  await nextTurn();
  expect(begun).toBe(3);
  held.resolve();
  await Promise.all(writes);
  expect(begun).toBe(8);
});

it.each([false, true])('does not refuse with an outdated measurement; after a failed one: %s', async (hasFailed) => {
  const { clock, store, gate } = setUp(LAG_MS);
  store.usedBytes = 60 * MIB;
  await expectCode(gate.admitData(MIB), 'no-space');
  clock.advance(1000);
  if (hasFailed) store.measure = () => Promise.reject(new Error('timed out'));
  await gate.refresh();
  await nextTurn();
  clock.advance(90_000);
  const slow = Promise.withResolvers<SpaceMeasurement>();
  store.measure = () => slow.promise;
  const outcomes = Promise.allSettled([gate.admitData(MIB)]);
  clock.advance(9000);
  await nextTurn();
  slow.resolve({ usedBytes: 0, spareBytes: 50 * MIB });
  expect(await outcomes).toMatchObject([{ status: 'fulfilled' }]);
});

it.each([
  [50, 10_000],
  [5000, 2000],
])('uses the last measurement, of %i MiB, if the store does not respond for %i ms', async (spareMib, waitMs) => {
  const { clock, store, gate } = setUp(LAG_MS);
  store.measure = async () => ({ usedBytes: 0, spareBytes: spareMib * MIB });
  await gate.refresh();
  store.measure = () => new Promise(() => undefined);
  clock.advance(1000);
  const first = gate.admitData(MIB);
  clock.advance(waitMs);
  await first;
  clock.advance(90_000);
  await gate.admitData(MIB);
  await expectCode(gate.admitData((spareMib + 1) * MIB), 'no-space');
});
