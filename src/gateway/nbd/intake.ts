/**
 * The receive buffer of a connection. Bytes are read into a large buffer, and requests are served from it in place; a
 * buffer that a device still reads from is not reused. The payload of a large write gets its own buffer, and the rest
 * of it is read directly into that.
 */
import { assert, concatBytes } from '../../base/index.ts';
import { REQUEST_BYTES } from '../../nbd/protocol.ts';
import { type NbdBufferPool, type PooledBuffer, SMALL_BUFFER_BYTES } from './buffers.ts';

/** A payload of this size or more is collected in its own buffer, unless it has already arrived in full. */
export const LARGE_PAYLOAD_BYTES = 64 * 1024;
/**
 * With less free space than this at its end, the buffer is compacted. A partially received small request always fits.
 */
const MIN_TARGET_BYTES = LARGE_PAYLOAD_BYTES + REQUEST_BYTES;
/**
 * The size of the read after a large write. Another large write is likely, and any payload that is read together with
 * its header must be copied.
 */
const SHORT_TARGET_BYTES = 1024;

export class Intake {
  /** The unconsumed bytes are at [start, end) of this buffer. */
  buffer: PooledBuffer;
  start = 0;
  end = 0;
  /** The buffer of the large write that is being collected. */
  payload: PooledBuffer | null = null;
  /** True if the last request was a large write, so that the next read should be short. */
  expectLarge = false;
  private payloadLength = 0;
  private payloadFilled = 0;
  /** The bytes of a refused payload that have yet to arrive. */
  skipBytes = 0;
  private targetIsPayload = false;
  private readonly pool: NbdBufferPool;

  constructor(pool: NbdBufferPool) {
    this.pool = pool;
    this.buffer = pool.take(SMALL_BUFFER_BYTES);
  }

  get available(): number {
    return this.end - this.start;
  }

  /** True in the middle of a payload. */
  get midPayload(): boolean {
    return this.payload !== null || this.skipBytes > 0;
  }

  /** Returns the buffer for the next bytes. `received` must report them before the next call. */
  target(): Uint8Array {
    if (this.payload !== null && this.payloadFilled < this.payloadLength) {
      this.targetIsPayload = true;
      return this.payload.bytes.subarray(this.payloadFilled, this.payloadLength);
    }
    this.targetIsPayload = false;
    if (this.start === this.end && this.buffer.references === 1) {
      this.start = 0;
      this.end = 0;
    }
    if (SMALL_BUFFER_BYTES - this.end < MIN_TARGET_BYTES) this.compact();
    const { buffer, end } = this;
    if (this.expectLarge && this.start === end) return buffer.bytes.subarray(end, end + SHORT_TARGET_BYTES);
    // A socket that pauses with a buffer full of requests still asks for a target, and keeps it until it resumes. By
    // then all buffered requests except a partial one have been served, so the few bytes beyond the usual end are
    // enough to make progress.
    return buffer.bytes.subarray(end, end < SMALL_BUFFER_BYTES ? SMALL_BUFFER_BYTES : buffer.size);
  }

  received(length: number): void {
    if (this.targetIsPayload) this.payloadFilled += length;
    else this.end += length;
  }

  /** Discards the next `length` bytes. */
  skip(length: number): void {
    assert(this.payload === null, 'no payload is collected while another is refused');
    this.skipBytes = length;
    this.skipAvailable();
  }

  /** Discards the received part of the bytes to skip. Returns false if more are expected. */
  skipAvailable(): boolean {
    const length = Math.min(this.skipBytes, this.available);
    this.start += length;
    this.skipBytes -= length;
    return this.skipBytes === 0;
  }

  /** Starts to collect a payload. */
  beginPayload(length: number): void {
    this.payload = this.pool.take(length);
    this.payloadLength = length;
    this.payloadFilled = 0;
  }

  /** Moves the received bytes into the payload. Returns false if more are expected. */
  fillPayload(): boolean {
    assert(this.payload !== null, 'a payload is being collected');
    const length = Math.min(this.payloadLength - this.payloadFilled, this.available);
    if (length > 0) {
      this.buffer.bytes.copy(this.payload.bytes, this.payloadFilled, this.start, this.start + length);
      this.payloadFilled += length;
      this.start += length;
    }
    return this.payloadFilled === this.payloadLength;
  }

  /** Returns the collected payload, and transfers its reference to the caller. */
  takePayload(): PooledBuffer {
    const payload = this.payload;
    assert(payload !== null && this.payloadFilled === this.payloadLength, 'the payload is complete');
    this.payload = null;
    return payload;
  }

  /** Returns the received bytes that have not been served, in order, including a partially collected payload. */
  unserved(): Uint8Array {
    const { buffer, start, end, payload } = this;
    const waiting = buffer.bytes.subarray(start, end);
    return payload === null ? waiting : concatBytes([payload.bytes.subarray(0, this.payloadFilled), waiting]);
  }

  /** Releases the buffers. Nothing may be received afterwards. */
  close(): void {
    this.pool.release(this.buffer);
    if (this.payload !== null) this.pool.release(this.payload);
    this.payload = null;
  }

  /** Moves the unconsumed bytes to the front, or into a new buffer if a device still reads from this one. */
  private compact(): void {
    const { start, end } = this;
    if (this.buffer.references === 1) {
      this.buffer.bytes.copyWithin(0, start, end);
    } else {
      const next = this.pool.take(SMALL_BUFFER_BYTES);
      this.buffer.bytes.copy(next.bytes, 0, start, end);
      this.pool.release(this.buffer);
      this.buffer = next;
    }
    this.start = 0;
    this.end = end - start;
    assert(this.buffer.size > this.end, 'a compacted buffer has free space');
  }
}
