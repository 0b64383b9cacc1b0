/**
 * The send queue of a channel. Small payloads are copied next to their header, and large ones are queued by reference.
 * Bytes leave the queue only as copies, so neither the cipher nor the socket ever holds a slab or a payload.
 */
import { assert, EMPTY } from '../base/index.ts';
import { type FrameHeader, HEADER_BYTES, writeHeader } from './frame.ts';
import type { Release } from './types.ts';

/** Payloads up to this size are copied, which is cheaper than a separate chunk. */
const COPY_BYTES = 16 * 1024;
/** Each new slab doubles in size up to the maximum, so a quiet link keeps a small one. */
const MIN_SLAB_BYTES = 4096;
const MAX_SLAB_BYTES = 256 * 1024;

interface Chunk {
  readonly bytes: Uint8Array;
  readonly release: Release | null;
}

export class Outbox {
  /** The bytes of frames that have not been taken. */
  queuedBytes = 0;
  private chunks: (Chunk | null)[] = [];
  /** The chunks before `head`, and `headTaken` bytes of that chunk, have been taken. */
  private head = 0;
  private headTaken = 0;
  /** Headers, metadata and small payloads are appended to the slab. It starts over when the queue is empty. */
  private slab: Uint8Array = EMPTY;
  /** The slab bytes from `slabStart` to `slabEnd` form the last chunk, which is not yet in `chunks`. */
  private slabStart = 0;
  private slabEnd = 0;

  /** Appends a frame. `metadata` is copied; `payload` is referenced until `release` or `clear` is called. */
  push(header: FrameHeader, metadata: Uint8Array, payload: Uint8Array, release: Release | null): void {
    assert(
      header.metadataBytes === metadata.byteLength && header.payloadBytes === payload.byteLength,
      'the header matches the lengths',
    );
    const copied = payload.byteLength <= COPY_BYTES ? payload.byteLength : 0;
    const need = HEADER_BYTES + metadata.byteLength + copied;
    if (this.slabEnd + need > this.slab.byteLength) {
      this.sealSlab();
      const doubled = Math.min(2 * this.slab.byteLength, MAX_SLAB_BYTES);
      this.slab = Buffer.allocUnsafeSlow(Math.max(MIN_SLAB_BYTES, doubled, need));
      this.slabStart = 0;
      this.slabEnd = 0;
    }
    writeHeader(this.slab, this.slabEnd, header);
    if (metadata.byteLength > 0) this.slab.set(metadata, this.slabEnd + HEADER_BYTES);
    if (copied > 0) this.slab.set(payload, this.slabEnd + HEADER_BYTES + metadata.byteLength);
    this.slabEnd += need;
    this.queuedBytes += HEADER_BYTES + metadata.byteLength + payload.byteLength;
    if (copied === payload.byteLength) {
      release?.(payload);
      return;
    }
    this.sealSlab();
    this.chunks.push({ bytes: payload, release });
  }

  /** Moves the next `length` bytes into `target`. */
  takeInto(target: Uint8Array, at: number, length: number): void {
    this.sealSlab();
    for (let taken = 0; taken < length; ) taken += this.takeFromHead(target, at + taken, length - taken);
    this.queuedBytes -= length;
    if (this.queuedBytes > 0) return;
    this.slabStart = 0;
    this.slabEnd = 0;
  }

  /** Drops all queued frames. Their payloads are left to the garbage collector. */
  clear(): void {
    this.queuedBytes = 0;
    this.chunks = [];
    this.head = 0;
    this.headTaken = 0;
    this.slab = EMPTY;
    this.slabStart = 0;
    this.slabEnd = 0;
  }

  private sealSlab(): void {
    if (this.slabEnd > this.slabStart)
      this.chunks.push({ bytes: this.slab.subarray(this.slabStart, this.slabEnd), release: null });
    this.slabStart = this.slabEnd;
  }

  /** Moves up to `limit` bytes of the first chunk, and returns their number. */
  private takeFromHead(target: Uint8Array, at: number, limit: number): number {
    const chunk = this.chunks[this.head];
    assert(chunk !== undefined && chunk !== null, 'queued bytes have a chunk');
    const { bytes, release } = chunk;
    const length = Math.min(bytes.byteLength - this.headTaken, limit);
    target.set(length === bytes.byteLength ? bytes : bytes.subarray(this.headTaken, this.headTaken + length), at);
    this.headTaken += length;
    if (this.headTaken < bytes.byteLength) return length;
    this.headTaken = 0;
    this.chunks[this.head++] = null;
    if (this.head === this.chunks.length || this.head >= 1024) {
      this.chunks.splice(0, this.head);
      this.head = 0;
    }
    release?.(bytes);
    return length;
  }
}
