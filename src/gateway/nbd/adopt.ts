/**
 * Reads an accepted socket directly into our own buffers. node:net offers that (`onread`) for sockets created from a
 * handle, but not for those that a server accepts, so the accepted handle is moved to a new socket. This uses a private
 * field; if that is missing, it falls back to `data` events and a copy.
 */
import { Socket } from 'node:net';

/**
 * The destination of received bytes. `target` is called after each `received`, and may return another buffer each time.
 */
export interface Reader {
  target(): Uint8Array;
  /**
   * Called when `length` bytes were written to the start of the last target. Returning false pauses the socket until
   * `resume`.
   */
  received(length: number): boolean;
}

/** The size of the staging buffer for bytes that arrive while the reader is still consuming earlier ones. */
const LANDING_BYTES = 4096;

/** A reader that starts with the bytes that another process had already received. */
export interface LateReader extends Reader {
  /** True until those bytes are consumed. The socket must not read into the reader's targets before that. */
  readonly behind: boolean;
  /** Receives a copy of the bytes that arrived meanwhile. The result is as for `received`. */
  receivedMeanwhile(bytes: Uint8Array): boolean;
}

/** Node's internal socket handle, which can be passed between processes. */
export interface SocketHandle {
  readonly fd?: number;
  readStop(): void;
  close(): void;
}

/**
 * Must be called in the `connection` event of a server with `pauseOnConnect`. Only the returned socket may be used from
 * then on.
 */
export function adopt(accepted: Socket, reader: Reader): Socket {
  const handle = takeHandle(accepted);
  return handle === null ? listen(accepted, reader) : socketOf(handle, reader, false);
}

/** Returns null if Node does not expose the handle. */
export function handleOf(socket: Socket): SocketHandle | null {
  const { _handle: handle } = socket as unknown as { _handle?: SocketHandle | null };
  return typeof handle === 'object' ? handle : null;
}

/** Wraps a handle received from another process. The socket starts reading at its first `resume`. */
export function adoptHandle(handle: SocketHandle, reader: LateReader): Socket {
  const landing = new Uint8Array(LANDING_BYTES);
  // A socket requests its next target long before data arrives.
  let lands = false;
  const target = (): Uint8Array => {
    lands = reader.behind;
    return lands ? landing : reader.target();
  };
  const received = (length: number): boolean =>
    lands ? reader.receivedMeanwhile(landing.slice(0, length)) : reader.received(length);
  return socketOf(handle, { target, received }, true);
}

/** Detaches the handle without closing the connection. The empty socket object then emits `close`. */
export function takeHandle(socket: Socket): SocketHandle | null {
  const handle = handleOf(socket);
  if (handle === null) return null;
  (socket as unknown as { _handle: null })._handle = null;
  socket.destroy();
  return handle;
}

function socketOf(handle: SocketHandle, reader: Reader, pauseOnCreate: boolean): Socket {
  const options = {
    handle,
    pauseOnCreate,
    allowHalfOpen: true,
    onread: { buffer: () => reader.target(), callback: (length: number) => reader.received(length) },
  };
  // Node's own servers pass `handle` and `pauseOnCreate` in the same way.
  return new Socket(options as object);
}

/** Feeds a reader from `data` events, for a TLS socket or one without an accessible handle. */
export function listen(socket: Socket, reader: Reader): Socket {
  socket.on('data', (chunk: Uint8Array) => {
    // A destroyed socket still emits the data that it has buffered, but the reader may have released its targets.
    for (let at = 0; at < chunk.length && !socket.destroyed; ) {
      const target = reader.target();
      const length = Math.min(target.length, chunk.length - at);
      target.set(length === chunk.length ? chunk : chunk.subarray(at, at + length));
      at += length;
      if (reader.received(length)) continue;
      socket.pause();
      if (at < chunk.length) socket.unshift(chunk.subarray(at));
      return;
    }
  });
  return socket.resume();
}
