/** Counts the system calls and the memory that a link uses. */
import type { Socket } from 'node:net';
import { afterEach, expect, it, vi } from 'vitest';
import { bytes, connectAll, echo, linkBetween, type Member, startMembers, stopAll, until } from './hosts.ts';

const NONE = new Uint8Array(0);
const MIB = 1024 * 1024;

afterEach(stopAll);

function socketOf(from: Member, to: Member): Socket {
  const link = linkBetween(from, to) as unknown as {
    session: { channel: { connection: { maConn: { socket: Socket } } } };
  };
  return link.session.channel.connection.maConn.socket;
}

/** Counts the write system calls on a link's connection. */
function countWrites(from: Member, to: Member): { calls: number } {
  const { _handle: handle } = socketOf(from, to) as unknown as {
    _handle: Record<string, (...args: unknown[]) => unknown>;
  };
  const counter = { calls: 0 };
  for (const name of ['writev', 'writeBuffer']) {
    const original = handle[name]!;
    handle[name] = (...args) => {
      counter.calls += 1;
      return original.apply(handle, args);
    };
  }
  return counter;
}

it('sends many small frames and a large one from one iteration in few system calls', async () => {
  const [a, b] = (await startMembers(2)) as [Member, Member];
  let received = 0;
  b.host.handle('bulk', { ...echo, message: () => (received += 1) });
  await connectAll([a, b]);
  const ofSender = countWrites(a, b);
  for (let i = 0; i < 300; i++) linkBetween(a, b).send(1, NONE, bytes(100));
  await until('all small ones', () => received === 300);
  expect(ofSender.calls).toBeLessThanOrEqual(4);
  linkBetween(a, b).send(1, NONE, bytes(1024 * 1024));
  await until('the large one', () => received === 301);
  expect(ofSender.calls).toBeLessThanOrEqual(15);
});

it('writes flushed frames immediately, and the rest at the end of the iteration', async () => {
  const [a, b] = (await startMembers(2)) as [Member, Member];
  let received = 0;
  b.host.handle('bulk', { ...echo, message: () => (received += 1) });
  await connectAll([a, b]);
  const link = linkBetween(a, b);
  const ofSender = countWrites(a, b);
  for (let i = 0; i < 10; i++) link.send(1, NONE, bytes(100));
  expect(ofSender.calls).toBe(0);
  link.flush();
  link.flush();
  expect(ofSender.calls).toBe(1);
  for (let i = 0; i < 10; i++) link.send(1, NONE, bytes(100));
  expect(ofSender.calls).toBe(1);
  await until('all of them', () => received === 20);
  // One extra write may be a keep-alive.
  expect(ofSender.calls).toBeLessThanOrEqual(3);
});

it('batches window updates instead of sending one per frame', async () => {
  const [a, b] = (await startMembers(2)) as [Member, Member];
  let received = 0;
  b.host.handle('bulk', { ...echo, message: () => (received += 1) });
  await connectAll([a, b]);
  const ofReceiver = countWrites(b, a);
  for (let i = 1; i <= 60; i++) {
    linkBetween(a, b).send(1, NONE, bytes(60_000));
    await until('the frame', () => received === i);
  }
  // One update per half MiB makes six. The rest are keep-alives.
  expect(ofReceiver.calls).toBeLessThanOrEqual(20);
});

it('moves large replies into a sink with no new buffers except those of the cipher, which it frees', async () => {
  const [a, b] = (await startMembers(2)) as [Member, Member];
  const [source, target] = [bytes(MIB), new Uint8Array(MIB)];
  b.host.handle('bulk', { ...echo, request: (_link, _type, _metadata, _payload, to) => to.reply(0, NONE, source) });
  await connectAll([a, b]);
  const sink = { write: (part: Uint8Array, offset: number) => target.set(part, offset) };
  const read = () =>
    new Promise((replied, failed) => linkBetween(a, b).request(1, NONE, null, { sink, replied, failed }, MIB));
  await read();
  let dataEvents = 0;
  socketOf(a, b).on('data', () => (dataEvents += 1));
  const allocations = (['allocUnsafe', 'allocUnsafeSlow'] as const).map((name) => vi.spyOn(Buffer, name));
  const frees = vi.spyOn(ArrayBuffer.prototype, 'transfer');
  for (let i = 0; i < 8; i++) await read();
  const sizes = allocations.flatMap((spy) => spy.mock.calls.map(([size]) => size));
  const freed = frees.mock.calls.length;
  vi.restoreAllMocks();
  expect(Buffer.compare(target, source)).toBe(0);
  // The kernel determines how many writes block, and each of those keeps its send buffer of four messages.
  const allocatedBytes = sizes.filter((size) => size !== 4 * 65_537).reduce((sum, size) => sum + size, 0);
  expect(allocatedBytes).toBeLessThan(MIB / 2);
  // Each MiB is at least 16 messages, at each end.
  expect(freed).toBeGreaterThanOrEqual(8 * 16 * 2);
  expect(dataEvents, 'chunks that Node allocated').toBe(0);
});
