/** Calls whose parameters and results are bytes. */
import { EventEmitter } from 'node:events';
import type { Socket } from 'node:net';
import { expect, it } from 'vitest';
import { ManualClock } from '../../chaos/sim/manual-clock.ts';
import { Channel, LinePort, method } from '../../src/rpc/index.ts';

const NEVER = { timeoutMs: Number.POSITIVE_INFINITY };
const PEER = {
  name: 'the peer',
  methods: { bytes: method<Uint8Array, Uint8Array>(NEVER), text: method<string, string>(NEVER) },
};

/** Two sockets that deliver everything in chunks of one size. */
function sockets(chunkBytes: number): Socket[] {
  const ends = [new EventEmitter(), new EventEmitter()];
  return ends.map((end, place) => {
    const write = (data: string | Uint8Array) => {
      const bytes = Buffer.from(data);
      for (let at = 0; at < bytes.length; at += chunkBytes)
        ends[1 - place]!.emit('data', bytes.subarray(at, at + chunkBytes));
    };
    return Object.assign(end, { write, cork: () => undefined, uncork: () => undefined }) as unknown as Socket;
  });
}

it.each([1, 7, 65_536])('arrive unchanged and in order with other calls, in chunks of %i bytes', async (chunkBytes) => {
  const received: unknown[] = [];
  const echo = <Value>(value: Value) => {
    received.push(value);
    return value;
  };
  const [client] = sockets(chunkBytes).map(
    (socket) =>
      new Channel<typeof PEER.methods, typeof PEER.methods>(
        new LinePort(socket),
        { bytes: echo, text: echo },
        PEER,
        new ManualClock(),
      ),
  );
  const values = ['é', Buffer.from('{"not":\n"parsed\xff\n', 'latin1'), Buffer.alloc(0), 'last', Buffer.alloc(300, 10)];
  const calls = values.map((value) =>
    typeof value === 'string' ? client!.request('text', value) : client!.request('bytes', value),
  );
  expect(await Promise.all(calls)).toEqual(values);
  expect(received).toEqual(values);
});
