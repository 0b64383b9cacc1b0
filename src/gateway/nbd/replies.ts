/**
 * The send queue for replies. A reply reserves a region of a large buffer in advance, and the device reads directly
 * into it, behind the header. Adjacent committed regions are sent in one write, and regions that a slow device still
 * owns are skipped. A device that completes requests out of order leaves many small pieces. Those are copied together,
 * which is cheaper than a vectored write.
 */
import type { Socket } from 'node:net';
import { type NbdBufferPool, type PooledBuffer, SMALL_BUFFER_BYTES } from './buffers.ts';

/** A reply of this size or more gets its own buffer. */
const OWN_BUFFER_BYTES = 64 * 1024;
/** Pieces that are sent together are copied into one if their total is at most this size. */
const GATHERED_BYTES = 64 * 1024;

/** A run of committed bytes. It holds one reference to its buffer. */
class Piece {
  buffer: PooledBuffer;
  start: number;
  end: number;

  constructor(buffer: PooledBuffer, start: number, end: number) {
    this.buffer = buffer;
    this.start = start;
    this.end = end;
  }
}

export class ReplyQueue {
  /** The location of the region from the last `reserve`. */
  reservedBuffer: PooledBuffer;
  reservedStart = 0;
  /** Committed bytes that the kernel has not accepted yet. */
  unsentBytes = 0;
  /** The number of bytes that the client has of a reply that is not committed yet. */
  bytesAhead = 0;
  private readonly pool: NbdBufferPool;
  private readonly socket: Socket;
  private readonly sent: () => void;
  private current: PooledBuffer;
  /** The buffer into which pieces are copied, allocated on first use. */
  private gathered: PooledBuffer | null = null;
  private readonly committed: Piece[] = [];
  /** The pieces that were passed to the socket, which calls back for each in this order. */
  private readonly leaving: Piece[] = [];
  private readonly onWritten = (): void => this.written();

  /** `sent` is called whenever the kernel has accepted a piece. */
  constructor(pool: NbdBufferPool, socket: Socket, sent: () => void) {
    this.pool = pool;
    this.socket = socket;
    this.sent = sent;
    this.current = pool.take(SMALL_BUFFER_BYTES);
    this.reservedBuffer = this.current;
  }

  /**
   * Reserves a region of `length` bytes at `reservedBuffer` and `reservedStart`. It holds a reference until it is
   * committed or released.
   */
  reserve(length: number): void {
    if (length >= OWN_BUFFER_BYTES) {
      this.reservedBuffer = this.pool.take(length);
      this.reservedStart = 0;
      return;
    }
    const buffer = this.withSpace(this.current, length);
    this.current = buffer;
    buffer.references++;
    this.reservedBuffer = buffer;
    this.reservedStart = buffer.position;
    buffer.position += length;
  }

  /** Returns `buffer`, or a replacement for it, with `length` free bytes at its position. */
  private withSpace(buffer: PooledBuffer, length: number): PooledBuffer {
    // Only this queue references the buffer, so all its content has been sent.
    if (buffer.references === 1) buffer.position = 0;
    if (buffer.size - buffer.position >= length) return buffer;
    this.pool.release(buffer);
    return this.pool.take(SMALL_BUFFER_BYTES);
  }

  /** Sends one more byte of `magic`, with which the next committed reply must start. Returns false if none is left. */
  sendByteAhead(magic: number): boolean {
    const sent = this.bytesAhead;
    if (sent === Uint32Array.BYTES_PER_ELEMENT) return false;
    this.reserve(1);
    this.reservedBuffer.bytes[this.reservedStart] = magic >>> (24 - 8 * sent);
    this.enqueue(this.reservedBuffer, this.reservedStart, 1);
    this.bytesAhead++;
    this.flush();
    return true;
  }

  /** Queues the first `length` bytes of a region. */
  commit(buffer: PooledBuffer, start: number, length: number): void {
    this.enqueue(buffer, start + this.bytesAhead, length - this.bytesAhead);
    this.bytesAhead = 0;
  }

  private enqueue(buffer: PooledBuffer, start: number, length: number): void {
    this.unsentBytes += length;
    const last = this.committed.at(-1);
    if (last !== undefined && last.buffer === buffer && last.end === start) {
      last.end += length;
      buffer.references--;
    } else {
      this.committed.push(new Piece(buffer, start, start + length));
    }
  }

  /** Releases an unused region, or any other buffer of the pool. */
  release(buffer: PooledBuffer): void {
    this.pool.release(buffer);
  }

  /** Writes all committed replies to the socket, in one system call if possible. */
  flush(): void {
    const pieces = this.committed;
    if (pieces.length === 0) return;
    const socket = this.socket;
    if (socket.destroyed) {
      this.forget();
      return;
    }
    if (pieces.length > 1) this.gather();
    if (pieces.length > 1) socket.cork();
    for (let i = 0; i < pieces.length; i++) {
      const piece = pieces[i]!;
      this.leaving.push(piece);
      socket.write(piece.buffer.bytes.subarray(piece.start, piece.end), this.onWritten);
    }
    if (pieces.length > 1) socket.uncork();
    pieces.length = 0;
  }

  /** Copies the committed pieces into one, unless they are too large. */
  private gather(): void {
    const pieces = this.committed;
    let length = 0;
    for (const { start, end } of pieces) length += end - start;
    if (length > GATHERED_BYTES) return;
    const buffer = this.withSpace(this.gathered ?? this.pool.take(SMALL_BUFFER_BYTES), length);
    this.gathered = buffer;
    buffer.references++;
    const start = buffer.position;
    for (const piece of pieces) {
      buffer.position += piece.buffer.bytes.copy(buffer.bytes, buffer.position, piece.start, piece.end);
      this.pool.release(piece.buffer);
    }
    pieces.length = 0;
    pieces.push(new Piece(buffer, start, buffer.position));
  }

  /** Releases the buffers. The connection must be gone, and no device may still own a region. */
  close(): void {
    this.forget();
    this.pool.release(this.current);
    if (this.gathered !== null) this.pool.release(this.gathered);
  }

  private forget(): void {
    for (const piece of this.committed) {
      this.unsentBytes -= piece.end - piece.start;
      this.pool.release(piece.buffer);
    }
    this.committed.length = 0;
  }

  private written(): void {
    const piece = this.leaving.shift()!;
    this.unsentBytes -= piece.end - piece.start;
    this.pool.release(piece.buffer);
    this.sent();
  }
}
