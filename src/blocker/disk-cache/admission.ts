/** Decides which data may enter the disk cache, so that scans evict nothing and the disk does not wear out. */
import { type Clock, DAY_MS, TokenBucket } from '../../base/index.ts';
import { CHUNK_BYTES } from '../chunk-table.ts';
import type { ObjectName } from '../store.ts';
import { hashChunk } from './slot-table.ts';

/** The sustained fill rate. An empty cache can fill once at any rate. */
const FILLS_PER_DAY = 3;
const MIN_BYTES_PER_SECOND = 16 << 20;
const MIN_BURST_BYTES = 2 ** 30;
const READERS_BURST_SHARE = 1 / 2;
/** With two bits set for each chunk, about 3 % of the chunks that are read once count as repeated. */
const FILTER_BITS_PER_CHUNK = 16;

export type Policy = 'always' | 'repeated' | 'never';

/** Snapshots are mostly read by backups and exports, whose requests are small where a volume is fragmented. */
export function readPolicy(isGuest: boolean, isScan: boolean): Policy {
  if (isGuest) return isScan ? 'repeated' : 'always';
  return isScan ? 'never' : 'repeated';
}

export class CacheAdmission {
  private readonly clock: Clock;
  private readonly fillRate: TokenBucket;
  /** Two Bloom filters of recent misses. The newer replaces the older once it has chunks for half of the cache. */
  private newer: Uint32Array;
  private older: Uint32Array;
  private readonly filterChunks: number;
  private addedChunks = 0;

  constructor(sizeBytes: number, clock: Clock) {
    this.clock = clock;
    const perSecond = Math.max(MIN_BYTES_PER_SECOND, (sizeBytes * FILLS_PER_DAY * 1000) / DAY_MS);
    this.fillRate = new TokenBucket(perSecond, (Math.max(sizeBytes, MIN_BURST_BYTES) * 1000) / perSecond);
    this.filterChunks = Math.ceil(sizeBytes / CHUNK_BYTES / 2);
    this.newer = new Uint32Array(Math.ceil((this.filterChunks * FILTER_BITS_PER_CHUNK) / 32));
    this.older = new Uint32Array(this.newer.length);
  }

  /** Records a miss of the chunks from `first` to `end`, exclusive. Returns true if all of them had one recently. */
  isRepeated({ generation, index }: ObjectName, first: number, end: number): boolean {
    let isRepeated = true;
    for (let chunk = first; chunk < end; chunk++) {
      const hash = mix(hashChunk(generation, index, chunk));
      const word = (hash >>> 0) % this.newer.length;
      const other = mix(hash);
      const bits = (1 << (other & 31)) | (1 << ((other >>> 5) & 31));
      if ((this.newer[word]! & bits) === bits) continue;
      isRepeated &&= (this.older[word]! & bits) === bits;
      this.newer[word]! |= bits;
      if (++this.addedChunks === this.filterChunks) this.rotate();
    }
    return isRepeated;
  }

  /** Returns false if the fill rate allows no further chunk. Writes leave a part of the burst to reads. */
  takeChunk(isWrite: boolean): boolean {
    const { fillRate } = this;
    const nowMs = this.clock.nowMs();
    if (isWrite && fillRate.savedMs(nowMs) < fillRate.burstMs * READERS_BURST_SHARE) return false;
    return fillRate.tryTake(CHUNK_BYTES, nowMs);
  }

  forgetMisses(): void {
    this.rotate();
    this.rotate();
  }

  private rotate(): void {
    this.older = this.newer;
    this.newer = new Uint32Array(this.older.length);
    this.addedChunks = 0;
  }
}

function mix(value: number): number {
  const hash = Math.imul(value ^ (value >>> 16), 0x85eb_ca6b);
  return hash ^ (hash >>> 13);
}
