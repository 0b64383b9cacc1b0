/**
 * The send queue of a channel. All frames of one event loop iteration go out in one `send`, which costs a small frame a
 * tenth of a separate `send`. Small payloads are copied next to their header, and large ones are queued by reference.
 * Data that the stream does not accept stays here, where it is counted; the stream itself never buffers more than
 * `SEND_BYTES`.
 */
import { assert, EMPTY } from '../base/index.ts';
import { type FrameHeader, HEADER_BYTES, writeHeader } from './frame.ts';

/** Payloads up to this size are copied, which is cheaper than passing a separate buffer through cipher and socket. */
const COPY_BYTES = 16 * 1024;
/**
 * Headers, metadata and small payloads are written sequentially into slabs. A slab is never reused, so queued data is
 * never overwritten.
 */
const SLAB_BYTES = 64 * 1024;
/**
 * Smaller chunks are merged with the following ones. This is the capacity of one Noise message, less the yamux header.
 */
const GATHER_BYTES = 65_519 - 12;
/** The most that is passed to the stream in one call. Encrypting it blocks the event loop. */
const SEND_BYTES = 256 * 1024;
/** The most that is sent per event loop iteration, even if the network accepts more, so that other work can run. */
const ITERATION_BYTES = 1024 * 1024;

/** The subset of a libp2p stream that the outbox uses. */
export interface ByteSink {
  send(data: Uint8Array): boolean;
  readonly writableNeedsDrain: boolean;
  /** The bytes that the stream has accepted but not yet passed on. */
  readonly writeBufferLength: number;
}

export class Outbox {
  /** The bytes of frames that the stream has not accepted yet. */
  queuedBytes = 0;
  private readonly sink: ByteSink;
  private readonly onProgress: () => void;
  private readonly onError: (error: unknown) => void;
  private chunks: Uint8Array[] = [];
  /** The chunks before `head`, and `headSent` bytes of that chunk, have been sent. */
  private head = 0;
  private headSent = 0;
  private slab: Uint8Array = EMPTY;
  /** The slab bytes from `slabStart` to `slabEnd` form the last chunk, which is not yet in `chunks`. */
  private slabStart = 0;
  private slabEnd = 0;
  private scheduled: NodeJS.Immediate | null = null;
  private closed = false;

  /** `onProgress` is called when bytes have been sent, and `onError` when the stream has failed permanently. */
  constructor(sink: ByteSink, onProgress: () => void, onError: (error: unknown) => void) {
    this.sink = sink;
    this.onProgress = onProgress;
    this.onError = onError;
  }

  /** Appends a frame. `metadata` is copied; `payload` is referenced until it is sent or the outbox is closed. */
  push(header: FrameHeader, metadata: Uint8Array, payload: Uint8Array): void {
    assert(
      header.metadataBytes === metadata.byteLength && header.payloadBytes === payload.byteLength,
      'the header matches the lengths',
    );
    if (this.closed) return;
    const copied = payload.byteLength <= COPY_BYTES ? payload.byteLength : 0;
    const need = HEADER_BYTES + metadata.byteLength + copied;
    if (this.slabEnd + need > this.slab.byteLength) {
      this.sealSlab();
      this.slab = Buffer.allocUnsafeSlow(Math.max(SLAB_BYTES, need));
      this.slabStart = 0;
      this.slabEnd = 0;
    }
    writeHeader(this.slab, this.slabEnd, header);
    this.slab.set(metadata, this.slabEnd + HEADER_BYTES);
    if (copied > 0) this.slab.set(payload, this.slabEnd + HEADER_BYTES + metadata.byteLength);
    this.slabEnd += need;
    if (copied < payload.byteLength) {
      this.sealSlab();
      this.chunks.push(payload);
    }
    this.queuedBytes += HEADER_BYTES + metadata.byteLength + payload.byteLength;
    this.scheduled ??= setImmediate(this.flush);
  }

  /**
   * Called when the stream has emptied its buffer. The flush is only scheduled: the stream emits the event while it is
   * still busy, and would never send data that it was given at that moment.
   */
  readonly wake = (): void => {
    if (this.queuedBytes > 0) this.scheduled ??= setImmediate(this.flush);
  };

  /** Sends as much as the stream accepts. Called once per event loop iteration, and when the stream has drained. */
  readonly flush = (): void => {
    if (this.scheduled !== null) clearImmediate(this.scheduled);
    this.scheduled = null;
    let taken = 0;
    // A libp2p stream emits `drain` whenever the socket does, even if its window is exhausted and its buffer is full.
    while (!this.closed && this.queuedBytes > 0 && !this.sink.writableNeedsDrain && this.sink.writeBufferLength === 0) {
      if (taken >= ITERATION_BYTES) {
        this.scheduled = setImmediate(this.flush);
        break;
      }
      const piece = this.take();
      taken += piece.byteLength;
      this.queuedBytes -= piece.byteLength;
      try {
        this.sink.send(piece);
      } catch (error) {
        this.onError(error);
        return;
      }
    }
    if (taken > 0 && !this.closed) this.onProgress();
  };

  /** Drops all queued frames and releases their buffers. */
  close(): void {
    if (this.scheduled !== null) clearImmediate(this.scheduled);
    this.scheduled = null;
    this.closed = true;
    this.queuedBytes = 0;
    this.chunks = [];
    this.slab = EMPTY;
    this.slabStart = 0;
    this.slabEnd = 0;
  }

  private sealSlab(): void {
    if (this.slabEnd > this.slabStart) this.chunks.push(this.slab.subarray(this.slabStart, this.slabEnd));
    this.slabStart = this.slabEnd;
  }

  /** Dequeues the next piece: a view of a large chunk, or a copy of several small ones. */
  private take(): Uint8Array {
    this.sealSlab();
    const first = this.chunks[this.head];
    assert(first !== undefined, 'queued bytes have a chunk');
    const left = first.byteLength - this.headSent;
    if (left >= GATHER_BYTES || this.head + 1 === this.chunks.length)
      return this.takeFromHead(Math.min(left, SEND_BYTES));
    const piece = Buffer.allocUnsafeSlow(Math.min(this.queuedBytes, GATHER_BYTES));
    let filled = 0;
    while (filled < piece.byteLength) {
      const part = this.takeFromHead(piece.byteLength - filled);
      piece.set(part, filled);
      filled += part.byteLength;
    }
    return piece;
  }

  /** Dequeues up to `limit` bytes of the first chunk. */
  private takeFromHead(limit: number): Uint8Array {
    const chunk = this.chunks[this.head];
    assert(chunk !== undefined, 'queued bytes have a chunk');
    const end = Math.min(chunk.byteLength, this.headSent + limit);
    const part = chunk.subarray(this.headSent, end);
    this.headSent = end;
    if (end === chunk.byteLength) {
      this.headSent = 0;
      this.chunks[this.head] = EMPTY;
      this.head += 1;
      if (this.head === this.chunks.length || this.head >= 1024) {
        this.chunks.splice(0, this.head);
        this.head = 0;
      }
    }
    return part;
  }
}
