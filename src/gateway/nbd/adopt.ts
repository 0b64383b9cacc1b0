/**
 * Reading a server's socket into our own buffers. node:net has that for sockets that it makes from a handle (`onread`)
 * but not for those that a server accepts, so the accepted handle is moved to a new socket. It uses a private field;
 * without it, events and a copy do.
 */
import { Socket } from 'node:net';

/** Where received bytes go. `target` is asked for after each `received`, and may return another place each time. */
export interface Reader {
  target(): Uint8Array;
  /** `length` bytes were put at the start of the last target. False pauses the socket until its `resume`. */
  received(length: number): boolean;
}

/** Where bytes land that come before their reader is through with earlier ones. */
const LANDING_BYTES = 4096;

/** A reader that begins with what another process had received. */
export interface LateReader extends Reader {
  /** It is not through with that, so its targets are not for the socket yet. */
  readonly behind: boolean;
  /** Takes a copy of what has come meanwhile. As `received`. */
  receivedMeanwhile(bytes: Uint8Array): boolean;
}

/** What a socket is to Node's own code, and what processes give one another. */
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

/** Null where Node has no such thing. */
export function handleOf(socket: Socket): SocketHandle | null {
  const { _handle: handle } = socket as unknown as { _handle?: SocketHandle | null };
  return typeof handle === 'object' ? handle : null;
}

/** A socket that another process has given. It reads from its first `resume` on. */
export function adoptHandle(handle: SocketHandle, reader: LateReader): Socket {
  const landing = new Uint8Array(LANDING_BYTES);
  // A socket asks for its next target long before there is something to read.
  let lands = false;
  const target = (): Uint8Array => {
    lands = reader.behind;
    return lands ? landing : reader.target();
  };
  const received = (length: number): boolean =>
    lands ? reader.receivedMeanwhile(landing.slice(0, length)) : reader.received(length);
  return socketOf(handle, { target, received }, true);
}

/** Leaves an empty shell, whose `close` event follows, and the connection as it is. */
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
  // `handle` and `pauseOnCreate` are what Node's own servers give.
  return new Socket(options as object);
}

/** The same for a socket that only has events. */
export function listen(socket: Socket, reader: Reader): Socket {
  let rest: Uint8Array | null = null;
  const take = (chunk: Uint8Array): boolean => {
    let at = 0;
    while (at < chunk.length) {
      const target = reader.target();
      const length = Math.min(target.length, chunk.length - at);
      target.set(chunk.subarray(at, at + length));
      at += length;
      if (!reader.received(length)) {
        rest = at < chunk.length ? chunk.subarray(at) : null;
        return false;
      }
    }
    rest = null;
    return true;
  };
  socket.on('data', (chunk: Uint8Array) => {
    if (!take(chunk)) socket.pause();
  });
  socket.on('resume', () => {
    if (rest !== null && !take(rest)) socket.pause();
  });
  socket.resume();
  return socket;
}
