/**
 * Coalesces libp2p's small writes into one system call. Without this we measured four writes per Noise message, plus a
 * separately encrypted and written yamux window update for every received data frame. All of this patches libp2p
 * internals. If a later version lacks them, the patches do nothing and `test/net/write-coalescing.test.ts` fails.
 */
import type { Socket } from 'node:net';
import type { Connection, ConnectionEncrypter, MessageStream, Stream } from '@libp2p/interface';

/**
 * The yamux window size. Both ends must start with the same value, because the initial window is never announced. The
 * window does not grow, because growth needs the keep-alive ping, which we disable. This number is therefore part of
 * the wire version.
 */
export const WINDOW_BYTES = 2 * 1024 * 1024;

/** For each socket, the function that uncorks it early. */
const uncorks = new WeakMap<object, () => void>();

/**
 * Coalesces the writes of one tick on the connections that `encrypter` secures, and removes some per-message overhead.
 */
export function coalesceWrites<Encrypter extends ConnectionEncrypter>(encrypter: Encrypter): Encrypter {
  const secureInbound = encrypter.secureInbound.bind(encrypter);
  const secureOutbound = encrypter.secureOutbound.bind(encrypter);
  encrypter.secureInbound = async (connection, options) =>
    optimize(await secureInbound(corkPerTick(connection), options));
  encrypter.secureOutbound = async (connection, options) =>
    optimize(await secureOutbound(corkPerTick(connection), options));
  return encrypter;
}

function optimize<Secured extends { readonly connection: MessageStream }>(secured: Secured): Secured {
  decodeWithoutExceptions(secured.connection);
  skipEventsWithoutListeners(secured.connection);
  return secured;
}

/** The length prefix of a Noise message. */
const LENGTH_BYTES = 2;

/** libp2p's input buffer type. */
interface ByteList {
  readonly byteLength: number;
  append(piece: Uint8Array): void;
  getUint16(at: number): number;
  sublist(start: number, end: number): ByteList;
  consume(bytes: number): void;
}

/**
 * Replaces Noise's message decoder, which detects the end of each chunk with an exception. That costs more than
 * decrypting the chunk.
 */
function decodeWithoutExceptions(secured: MessageStream): void {
  const { decoder } = secured as {
    decoder?: { buffer?: ByteList; decode?: (piece: Uint8Array) => Iterable<ByteList> };
  };
  const buffer = decoder?.buffer;
  if (decoder === undefined || typeof decoder.decode !== 'function' || typeof buffer?.getUint16 !== 'function') return;
  decoder.decode = function* (piece) {
    buffer.append(piece);
    while (buffer.byteLength >= LENGTH_BYTES) {
      const end = LENGTH_BYTES + buffer.getUint16(0);
      if (buffer.byteLength < end) return;
      const message = buffer.sublist(LENGTH_BYTES, end);
      buffer.consume(end);
      if (message.byteLength > 0) yield message;
    }
  };
}

/**
 * For each message, both layers below the stream allocate and dispatch an idle event, which usually has no listener.
 */
function skipEventsWithoutListeners(layer: MessageStream): void {
  const emitter = layer as unknown as {
    safeDispatchEvent?: (type: string, detail?: object) => boolean;
    listenerCount?: (type: string) => number;
  };
  const { safeDispatchEvent: dispatch, listenerCount } = emitter;
  if (typeof dispatch !== 'function' || typeof listenerCount !== 'function') return;
  emitter.safeDispatchEvent = (type, detail) =>
    listenerCount.call(layer, type) === 0 ? true : dispatch.call(layer, type, detail);
}

/** Patches the connection so that its socket is corked from the first `send` of a tick until the end of that tick. */
function corkPerTick<Raw extends MessageStream>(connection: Raw): Raw {
  const { socket } = connection as { socket?: Partial<Socket> };
  if (typeof socket?.cork !== 'function' || typeof socket.uncork !== 'function') return connection;
  const send = connection.send.bind(connection);
  let corked = false;
  const uncork = () => {
    if (!corked) return;
    corked = false;
    socket.uncork!();
  };
  uncorks.set(socket, uncork);
  skipEventsWithoutListeners(connection);
  connection.send = (data) => {
    if (!corked) {
      corked = true;
      socket.cork!();
      process.nextTick(uncork);
    }
    return send(data);
  };
  return connection;
}

/** Writes the data that has been corked on this connection so far. */
export function flushCoalesced(connection: Connection): void {
  const { maConn } = connection as Connection & { maConn?: { socket?: Socket } };
  if (maConn?.socket !== undefined) uncorks.get(maConn.socket)?.();
}

/**
 * Makes yamux send a window update only after a quarter of the window has been consumed. The returned function must be
 * given the received bytes before yamux decides, that is, from the `message` event.
 */
export function sparseWindowUpdates(stream: Stream): (receivedBytes: number) => void {
  const target = stream as Stream & { sendWindowUpdate?: () => void };
  if (typeof target.sendWindowUpdate !== 'function') return () => {};
  const update = target.sendWindowUpdate.bind(target);
  let unannounced = 0;
  target.sendWindowUpdate = () => {
    if (unannounced < WINDOW_BYTES / 4) return;
    unannounced = 0;
    update();
  };
  return (receivedBytes) => {
    unannounced += receivedBytes;
  };
}
