/** A change of a map entry writes its data, then appends its record, and only then is acknowledged. */
import { expect, it, vi } from 'vitest';
import { HotVolume } from '../../../chaos/fixtures/hot-volume.ts';
import { BLOCK, Io, SECTOR, share } from '../../../chaos/fixtures/served-volume.ts';
import { ArchipelagoError, nextTurn } from '../../../src/base/index.ts';
import type { StoreWaiter } from '../../../src/blocker/index.ts';
import { IO_WRITE, IO_ZERO, type IoKind } from '../../../src/volume/device.ts';

/** Block 0 has data, and its region is hot. */
async function start() {
  const volume = new HotVolume(4);
  await volume.open();
  await volume.write([0]);
  async function submit(kind: IoKind, index: number, length: number) {
    const io = new Io(kind, index * BLOCK, length, 2);
    volume.served.submit(io);
    while (io.result === undefined) await nextTurn();
    return io.result;
  }
  return { volume, store: volume.served.map.store, submit };
}

function refuse(waiter: StoreWaiter): boolean {
  setImmediate(() => waiter.storeDone(new ArchipelagoError('io-error', 'the store has failed')));
  return false;
}

const WRITES = [
  ['a first write', IO_WRITE, 1, SECTOR],
  ['a copy-on-write', IO_WRITE, 0, SECTOR],
] as const;

it.each(WRITES)('%s appends no record unless its data is written', async (_, kind, index, length) => {
  const { volume, store, submit } = await start();
  await share(volume.served);
  const open = store.object.bind(store);
  const create = (_offset: number, _bytes: Uint8Array, waiter: StoreWaiter) => refuse(waiter);
  store.object = (...name) => Object.assign(open(...name), { create });
  const append = vi.spyOn(store, 'appendJournal');
  expect(await submit(kind, index, length)).toMatchObject({ code: 'io-error' });
  await volume.served.map.drain();
  expect(append).not.toHaveBeenCalled();
});

it.each([...WRITES, ['zeroing a block', IO_ZERO, 0, BLOCK] as const])(
  '%s is acknowledged only after its record is appended',
  async (_, kind, index, length) => {
    const { volume, store, submit } = await start();
    await share(volume.served);
    const append = store.appendJournal.bind(store);
    const held = vi.spyOn(store, 'appendJournal').mockReturnValueOnce(false);
    const result = submit(kind, index, length);
    while (held.mock.lastCall === undefined) await nextTurn();
    expect(
      await Promise.race([
        result,
        nextTurn()
          .then(nextTurn)
          .then(() => 'pending'),
      ]),
    ).toBe('pending');
    if (append(...held.mock.lastCall)) held.mock.lastCall[3].storeDone(null);
    expect(await result).toBeNull();
  },
);

it('the replacement of a lost object marks its region before it writes', async () => {
  const { volume } = await start();
  vi.spyOn(volume.served, 'markHot').mockRejectedValue(new ArchipelagoError('io-error', 'the mark has failed'));
  volume.counts.clear();
  const result = await volume.served.replace(volume.served.blockOf(0), new Io(IO_WRITE, 0, BLOCK, 2));
  expect([result?.code, ...volume.counts]).toEqual(['io-error']);
});
