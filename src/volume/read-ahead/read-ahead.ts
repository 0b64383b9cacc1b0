/**
 * Detects the sequential streams of a served volume, and reads ahead of them (ADR 43).
 *
 * A prefetch is an ordinary read of its block: it follows the fence and all earlier changes, and a drain waits for it.
 * A later change drops it. A hit completes like a read from the store, so it passes the same check of the ownership.
 */
import type { ArchipelagoError } from '../../base/index.ts';
import type { VolumeIo } from '../device.ts';
import type { ReadAheadBudget } from './budget.ts';
import { type Hit, Prefetch } from './prefetch.ts';
import { Stream } from './stream.ts';

const MAX_STREAMS = 8;
/** A stream that was continued outlasts this many random reads. */
const CONTINUED_RANK = 256;
/** A client with this many large reads in flight hides the latency itself, and a prefetch would only add a copy. */
const DEEP_READS = 4;
/** A stream that gains nothing from prefetches does without them for this many windows. */
const PAUSE_WINDOWS = 8;

export interface ReadAheadVolume {
  readonly sizeBytes: number;
  readonly blockSizeBytes: number;
  readonly admits: boolean;
  /** Starts an admitted I/O without read-ahead. */
  start(io: VolumeIo): void;
  submitToBlock(io: VolumeIo, index: number, start: number): void;
}

/** See `Responses`. */
export interface ReadAheadResponses {
  inFlight: number;
  readonly revoked: boolean;
  finish(io: VolumeIo, error: ArchipelagoError | null): void;
  ended(): void;
}

export class ReadAhead {
  private readonly volume: ReadAheadVolume;
  private readonly responses: ReadAheadResponses;
  private readonly budget: ReadAheadBudget;
  private readonly streams: Stream[];
  private reads = 0;
  private prefetchesInFlight = 0;

  constructor(volume: ReadAheadVolume, responses: ReadAheadResponses, budget: ReadAheadBudget) {
    this.volume = volume;
    this.responses = responses;
    this.budget = budget;
    this.streams = Array.from({ length: MAX_STREAMS }, () => new Stream(budget));
  }

  /** Serves an admitted read, from prefetched data or from the volume. */
  read(io: VolumeIo): void {
    const { length } = io;
    if (length === 0 || !this.volume.admits) {
      this.volume.start(io);
      return;
    }
    const stream = this.findStream(io);
    stream.record(io);
    if (this.isDeep(length)) stream.pausedUntil = stream.position + PAUSE_WINDOWS * this.budget.sizes.maxWindowBytes;
    const hit = stream.serve(io);
    const isServed = hit?.pending === 0;
    if (hit === null) this.volume.start(io);
    this.fillWindow(stream, length);
    if (isServed) this.respond(hit);
  }

  /** Must be called whenever a change enters the order of its block. */
  invalidate(change: VolumeIo): void {
    for (const stream of this.streams) if (stream.overlaps(change)) stream.reset();
  }

  /** Must be called when admission stops, because the map or the owner may change before it resumes. */
  clear(): void {
    for (const stream of this.streams) stream.reset();
  }

  private findStream(io: VolumeIo): Stream {
    let continued: Stream | null = null;
    let lowest = this.streams[0]!;
    for (const stream of this.streams) {
      if (stream.isContinuedBy(io) && (continued === null || stream.rank > continued.rank)) continued = stream;
      if (stream.rank < lowest.rank) lowest = stream;
    }
    this.reads++;
    if (continued !== null) {
      continued.rank = this.reads + CONTINUED_RANK;
      return continued;
    }
    lowest.restartAt(io.offset);
    lowest.rank = this.reads;
    return lowest;
  }

  private isDeep(readBytes: number): boolean {
    const isLarge = 2 * readBytes >= this.budget.sizes.maxPrefetchBytes;
    return isLarge && this.responses.inFlight - this.prefetchesInFlight >= DEEP_READS;
  }

  private fillWindow(stream: Stream, readBytes: number): void {
    const windowBytes = stream.claimWindow(readBytes);
    if (windowBytes === 0) return;
    const { volume, budget } = this;
    const { minPrefetchBytes, maxPrefetchBytes } = budget.sizes;
    const halfWindowBytes = 2 ** Math.floor(Math.log2(windowBytes / 2));
    const unitBytes = Math.min(Math.max(halfWindowBytes, minPrefetchBytes), maxPrefetchBytes, volume.blockSizeBytes);
    while (volume.admits) {
      const offset = stream.frontier;
      const end = Math.min(offset - (offset % unitBytes) + unitBytes, volume.sizeBytes);
      if (end <= offset || end > stream.position + windowBytes) return;
      const buffer = budget.take(unitBytes);
      if (buffer === null) return;
      const prefetch = this.startPrefetch(stream, offset, end, buffer);
      if (prefetch.isInFlight || prefetch.hole) continue;
      // The data was in a cache, so there is no latency to hide.
      stream.pausedUntil = stream.position + PAUSE_WINDOWS * windowBytes;
      return;
    }
  }

  private startPrefetch(stream: Stream, offset: number, end: number, buffer: Uint8Array): Prefetch {
    const { volume, responses } = this;
    const prefetch = new Prefetch(offset, end, this.budget, buffer, (error, hits) => {
      if (error !== null) stream.reset();
      for (const hit of hits) this.respond(hit);
      this.prefetchesInFlight--;
      responses.ended();
    });
    stream.prefetches.push(prefetch);
    this.prefetchesInFlight++;
    responses.inFlight++;
    volume.submitToBlock(prefetch, Math.floor(offset / volume.blockSizeBytes), offset % volume.blockSizeBytes);
    return prefetch;
  }

  /** A prefetch may have failed outside the read's range. After a revocation, the next owner repeats the read. */
  private respond({ io, hasFailed }: Hit): void {
    if (hasFailed && !this.responses.revoked) this.volume.start(io);
    else this.responses.finish(io, null);
  }
}
