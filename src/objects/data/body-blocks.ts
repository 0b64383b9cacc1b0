/**
 * Splits an upload's body into blocks. Their buffers come from the shared upload memory and return to it once written.
 */
import { createHash, type Hash, hash } from 'node:crypto';
import { ArchipelagoError, assert, type Clock, EMPTY, markCopied } from '../../base/index.ts';
import { AccountOverload } from '../account-overload.ts';
import { BLOCK_BYTES } from '../core/pieces.ts';
import type { BodyHash, DigestThreads } from './digest-threads.ts';
import type { UploadMemory } from './memory.ts';

/**
 * While other uploads wait for memory, a client that fills a block more slowly than this is rejected after a grace
 * period.
 */
const SLOWEST_BYTES_PER_MS = 32;
const GRACE_MS = 30_000;
/** The MD5 of a smaller body does not delay other requests much. */
const MIN_THREAD_BYTES = 1 << 20;

export interface BodyBlocksOptions {
  readonly body: AsyncIterable<Uint8Array>;
  /** The declared length, or null if the client has declared none. */
  readonly length: number | null;
  readonly memory: UploadMemory;
  /** The account whose share of the memory the upload uses. */
  readonly tenant?: string | undefined;
  readonly clock: Clock;
  /** They compute the MD5 of a large body. */
  readonly threads?: Pick<DigestThreads, 'openBody'> | undefined;
}

export class BodyBlocks {
  /** The bytes received so far. */
  size = 0;
  private readonly options: BodyBlocksOptions;
  private readonly pieces: AsyncIterator<Uint8Array>;
  /** A body of several blocks uses one of these two. */
  private ownHash: Hash | null = null;
  private threadHash: BodyHash | null = null;
  /** The last blocks that were passed to the thread, oldest first, each with the MD5 up to its end. */
  private readonly hashing: { readonly buffer: Uint8Array; readonly md5: Promise<string> }[] = [];
  private digest: string | null = null;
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
      // `set` copies into shared memory several times more slowly.
      Buffer.prototype.fill.call(block, part, filled, filled + part.byteLength);
      markCopied(part);
      filled += part.byteLength;
      this.blocked += part.byteLength;
      this.piece = this.piece.subarray(part.byteLength);
      if (filled === block.byteLength) return this.addToMd5(block);
      this.checkRate(clock.nowMs() - beganMs, filled);
    }
    if (length !== null && length !== this.size)
      throw new ArchipelagoError('invalid-argument', `the body ended after ${this.size} of ${length} bytes`);
    if (block !== null) return this.addToMd5(block.subarray(0, filled));
    if (this.hashing.length > 0) this.digest = await this.hashing.at(-1)!.md5;
    return null;
  }

  private addToMd5(block: Uint8Array): Uint8Array | Promise<Uint8Array> {
    if (block.byteLength >= MIN_THREAD_BYTES) this.threadHash ??= this.options.threads?.openBody() ?? null;
    if (this.threadHash !== null) return this.addInThread(this.threadHash, block);
    if (this.blocked < BLOCK_BYTES) this.digest = hash('md5', block);
    else this.ownHash = (this.ownHash ?? createHash('md5')).update(block);
    return block;
  }

  /**
   * The thread has at most two blocks of a body, so a fast client cannot fill the memory with waiting blocks. The
   * second one lets it keep pairing this body with another, without waiting for this thread.
   */
  private async addInThread(hash: BodyHash, block: Uint8Array): Promise<Uint8Array> {
    const { hashing } = this;
    for (; hashing.length >= (this.options.memory.isPlentiful ? 2 : 1); hashing.shift()) await hashing[0]!.md5;
    hashing.push({ buffer: this.held.at(-1)!, md5: hash.add(block) });
    return block;
  }

  private async hasMore(): Promise<boolean> {
    while (this.piece.byteLength === 0 && !this.isOver) {
      const { done, value } = await this.pieces.next();
      this.isOver = done === true;
      if (done) break;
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
    throw new AccountOverload('the upload is too slow, and other uploads are waiting for its memory', 'try again');
  }

  /** Returns the MD5 of the whole body. `next` must have returned null. */
  md5(): string {
    return this.digest ?? this.ownHash?.digest('hex') ?? hash('md5', EMPTY);
  }

  /** Releases the oldest block. Blocks are written in order. */
  written(): void {
    const buffer = this.held.shift();
    assert(buffer !== undefined, 'a block that is written was held');
    const { memory, tenant } = this.options;
    // An earlier block may have had the same buffer.
    const hashed = this.hashing.findLast((block) => block.buffer === buffer)?.md5;
    if (hashed === undefined) memory.give(buffer, tenant);
    else void hashed.then(() => memory.give(buffer, tenant));
  }

  /** Releases all memory. Must be called whether or not the upload has succeeded. */
  async end(): Promise<void> {
    this.threadHash?.close();
    for (const buffer of this.held.splice(0)) this.options.memory.give(buffer, this.options.tenant);
    if (!this.isOver) await this.pieces.return?.();
  }
}
