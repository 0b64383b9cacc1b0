/** The buffers of forwarded I/O are reused, but never while a link or the store still needs them. */
import { expect, test, vi } from 'vitest';
import { read, write } from '../../../chaos/sim/ownership/io.ts';
import { ArchipelagoError, BufferPool, EMPTY } from '../../../src/base/index.ts';
import type { Completion, Link } from '../../../src/net/index.ts';
import { VolumeIo } from '../../../src/volume/device.ts';
import { RemoteVolume, type RemoteVolumeOptions } from '../../../src/volume/forwarding/remote-volume.ts';
import { SentSequences } from '../../../src/volume/forwarding/sequences.ts';
import { DONE } from '../../../src/volume/forwarding/wire.ts';
import { attach, cluster, ownedByA } from '../ownership-support.ts';

const MIB = 2 ** 20;

test('the owner uses one buffer for consecutive I/O, and one for each response that is still queued', async () => {
  await ownedByA();
  await cluster.until(write(await attach('a'), 0, 9));
  const client = await attach('b');
  const take = vi.spyOn(BufferPool.prototype, 'take');
  const buffersUsed = () => new Set(take.mock.results.map(({ value }) => value.buffer)).size;
  const values = [1, 2, 3, 4];
  for (const value of values) {
    await cluster.until(write(client, value * 512, value));
    expect(await cluster.until(read(client, value * 512))).toBe(value);
  }
  expect([take.mock.calls.length, buffersUsed()]).toEqual([8, 1]);

  const responses = cluster.link('a', 'b');
  responses.slow = [];
  const reads: Promise<number>[] = [];
  for (const value of values) {
    reads.push(read(client, value * 512));
    await cluster.turns();
  }
  responses.deliver();
  expect(await cluster.until(Promise.all(reads))).toEqual(values);
  expect(buffersUsed()).toBe(4);
  take.mockRestore();
});

test('the pool ignores foreign and repeated releases, and keeps at most 16 MiB', () => {
  const pool = new BufferPool();
  const first = pool.take(5000);
  for (const bytes of [first, first, new Uint8Array(5000), first.subarray(0)]) pool.release(bytes);
  const [second, third] = [pool.take(8192), pool.take(5000)];
  expect([second.byteLength, second.buffer === first.buffer, third.buffer === first.buffer]).toEqual([
    8192,
    true,
    false,
  ]);

  const takeMany = () => Array.from({ length: 40 }, () => pool.take(MIB));
  const released = takeMany();
  released.forEach(pool.release);
  expect(takeMany().filter((bytes) => released.includes(bytes)).length).toBeLessThanOrEqual(16);
});

class Read extends VolumeIo {
  override length = 4;
  override data = new Uint8Array(4);
  override done = vi.fn();
}

/** Submits a read, and delivers the first half of its response. */
async function startResponse() {
  const request = vi.fn<Link['request']>();
  const ended = vi.fn();
  const link = {
    request,
    canRequest: () => true,
    waitUp: async () => {},
    call: async () => ({ status: DONE }),
    hold: () => () => {},
    onWritable: () => () => {},
    onDown: () => () => {},
  };
  const options = { link, volume: 1, epoch: 1, session: 1, clients: 1, sequences: new SentSequences(1), ended };
  const remote = new RemoteVolume(options as unknown as RemoteVolumeOptions);
  await remote.open();
  const io = new Read();
  remote.submit(io);
  const completion = request.mock.calls[0]![3] as Required<Completion>;
  completion.sink.write(Uint8Array.of(1, 2), 0);
  return { remote, io, completion, ended };
}

test("a response is written directly into the client's buffer", async () => {
  const { io, completion } = await startResponse();
  completion.sink.write(Uint8Array.of(3, 4), 2);
  completion.replied(DONE, EMPTY, EMPTY);
  expect([...io.data]).toEqual([1, 2, 3, 4]);
  expect(io.done.mock.calls).toEqual([[null]]);
});

test('the rest of a response does not reach the buffer of a read that an abandoned session has returned', async () => {
  const { remote, io, completion, ended } = await startResponse();
  remote.abandon();
  expect(ended.mock.calls).toEqual([[[io]]]);
  io.data.fill(7);
  completion.sink.write(Uint8Array.of(3, 4), 2);
  completion.replied(DONE, EMPTY, EMPTY);
  expect([...io.data]).toEqual([7, 7, 7, 7]);
  expect(io.done).not.toHaveBeenCalled();
});

test('a read whose link fails during its response is returned for a retry', async () => {
  const { io, completion, ended } = await startResponse();
  completion.failed(new ArchipelagoError('timeout', 'connection lost'));
  expect(ended.mock.calls).toEqual([[[io]]]);
  expect(io.done).not.toHaveBeenCalled();
});
