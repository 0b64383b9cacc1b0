/**
 * The yamux frames of a connection's only stream, after libp2p has opened it. It does no I/O. All integers are
 * big-endian.
 *
 *     0  u8   version: zero
 *     1  u8   type
 *     2  u16  flags
 *     4  u32  stream id
 *     8  u32  length of the data that follows, or increment of the window
 *
 * Received data is consumed at once and never buffered, so the receive window needs no enforcement.
 */
import { get32, ProtocolError, put32 } from './frame.ts';

/**
 * The yamux window size. Both ends must start with the same value, because the initial window is never announced. The
 * window does not grow, because growth needs the keep-alive ping, which we disable. This number is therefore part of
 * the wire version.
 */
export const WINDOW_BYTES = 2 * 1024 * 1024;
/** A window update is sent after this many received bytes. */
const UPDATE_BYTES = WINDOW_BYTES / 4;

const HEADER_BYTES = 12;
const TYPE_DATA = 0;
const TYPE_WINDOW_UPDATE = 1;
const TYPE_GO_AWAY = 3;
const FLAG_FIN = 4;
const FLAG_RST = 8;

/** The queue of bytes to send. */
export interface ByteSource {
  readonly queuedBytes: number;
  takeInto(target: Uint8Array, at: number, length: number): void;
}

export interface StreamUser {
  /** Consumes the next bytes of the stream, which are valid only during the call. */
  data(bytes: Uint8Array): void;
  /** Called when the peer has closed or reset the stream or its connection. */
  closed(): void;
}

export interface StreamState {
  readonly streamId: number;
  readonly sendWindowBytes: number;
  readonly consumedBytes: number;
}

export class YamuxStream {
  private readonly streamId: number;
  private readonly source: ByteSource;
  private readonly user: StreamUser;
  private sendWindowBytes: number;
  /** The bytes received since the last window update. */
  private consumedBytes: number;
  private readonly header = new Uint8Array(HEADER_BYTES);
  private headerBytes = 0;
  /** The bytes of the current data frame that have not arrived. */
  private missingBytes = 0;

  constructor(state: StreamState, source: ByteSource, user: StreamUser) {
    this.streamId = state.streamId;
    this.sendWindowBytes = state.sendWindowBytes;
    this.consumedBytes = state.consumedBytes;
    this.source = source;
    this.user = user;
  }

  /** True if the peer may be waiting for a window update. */
  get owesUpdate(): boolean {
    return this.consumedBytes >= UPDATE_BYTES;
  }

  /** True if `fill` would write a frame. */
  get canFill(): boolean {
    return this.owesUpdate || (this.source.queuedBytes > 0 && this.sendWindowBytes > 0);
  }

  /** Writes a window update if one is due, and as much data as the window allows. Returns the bytes written. */
  fill(target: Uint8Array, start: number, maxBytes: number): number {
    let at = start;
    if (this.owesUpdate) {
      at = this.writeHeader(target, at, TYPE_WINDOW_UPDATE, this.consumedBytes);
      this.consumedBytes = 0;
    }
    const length = Math.min(this.source.queuedBytes, this.sendWindowBytes, start + maxBytes - at - HEADER_BYTES);
    if (length > 0) {
      at = this.writeHeader(target, at, TYPE_DATA, length);
      this.sendWindowBytes -= length;
      this.source.takeInto(target, at, length);
      at += length;
    }
    return at - start;
  }

  /** Consumes the next bytes of the connection. Throws a ProtocolError for a frame that no peer sends. */
  receive(bytes: Uint8Array): void {
    for (let at = 0; at < bytes.byteLength; ) {
      if (this.headerBytes < HEADER_BYTES) {
        this.header[this.headerBytes++] = bytes[at++]!;
        if (this.headerBytes < HEADER_BYTES) continue;
        this.startFrame();
      } else {
        const length = Math.min(this.missingBytes, bytes.byteLength - at);
        this.missingBytes -= length;
        this.consumedBytes += length;
        this.user.data(bytes.subarray(at, at + length));
        at += length;
      }
      if (this.missingBytes === 0) this.endFrame();
    }
  }

  private startFrame(): void {
    const { header } = this;
    const type = header[1]!;
    if (header[0] === 0 && type === TYPE_GO_AWAY) return;
    const streamId = get32(header, 4);
    if (header[0] !== 0 || type > TYPE_WINDOW_UPDATE || streamId !== this.streamId)
      throw new ProtocolError(`unexpected yamux frame of version ${header[0]} and type ${type} on stream ${streamId}`);
    if (type === TYPE_DATA) this.missingBytes = get32(header, 8);
    else this.sendWindowBytes += get32(header, 8);
  }

  private endFrame(): void {
    this.headerBytes = 0;
    if (this.header[1] === TYPE_GO_AWAY || (this.header[3]! & (FLAG_FIN | FLAG_RST)) !== 0) this.user.closed();
  }

  private writeHeader(target: Uint8Array, at: number, type: number, length: number): number {
    put32(target, at, type << 16);
    put32(target, at + 4, this.streamId);
    put32(target, at + 8, length);
    return at + HEADER_BYTES;
  }
}
