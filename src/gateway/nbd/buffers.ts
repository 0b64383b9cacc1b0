/**
 * The NBD server's memory: reference-counted buffers for requests and replies, and a pool that all connections share.
 * Pooling matters because the page faults of fresh memory cost more than copying it would.
 */
import { assert } from '../../base/index.ts';

/** The size of a buffer that holds many small requests or replies. */
export const SMALL_BUFFER_BYTES = 256 * 1024;
/** The smallest size class. With a larger one, the 64 KiB replies of a boot storm overflow the pool. */
const MIN_BUFFER_BYTES = 64 * 1024;
/** Added to each size, so that a power-of-two payload fits together with its header. */
const HEADER_ALLOWANCE_BYTES = 4096;
/** The maximum number of cached views per buffer, indexed by their position. */
const REMEMBERED_VIEWS = 256;

export class PooledBuffer {
  readonly bytes: Buffer;
  readonly view: DataView;
  /** The number of requests, replies and owners that use the buffer. At zero it returns to the pool. */
  references = 0;
  /** The offset of the first unallocated byte. */
  position = 0;
  private readonly arrayBuffer: ArrayBuffer;
  private readonly views: Uint8Array[] = [];

  constructor(size: number) {
    this.bytes = Buffer.allocUnsafeSlow(size);
    this.arrayBuffer = this.bytes.buffer as ArrayBuffer;
    this.view = new DataView(this.arrayBuffer);
  }

  get size(): number {
    return this.bytes.length;
  }

  /**
   * Returns a view of a range. Requests of one size reuse the same ranges, so the views of the first ranges are cached
   * and a small request allocates nothing.
   */
  slice(start: number, length: number): Uint8Array {
    const slot = start >>> 12;
    if (slot >= REMEMBERED_VIEWS) return new Uint8Array(this.arrayBuffer, start, length);
    const known = this.views[slot];
    if (known !== undefined && known.byteOffset === start && known.length === length) return known;
    const created = new Uint8Array(this.arrayBuffer, start, length);
    // Keep the array dense, so that V8 keeps its fast representation.
    if (slot <= this.views.length) this.views[slot] = created;
    return created;
  }
}

export class NbdBufferPool {
  /** The number of buffers in use. */
  taken = 0;
  /** Free buffers, indexed by log2 of their size without the header allowance. */
  private readonly free: PooledBuffer[][] = Array.from({ length: 32 }, () => []);
  private freeBytes = 0;
  private readonly maxFreeBytes: number;

  /** Retains at most `maxFreeBytes` of free buffers. */
  constructor(maxFreeBytes: number) {
    this.maxFreeBytes = maxFreeBytes;
  }

  /** Returns a buffer of at least `size` bytes, with one reference. */
  take(size: number): PooledBuffer {
    const power = 32 - Math.clz32(Math.max(size - HEADER_ALLOWANCE_BYTES, MIN_BUFFER_BYTES) - 1);
    const found = this.free[power]!.pop();
    if (found !== undefined) this.freeBytes -= found.size;
    const buffer = found ?? new PooledBuffer(2 ** power + HEADER_ALLOWANCE_BYTES);
    buffer.references = 1;
    buffer.position = 0;
    this.taken++;
    return buffer;
  }

  release(buffer: PooledBuffer): void {
    buffer.references--;
    assert(buffer.references >= 0, 'an NBD buffer is released once for each reference');
    if (buffer.references > 0) return;
    this.taken--;
    if (this.freeBytes + buffer.size > this.maxFreeBytes) return;
    this.free[31 - Math.clz32(buffer.size - HEADER_ALLOWANCE_BYTES)]!.push(buffer);
    this.freeBytes += buffer.size;
  }
}
