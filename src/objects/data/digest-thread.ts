/**
 * Computes the SHA-256 and checksums of uploaded blocks in a second thread, while the first one receives the next block
 * and computes the MD5. The threads share a fixed number of buffers, into which blocks are copied.
 */
import { Worker } from 'node:worker_threads';
import { type BlockDigest, digestOf } from '../core/hashes.ts';
import { BLOCK_BYTES } from '../core/pieces.ts';

const SLOTS = 4;
/** A smaller block costs less than the message to the thread. */
const MIN_BYTES = 256 << 10;

export interface DigestRequest {
  readonly offset: number;
  readonly length: number;
  readonly isHashed: boolean;
}

export class DigestThread {
  private readonly memory = new Uint8Array(new SharedArrayBuffer(SLOTS * BLOCK_BYTES));
  /** The thread responds in order, so the slots form a ring. */
  private readonly waiting: ((digest: BlockDigest) => void)[] = [];
  private nextSlot = 0;
  private worker: Worker | null = null;

  /** While all slots are in use, the calling thread does the work itself. */
  readonly digest = (bytes: Uint8Array, isHashed: boolean): BlockDigest | Promise<BlockDigest> => {
    if (bytes.byteLength < MIN_BYTES || this.waiting.length === SLOTS) return digestOf(bytes, isHashed);
    const offset = this.nextSlot * BLOCK_BYTES;
    this.nextSlot = (this.nextSlot + 1) % SLOTS;
    this.memory.set(bytes, offset);
    this.worker ??= this.start();
    this.worker.postMessage({ offset, length: bytes.byteLength, isHashed } satisfies DigestRequest);
    return new Promise((resolve) => this.waiting.push(resolve));
  };

  /** An error in the thread has no listener, and therefore ends the process. */
  private start(): Worker {
    const worker = new Worker(new URL('digest-thread-main.ts', import.meta.url), { workerData: this.memory });
    return worker.on('message', (digest: BlockDigest) => this.waiting.shift()!(digest));
  }
}
