/** One end of a link, from Noise messages up to a `Handler`. It has no libp2p, and its cipher changes nothing. */
import { EventEmitter } from 'node:events';
import { ArchipelagoError, EMPTY } from '../../../src/base/index.ts';
import { FrameChannel } from '../../../src/net/channel.ts';
import {
  type FrameHeader,
  HEADER_BYTES,
  KIND_FAILURE,
  KIND_HELLO,
  KIND_READY,
  writeHeader,
} from '../../../src/net/frame.ts';
import { decodeError, handshakeAsListener, OUR_WIRE_VERSIONS } from '../../../src/net/handshake.ts';
import { TAG_BYTES } from '../../../src/net/noise-socket.ts';
import { Session, type SessionOwner } from '../../../src/net/session.ts';
import { DEFAULT_LIMITS, type Handler, type Link } from '../../../src/net/types.ts';
import { bigEndian, type Mutator } from '../mutator.ts';
import type { Effects } from '../oracle.ts';

const STREAM_ID = 1;
const MESSAGE_BYTES = 60_000;
const ignore = () => undefined;

export function encodeFrame(fields: Partial<FrameHeader>, metadata = EMPTY, payload = EMPTY): Buffer {
  const frame = Buffer.concat([Buffer.alloc(HEADER_BYTES), metadata, payload]);
  const lengths = { metadataBytes: metadata.length, payloadBytes: payload.length };
  writeHeader(frame, 0, { kind: 0, requestId: 0, type: 0, replyBytes: 4096, ...fields, ...lengths });
  return frame;
}

export function handshakeFrames(mutator: Mutator, probability: number): Buffer[] {
  const hello = mutator.json({ cluster: 'c', versions: [1, 2], limits: DEFAULT_LIMITS, told: {} }, probability);
  return [
    encodeFrame({ kind: mutator.number(KIND_HELLO, probability / 2) }, Buffer.from(hello)),
    encodeFrame({ kind: KIND_READY }),
  ];
}

/** Wraps frames in yamux frames and Noise messages. `probability` is that of damage to each frame and each layer. */
export function encodeStream(mutator: Mutator, frames: readonly Buffer[], probability: number): Buffer {
  const data = mutator.split(Buffer.concat(frames.map((frame) => mutator.bytes(frame, probability))));
  const yamux = Buffer.concat(data.flatMap((part) => [bigEndian(4, 0, STREAM_ID, part.length), part]));
  const messages: Buffer[] = [];
  for (let rest of mutator.split(mutator.bytes(yamux, probability))) {
    for (; rest.length > 0; rest = rest.subarray(MESSAGE_BYTES)) {
      const part = rest.subarray(0, MESSAGE_BYTES);
      messages.push(bigEndian(2, part.length + TAG_BYTES), part, Buffer.alloc(TAG_BYTES));
    }
  }
  return mutator.bytes(Buffer.concat(messages), probability);
}

/** `onUp` is called at the end of the handshake. */
export function openLink(handler: Handler, effects: Effects, onUp: (link: Link) => void) {
  const socket = Object.assign(new EventEmitter(), { write: ignore, writableLength: 0 });
  const channel = channelOver(socket);
  const closed = new ArchipelagoError('unavailable', 'the stream has ended');
  const failed = (error: ArchipelagoError) => error !== closed && effects.refuse(error);
  const send = channel.send.bind(channel);
  channel.send = (...frame) => {
    if (frame[0] === KIND_FAILURE) effects.refuse(decodeError(frame[3]));
    send(...frame);
  };
  const hello = { cluster: 'c', versions: OUR_WIRE_VERSIONS, limits: DEFAULT_LIMITS, announcement: {}, check: ignore };
  handshakeAsListener(channel, hello, () => true, {
    failed,
    agreed(agreement) {
      const link = linkOver(() => session);
      const ended = (_: Session, error: ArchipelagoError) => {
        failed(error);
        session.failOutstanding(closed);
      };
      const owner = {
        link,
        limits: DEFAULT_LIMITS,
        handler: () => handler,
        resumed: ignore,
        progressed: ignore,
        ended,
      };
      const session: Session = new Session(channel, agreement, owner as unknown as SessionOwner);
      onUp(link);
    },
  });
  return { receive: (bytes: Buffer) => void socket.emit('data', bytes), close: () => channel.end(closed) };
}

/** Supplies the fields that `detachStream` reads. */
function channelOver(socket: EventEmitter): FrameChannel {
  const buffer = Object.assign([], { byteLength: 0, consume: ignore });
  const layer = { readBuffer: buffer, writeBuffer: buffer, decoder: { buffer } };
  const events = { status: 'open', addEventListener: ignore, removeEventListener: ignore, abort: ignore };
  const handshake = { encrypt: ignore, decrypt: (bytes: Uint8Array) => new Uint8Array(bytes.subarray(0, -TAG_BYTES)) };
  const windows = { sendWindowCapacity: 1 << 16, recvWindow: 0, recvWindowCapacity: 0 };
  return new FrameChannel(
    { ...layer, ...events, ...windows, streamId: STREAM_ID } as never,
    { ...events, maConn: { ...layer, socket }, muxer: { ...layer, maConn: { ...layer, handshake } } } as never,
  );
}

function linkOver(session: () => Session): Link {
  const request: Link['request'] = (type, metadata, payload, completion, replyBytes = 0) =>
    session().sendRequest(type, metadata, payload ?? EMPTY, completion, replyBytes);
  const link: Partial<Link> = {
    ...{ name: 'peer', peerId: 'peer', incarnation: 1, connected: true, request },
    ...{ hold: () => ignore, onWritable: () => ignore, onDown: () => ignore, waitUp: async () => undefined },
    canRequest: (payloadBytes, replyBytes = 0) => session().canRequest(payloadBytes + replyBytes),
    call: (type, sent, data, { replyBytes }) =>
      new Promise((resolve, failed) => {
        const replied = (status: number, metadata: Uint8Array, payload: Uint8Array) =>
          resolve({ status, metadata, payload });
        request(type, sent, data, { replied, failed }, replyBytes);
      }),
  };
  return link as Link;
}
