/** No buffer of the send or receive path is reused while its bytes are still needed. */
import type { Socket } from 'node:net';
import { expect, it } from 'vitest';
import { EMPTY, Prng } from '../../src/base/index.ts';
import { emptyHeader, HEADER_BYTES, writeHeader } from '../../src/net/frame.ts';
import { NoiseSocket } from '../../src/net/noise-socket.ts';
import { Outbox } from '../../src/net/outbox.ts';
import { YamuxStream } from '../../src/net/yamux-stream.ts';
import { bytes } from './hosts.ts';

const NO_CIPHER = {
  encrypt: (text: Uint8Array) => text,
  decrypt: (message: Uint8Array) => Uint8Array.from(message.subarray(0, -16)),
};

/** Like a real socket, it reads a buffer that has blocked only when the kernel accepts it. */
class StallingSocket {
  writableLength = 0;
  stalls = false;
  readonly accepted: Buffer[] = [];
  resume = (): void => {};

  write(chunk: Uint8Array, written: () => void): void {
    this.writableLength = chunk.byteLength;
    this.resume = () => {
      this.resume = () => {};
      this.accepted.push(Buffer.from(chunk));
      this.writableLength = 0;
      written();
    };
    if (!this.stalls) this.resume();
  }
}

/** One end of a connection, with the layers of a channel. */
function startEnd() {
  const [socket, outbox, received] = [new StallingSocket(), new Outbox(), [] as Buffer[]];
  const state = { streamId: 1, sendWindowBytes: 2 ** 30, consumedBytes: 0 };
  const yamux = new YamuxStream(state, outbox, { data: (part) => received.push(Buffer.from(part)), closed() {} });
  const noise = new NoiseSocket(socket as unknown as Socket, NO_CIPHER, {
    receive: (plaintext) => yamux.receive(plaintext),
    fill: (target, at, maxBytes) => yamux.fill(target, at, maxBytes),
    drained() {},
  });
  return { socket, outbox, noise, received, sent: [] as Uint8Array[], unreleased: 0 };
}

it('delivers the bytes of interleaved connections whose sockets stall and whose payloads are reused', () => {
  const source = bytes(400_000);
  for (let seed = 1; seed <= 10; seed++) {
    const random = new Prng(seed);
    const ends = [startEnd(), startEnd()];
    for (let step = 0; step < 60; step++) {
      const end = ends[random.below(2)]!;
      const payload = source.slice(step, step + random.below(random.chance(0.2) ? 300_000 : 6000));
      const header = { ...emptyHeader(), payloadBytes: payload.byteLength };
      const encoded = new Uint8Array(HEADER_BYTES);
      writeHeader(encoded, 0, header);
      end.sent.push(encoded, payload.slice());
      end.unreleased += 1;
      end.outbox.push(header, EMPTY, payload, (released) => {
        released.fill(0xff);
        end.unreleased -= 1;
      });
      end.socket.stalls = random.chance(0.4);
      if (random.chance(0.4)) end.socket.resume();
      if (random.chance(0.7) && !end.noise.blocked) end.noise.send();
    }
    for (const { socket, noise, sent } of ends) {
      do socket.resume();
      while (noise.send() > 0);
      const receiver = startEnd();
      const wire = Buffer.concat(socket.accepted);
      for (let at = 0; at < wire.byteLength; ) {
        const chunk = wire.subarray(at, at + 1 + random.below(random.chance(0.6) ? 2 : 100_000));
        receiver.noise.receive(chunk);
        chunk.fill(0xff);
        at += chunk.byteLength;
      }
      expect(Buffer.compare(Buffer.concat(receiver.received), Buffer.concat(sent)), `seed ${seed}`).toBe(0);
    }
    expect(ends.map((end) => end.unreleased)).toEqual([0, 0]);
  }
});

it('reuses its send buffer while the socket accepts each write', () => {
  const { socket, outbox, noise } = startEnd();
  const buffers = new Set<ArrayBufferLike>();
  socket.write = (chunk) => buffers.add(chunk.buffer);
  for (let i = 0; i < 10; i++) {
    outbox.push({ ...emptyHeader(), payloadBytes: 100 }, EMPTY, bytes(100), null);
    noise.send();
  }
  expect(buffers.size).toBe(1);
});

it('reassembles messages that arrive byte by byte', () => {
  const [sender, receiver] = [startEnd(), startEnd()];
  for (const size of [300, 1]) {
    sender.outbox.push({ ...emptyHeader(), payloadBytes: size }, EMPTY, bytes(size), null);
    sender.noise.send();
  }
  for (const byte of Buffer.concat(sender.socket.accepted)) receiver.noise.receive(Uint8Array.of(byte));
  expect(receiver.received.map((frame) => new Uint8Array(frame.subarray(HEADER_BYTES)))).toEqual([
    bytes(300),
    bytes(1),
  ]);
});
