/** A channel against libp2p's own Noise and yamux data path, which nodes up to 0.3.0 use. */
import type { Socket } from 'node:net';
import { noise } from '@chainsafe/libp2p-noise';
import { yamux } from '@chainsafe/libp2p-yamux';
import type { Connection } from '@libp2p/interface';
import { tcp } from '@libp2p/tcp';
import { multiaddr } from '@multiformats/multiaddr';
import { createLibp2p } from 'libp2p';
import { expect, it, onTestFinished } from 'vitest';
import { EMPTY } from '../../src/base/index.ts';
import { FrameChannel } from '../../src/net/channel.ts';
import { emptyHeader, HEADER_BYTES, KIND_MESSAGE, writeHeader } from '../../src/net/frame.ts';
import { ephemeralIdentity } from '../../src/net/index.ts';
import { type Opened, startNode } from '../../src/net/libp2p-node.ts';
import { WINDOW_BYTES } from '../../src/net/yamux-stream.ts';
import { bytes, realClock, until } from './hosts.ts';

const PROTOCOL = '/test';
const LISTEN = ['/ip4/127.0.0.1/tcp/0'];

async function connect(dialer: 'ours' | 'plain'): Promise<{ ours: Opened; plain: Opened }> {
  const accepted = Promise.withResolvers<Opened>();
  const identity = await ephemeralIdentity();
  const node = await startNode({
    identity,
    listen: LISTEN,
    clock: realClock,
    isAllowed: () => true,
    denied() {},
    opened() {},
    protocols: [PROTOCOL],
    accept: (_protocol, opened) => accepted.resolve(opened),
  });
  const peer = await createLibp2p({
    addresses: { listen: LISTEN },
    transports: [tcp()],
    connectionEncrypters: [noise()],
    streamMuxers: [yamux({ enableKeepAlive: false, streamOptions: { initialStreamWindowSize: WINDOW_BYTES } })],
    connectionMonitor: { enabled: false },
  });
  onTestFinished(async () => {
    await node.stop();
    await peer.stop();
  });
  if (dialer === 'plain') {
    const connection = await peer.dial(multiaddr(`${node.addresses[0]}/p2p/${identity.peerId}`));
    return { plain: { connection, stream: await connection.newStream(PROTOCOL) }, ours: await accepted.promise };
  }
  await peer.handle(PROTOCOL, (stream, connection) => accepted.resolve({ stream, connection }));
  const address = peer.getMultiaddrs()[0]!.toString();
  const ours = await node.open(peer.peerId.toString(), address, PROTOCOL, AbortSignal.timeout(20_000));
  return { ours, plain: await accepted.promise };
}

function open({ stream, connection }: Opened): { channel: FrameChannel; payloads: Uint8Array[]; ends: string[] } {
  const opened = { channel: new FrameChannel(stream, connection), payloads: [] as Uint8Array[], ends: [] as string[] };
  opened.channel.admit(0, 2 * WINDOW_BYTES);
  opened.channel.listen(
    (_header, _metadata, payload) => opened.payloads.push(payload),
    (error) => opened.ends.push(error.message),
    () => {},
  );
  return opened;
}

function socketOf(connection: Connection): Socket {
  return (connection as unknown as { maConn: { socket: Socket } }).maConn.socket;
}

/** Returns the encrypted bytes of one frame per payload, instead of sending them. */
function capture({ stream, connection }: Opened, payloads: Uint8Array[]): Buffer {
  const socket = socketOf(connection);
  const { write } = socket;
  const written: Uint8Array[] = [];
  socket.write = (chunk: Uint8Array) => written.push(chunk) > 0;
  for (const payload of payloads) {
    const header = new Uint8Array(HEADER_BYTES);
    writeHeader(header, 0, { ...emptyHeader(), payloadBytes: payload.byteLength });
    stream.send(Buffer.concat([header, payload]));
  }
  socket.write = write;
  return Buffer.concat(written);
}

function differences(got: Uint8Array[], wanted: Uint8Array[]): number[] {
  return wanted.flatMap((payload, i) => (Buffer.compare(payload, got[i]!) === 0 ? [] : [i]));
}

it.each(['ours', 'plain'] as const)('exchanges more than a window in both directions; %s dials', async (dialer) => {
  const { ours, plain } = await connect(dialer);
  plain.stream.addEventListener('message', ({ data }) => plain.stream.send(data));
  const { channel, payloads, ends } = open(ours);
  const sent = [0, 1, 479, 480, 4096, 65_487, 65_488, WINDOW_BYTES + 1, 7].map((size, i) => bytes(size, i));
  for (const payload of sent) {
    channel.send(KIND_MESSAGE, 0, 0, EMPTY, payload);
    channel.flush();
  }
  await until('all echoes', () => payloads.length === sent.length);
  expect(differences(payloads, sent)).toEqual([]);
  expect(ends).toEqual([]);
  plain.stream.abort(new Error('reset'));
  await until('the end', () => ends.length === 1);
});

it('continues with the bytes that each layer of libp2p has already received', async () => {
  const { ours, plain } = await connect('plain');
  const sent = [bytes(100, 1), bytes(150_000, 2), bytes(100, 3)];
  const wire = capture(plain, sent);
  // The first frame is complete, and the second ends inside its second Noise message.
  const expectedBytes = socketOf(ours.connection).bytesRead + 100_000;
  socketOf(plain.connection).write(wire.subarray(0, 100_000));
  await until('the first part', () => socketOf(ours.connection).bytesRead >= expectedBytes);
  const { payloads } = open(ours);
  socketOf(plain.connection).write(wire.subarray(100_000));
  await until('all frames', () => payloads.length === sent.length);
  expect(differences(payloads, sent)).toEqual([]);
});

it.each([100, 5000])('ends the channel at a damaged message of %i bytes, and delivers none of it', async (size) => {
  const { ours, plain } = await connect('plain');
  const { payloads, ends } = open(ours);
  const wire = capture(plain, [bytes(10), bytes(size)]);
  wire[wire.byteLength - 50]! ^= 1;
  socketOf(plain.connection).write(wire);
  await until('the end', () => ends.length === 1);
  expect(ends[0]).toMatch(/cannot decrypt/);
  expect(payloads).toEqual([bytes(10)]);
});

it('ends the channel if the peer opens a second stream', async () => {
  const { ours, plain } = await connect('plain');
  const { ends } = open(ours);
  await expect(plain.connection.newStream(PROTOCOL)).rejects.toThrow();
  expect(ends).toEqual([expect.stringMatching(/unexpected yamux frame/)]);
});
