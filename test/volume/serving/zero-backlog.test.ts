/** Zeroing requests that cover many blocks. */
import { expect, it, vi } from 'vitest';
import { BLOCK, Io, nextTurn, openMap, SECTOR, serve, share } from '../../../chaos/fixtures/served-volume.ts';
import { openMemoryStore } from '../../../src/blocker/index.ts';
import { IO_READ, IO_WRITE, IO_ZERO, type IoKind, type VolumeIo } from '../../../src/volume/device.ts';
import { MAX_PARTS_IN_FLIGHT, MAX_PARTS_PER_TURN } from '../../../src/volume/serving/zero-backlog.ts';

const FILLED = 3 * MAX_PARTS_IN_FLIGHT;
const BLOCKS = 10 * MAX_PARTS_PER_TURN;
const LAST_FILLED = (FILLED - 1) * BLOCK;

async function settle(...ios: Io[]) {
  while (ios.some(({ result }) => result === undefined)) await nextTurn();
  return ios.map(({ result }) => result?.code ?? 'done');
}

async function start() {
  const store = openMemoryStore();
  const served = serve(store, await openMap(store, 1), { sizeBytes: BLOCKS * BLOCK });
  const submit = (kind: IoKind, offset: number, length = SECTOR, value = 0) => {
    const io = Object.assign(new Io(kind, offset, kind === IO_ZERO ? 0 : length, value), { length });
    served.submit(io);
    return io;
  };
  await settle(...Array.from({ length: FILLED }, (_, index) => submit(IO_WRITE, index * BLOCK, 2 * SECTOR, 1)));
  await share(served);
  return { served, submit };
}

it('bounds the work of all volumes in one event loop iteration', async () => {
  const volumes = [await start(), await start()];
  const spies = volumes.map(({ served }) => vi.spyOn(served, 'submitToBlock'));
  const ios = volumes.map(({ submit }) => submit(IO_ZERO, 0, BLOCKS * BLOCK));
  while (ios.some(({ result }) => result === undefined)) {
    await nextTurn();
    expect(spies.flatMap((spy) => spy.mock.calls).length).toBeLessThanOrEqual(MAX_PARTS_PER_TURN);
    for (const spy of spies) spy.mockClear();
  }
  expect(await settle(...ios)).toEqual(['done', 'done']);
  for (const { served } of volumes) expect(served.pages.blocks).toBe(0);
});

it('bounds the parts that wait for the store, and serves other ranges meanwhile', async () => {
  const { served, submit } = await start();
  const record = vi.spyOn(served.map, 'recordChange').mockReturnValue(new Promise(() => undefined));
  submit(IO_ZERO, 0, LAST_FILLED);
  for (let turn = 0; turn < 10; turn++) await nextTurn();
  expect(record).toHaveBeenCalledTimes(MAX_PARTS_IN_FLIGHT);
  expect(await settle(submit(IO_READ, LAST_FILLED))).toEqual(['done']);
});

it('keeps the order of overlapping I/O, and a drain waits for all of it', async () => {
  const { served, submit } = await start();
  submit(IO_ZERO, SECTOR, LAST_FILLED);
  const reads = [0, LAST_FILLED].map((offset) => submit(IO_READ, offset, 2 * SECTOR));
  submit(IO_WRITE, LAST_FILLED, 2 * SECTOR, 2);
  // This write overlaps only the previous one.
  submit(IO_WRITE, LAST_FILLED + SECTOR, SECTOR, 3);
  await served.stopAdmitting();
  expect(served.pages.blocks).toBe(2);
  served.resumeAdmitting();
  reads.push(submit(IO_READ, LAST_FILLED, 2 * SECTOR));
  await settle(...reads);
  expect(reads.map(({ data }) => `${data[0]} ${data[SECTOR]}`)).toEqual(['1 0', '0 1', '2 3']);
});

it('does not start the rest of a request whose client has disconnected', async () => {
  const { served, submit } = await start();
  const io = submit(IO_ZERO, 0, FILLED * BLOCK);
  io.isAbandoned = () => served.pages.blocks < FILLED;
  expect(await settle(io)).toEqual(['unavailable']);
  expect(served.pages.blocks).toBe(FILLED - MAX_PARTS_IN_FLIGHT);
});

it('leaves the rest to the next owner', async () => {
  const { served, submit } = await start();
  const ios = [submit(IO_ZERO, 0, FILLED * BLOCK), submit(IO_WRITE, LAST_FILLED, SECTOR, 2)];
  const takenBack: VolumeIo[] = [];
  await served.revoke((io) => takenBack.push(io));
  expect(takenBack).toEqual(ios);
  expect(ios.map(({ result }) => result)).toEqual([undefined, undefined]);
  expect(served.pages.blocks).toBe(FILLED);
});
