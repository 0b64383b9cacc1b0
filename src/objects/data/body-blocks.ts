/**
 * Splits an upload's body into blocks. Their buffers come from the shared upload memory and return to it once written.
 */
import { createHash } from 'node:crypto';
import { ArchipelagoError, assert, type Clock, EMPTY } from '../../base/index.ts';
import { BLOCK_BYTES } from '../core/pieces.ts';
import type { UploadMemory } from './memory.ts';

/**
 * While other uploads wait for memory, a client that fills a block more slowly than this is rejected after a grace
 * period.
 */
const SLOWEST_BYTES_PER_MS = 32;
const GRACE_MS = 30_000;

export interface BodyBlocksOptions {
  readonly body: AsyncIterable<Uint8Array>;
  /** The declared length, or null if the client has declared none. */
  readonly length: number | null;
  readonly memory: UploadMemory;
  /** The account whose share of the memory the upload uses. */
  readonly tenant?: string | undefined;
  readonly clock: Clock;
}

export class BodyBlocks {
  /** The bytes received so far. */
  size = 0;
  private readonly options: BodyBlocksOptions;
  private readonly pieces: AsyncIterator<Uint8Array>;
  private readonly hash = createHash('md5');
  /** The part of the last chunk that is not in a block yet. */
  private piece: Uint8Array = EMPTY;
  private blocked = 0;
  /** The blocks that were returned but not written yet, and the one that is being filled. */
  private readonly held: Uint8Array[] = [];
  private isOver = false;

  constructor(options: BodyBlocksOptions) {
    this.options = options;
    this.pieces = options.body[Symbol.asyncIterator]();
  }

  /** Returns the next block, or null at the end. All but the last are full. Fails if the declared length is wrong. */
  async next(): Promise<Uint8Array | null> {
    const { length, clock } = this.options;
    let beganMs = 0;
    let block: Uint8Array | null = null;
    let filled = 0;
    while (await this.hasMore()) {
      if (block === null) {
        block = await this.allocate();
        // The wait for memory is not the client's fault.
        beganMs = clock.nowMs();
      }
      const part = this.piece.subarray(0, block.byteLength - filled);
      block.set(part, filled);
      filled += part.byteLength;
      this.blocked += part.byteLength;
      this.piece = this.piece.subarray(part.byteLength);
      if (filled === block.byteLength) return block;
      this.checkRate(clock.nowMs() - beganMs, filled);
    }
    if (length !== null && length !== this.size)
      throw new ArchipelagoError('invalid-argument', `the body ended after ${this.size} of ${length} bytes`);
    return block === null ? null : block.subarray(0, filled);
  }

  private async hasMore(): Promise<boolean> {
    while (this.piece.byteLength === 0 && !this.isOver) {
      const { done, value } = await this.pieces.next();
      this.isOver = done === true;
      if (done) break;
      this.hash.update(value);
      this.size += value.byteLength;
      this.piece = value;
    }
    return this.piece.byteLength > 0;
  }

  private async allocate(): Promise<Uint8Array> {
    const { length, memory, tenant } = this.options;
    const bytes = length === null ? BLOCK_BYTES : Math.min(BLOCK_BYTES, length - this.blocked);
    if (bytes <= 0) throw new ArchipelagoError('invalid-argument', `the body is longer than ${length} bytes`);
    const buffer = await memory.take(bytes, tenant);
    this.held.push(buffer);
    return buffer;
  }

  private checkRate(tookMs: number, filled: number): void {
    if (tookMs < GRACE_MS || filled > tookMs * SLOWEST_BYTES_PER_MS || !this.options.memory.hasWaiters) return;
    throw new ArchipelagoError('unavailable', 'the upload is too slow, and other uploads are waiting for its memory');
  }

  /** Returns the MD5 of the whole body. The body must have ended. */
  md5(): string {
    return this.hash.digest('hex');
  }

  /** Releases the oldest block. Blocks are written in order. */
  written(): void {
    const buffer = this.held.shift();
    assert(buffer !== undefined, 'a block that is written was held');
    this.options.memory.give(buffer, this.options.tenant);
  }

  /** Releases all memory. Must be called whether or not the upload has succeeded. */
  async end(): Promise<void> {
    for (const buffer of this.held.splice(0)) this.options.memory.give(buffer, this.options.tenant);
    if (!this.isOver) await this.pieces.return?.();
  }
}
