/**
 * Detaches the data path of an open stream from libp2p. Its three layers (TCP, Noise, yamux) each queue, slice and
 * dispatch every message, which costs several times as much as the cipher. libp2p still connects, authenticates, opens
 * the stream, owns the cipher state and reports the end of the connection. This is the only module that reads libp2p's
 * private fields; its version is pinned, and no test with a link passes if they move.
 */
import type { Socket } from 'node:net';
import type { Connection, Stream } from '@libp2p/interface';
import { assert } from '../base/index.ts';

/** The cipher states of a Noise session. Each call uses the next nonce of its direction. */
export interface NoiseCipher {
  encrypt(plaintext: Uint8Array): Uint8Array;
  /** Returns the plaintext in a new buffer. Throws if the message is not authentic. */
  decrypt(message: Uint8Array): Uint8Array;
}

export interface DetachedStream {
  readonly socket: Socket;
  readonly cipher: NoiseCipher;
  readonly streamId: number;
  /** The bytes that the peer's yamux window still allows. */
  readonly sendWindowBytes: number;
  /** The stream bytes that were received after the last window update. */
  readonly consumedBytes: number;
  /** libp2p still has bytes to send, which later frames would overtake. The connection is unusable. */
  readonly congested: boolean;
  /** The bytes that libp2p has received but not delivered, oldest first: stream data, yamux frames, Noise messages. */
  readonly unread: { readonly data: Uint8Array; readonly plaintext: Uint8Array; readonly ciphertext: Uint8Array };
}

interface ByteList extends Iterable<Uint8Array> {
  readonly byteLength: number;
  consume(bytes: number): void;
}

interface Layer {
  readonly readBuffer: ByteList;
  readonly writeBuffer: ByteList;
}

interface Decoding {
  readonly decoder: { readonly buffer: ByteList };
}

interface ConnectionFields {
  readonly maConn: Layer & { readonly socket: Socket };
  readonly muxer: Decoding & { readonly maConn: Layer & Decoding & { readonly handshake: NoiseCipher } };
}

interface StreamFields extends Layer {
  readonly streamId: number;
  readonly sendWindowCapacity: number;
  readonly recvWindow: number;
  readonly recvWindowCapacity: number;
}

/** libp2p receives nothing on the connection afterwards, and sends only the frames that abort it. */
export function detachStream(stream: Stream, connection: Connection): DetachedStream {
  const { maConn: tcp, muxer } = connection as unknown as ConnectionFields;
  const noise = muxer.maConn;
  const yamux = stream as unknown as StreamFields;
  assert(Number.isInteger(yamux.streamId + yamux.sendWindowCapacity), 'yamux has the expected fields');
  tcp.socket.removeAllListeners('data');
  return {
    socket: tcp.socket,
    cipher: noise.handshake,
    streamId: yamux.streamId,
    sendWindowBytes: yamux.sendWindowCapacity,
    consumedBytes: yamux.recvWindow - yamux.recvWindowCapacity,
    congested: [tcp, noise, yamux].some((layer) => layer.writeBuffer.byteLength > 0),
    unread: {
      data: takeAll(yamux.readBuffer),
      plaintext: takeAll(muxer.decoder.buffer, noise.readBuffer),
      ciphertext: takeAll(noise.decoder.buffer, tcp.readBuffer),
    },
  };
}

function takeAll(...lists: ByteList[]): Uint8Array {
  const bytes = Buffer.concat(lists.flatMap((list) => [...list]));
  for (const list of lists) list.consume(list.byteLength);
  return bytes;
}
