/**
 * Reads cached chunks from the disk, with a deadline. The reads use buffers of their own, because a late one would
 * otherwise overwrite a buffer that the caller has reused.
 */
import { BufferPool, type Clock, crc32, pageAlignedBytes, TokenBucket } from '../../base/index.ts';
import { CHUNK_BYTES } from '../chunk-table.ts';
import type { ObjectName, ObjectRange } from '../store.ts';
import type { Policy } from './admission.ts';
import { type ReadDone, readProblem } from './disk.ts';
import { HotChunks } from './hot-chunks.ts';
import type { CacheMonitor } from './monitor.ts';
import { DiskPace } from './pace.ts';
import type { Scope } from './scope.ts';
import type { Segment } from './segment.ts';
import type { SegmentQueues } from './segment-queues.ts';
import { MAX_CREDITS, NO_SLOT } from './slot-table.ts';

/** Beyond these limits, reads go to the store. */
const MAX_DISK_READS = 128;
const MAX_BUFFER_BYTES = 8 << 20;
/** The store serves a request faster than the disk serves this many scattered pieces of it. */
const MAX_PIECES = 32;
/** The deadline counts timer events, not time, so that a blocked event loop does not pass for a slow disk. */
const SWEEP_MS = 10;
const DEADLINE_SWEEPS = 3;
/** After a late read, the disk rests for this multiple of the read's duration. */
const REST_FACTOR = 8;
const MAX_REST_MS = 10_000;
/** A disk counts as slow beyond ten late reads a minute, or once a single read takes a second. */
const SLOW_READS_PER_MINUTE = 10;
const STALLED_SWEEPS = 1000 / SWEEP_MS;

export interface HitRequest {
  readonly name: ObjectName;
  readonly scope: Scope;
  readonly ranges: readonly ObjectRange[];
  /** A hit with the policy 'never' earns its chunks no credit. */
  readonly policy: Policy;
  /** Set with a miss. It must be called when the store has completed the read. */
  whenStoreRead: (() => void) | null;
  /** Called once if `read` has returned 'pending'. Unless the outcome is 'hit', the ranges are unchanged. */
  cacheDone(outcome: 'hit' | 'late' | 'damaged'): void;
}

/** The disk reads of one request. */
interface Hit {
  readonly request: HitRequest;
  readonly buffer: Uint8Array;
  readonly checksums: number[];
  readonly startedMs: number;
  readonly firstSlot: number;
  /** Set for a single chunk that has been read often. */
  readonly hotSegment: Segment | null;
  pieces: number;
  sweeps: number;
  problem: string | null;
}

export class Hits {
  private readonly clock: Clock;
  private readonly monitor: CacheMonitor;
  private readonly damaged: (problem: string) => void;
  private readonly pace: DiskPace;
  private readonly hot: HotChunks;
  private readonly buffers = new BufferPool(MAX_BUFFER_BYTES, pageAlignedBytes);
  private readonly inFlight = new Set<Hit>();
  private readonly slowReads = new TokenBucket(SLOW_READS_PER_MINUTE / 60, 60_000);
  private diskReads = 0;
  private bufferBytes = 0;
  private lateHits = 0;
  private restUntilMs = 0;
  private isSweepScheduled = false;

  constructor(cacheBytes: number, clock: Clock, monitor: CacheMonitor, damaged: (problem: string) => void) {
    this.clock = clock;
    this.monitor = monitor;
    this.damaged = damaged;
    this.hot = new HotChunks(cacheBytes);
    this.pace = new DiskPace(clock, monitor);
  }

  /** Serves all ranges of the request, or none. */
  read(queues: SegmentQueues, request: HitRequest): 'hit' | 'pending' | 'miss' {
    const startedMs = this.clock.nowMs();
    if (this.lateHits > 0 || startedMs < this.restUntilMs || this.pace.isResting(startedMs)) return 'miss';
    const slots = locate(queues, request);
    if (slots === null || this.bufferBytes + slots.length * CHUNK_BYTES > MAX_BUFFER_BYTES) return 'miss';
    const pieces = countRuns(slots);
    if (pieces > MAX_PIECES || this.diskReads + pieces > MAX_DISK_READS) return 'miss';
    request.whenStoreRead = this.pace.divert(startedMs);
    if (request.whenStoreRead !== null) return 'miss';
    const firstSlot = slots[0]!;
    const isHot = slots.length === 1 && queues.table.credits[firstSlot] === MAX_CREDITS;
    const hotSegment = isHot ? queues.segmentOf(firstSlot) : null;
    if (request.policy !== 'never') for (const slot of slots) queues.table.addCredit(slot);
    const buffer = this.buffers.take(slots.length * CHUNK_BYTES);
    const checksums = slots.map((slot) => queues.table.checksums[slot]!);
    const hit: Hit = {
      request,
      buffer,
      checksums,
      startedMs,
      firstSlot,
      hotSegment,
      pieces: 0,
      sweeps: 0,
      problem: null,
    };
    this.fetch(queues, slots, hit);
    if (hit.pieces === 0) {
      copyOut(buffer, request.ranges);
      this.buffers.release(buffer);
      return 'hit';
    }
    this.bufferBytes += buffer.byteLength;
    this.inFlight.add(hit);
    this.scheduleSweep();
    return 'pending';
  }

  /** Copies the chunks that are in memory, and reads each run of the others. */
  private fetch(queues: SegmentQueues, slots: readonly number[], hit: Hit): void {
    for (let at = 0, end = 1; at < slots.length; at = end++) {
      const slot = slots[at]!;
      const segment = queues.segmentOf(slot)!;
      const pending = segment.pendingChunk(slot) ?? (slots.length === 1 ? this.hot.find(segment, slot) : null);
      if (pending !== null) {
        hit.buffer.set(pending, at * CHUNK_BYTES);
        continue;
      }
      while (slots[end] === slot + end - at && slots[end]! < segment.firstSlot + segment.writtenSlots) end++;
      const length = (end - at) * CHUNK_BYTES;
      const done: ReadDone = (error, count) => this.pieceDone(hit, readProblem(error, count, length));
      hit.pieces++;
      this.diskReads++;
      segment.file!.read(hit.buffer, at * CHUNK_BYTES, length, (slot - segment.firstSlot) * CHUNK_BYTES, done);
    }
  }

  private pieceDone(hit: Hit, problem: string | null): void {
    this.diskReads--;
    hit.problem ??= problem;
    if (--hit.pieces > 0) return;
    const { request, buffer } = hit;
    this.inFlight.delete(hit);
    this.bufferBytes -= buffer.byteLength;
    const isLate = hit.sweeps >= DEADLINE_SWEEPS;
    if (hit.problem === null && !hasChecksums(hit)) hit.problem = 'cached data does not match its checksum';
    if (hit.problem === null && hit.hotSegment !== null) this.hot.offer(hit.hotSegment, hit.firstSlot, buffer);
    if (hit.problem === null && !isLate) copyOut(buffer, request.ranges);
    this.buffers.release(buffer);
    if (hit.problem !== null) this.damaged(hit.problem);
    this.pace.diskRead(hit.startedMs);
    if (isLate) this.rest(hit);
    else request.cacheDone(hit.problem === null ? 'hit' : 'damaged');
  }

  private rest({ startedMs }: Hit): void {
    const nowMs = this.clock.nowMs();
    this.lateHits--;
    this.restUntilMs = nowMs + Math.min((nowMs - startedMs) * REST_FACTOR, MAX_REST_MS);
  }

  private scheduleSweep(): void {
    if (this.isSweepScheduled || this.inFlight.size === 0) return;
    this.isSweepScheduled = true;
    this.clock.setTimer(SWEEP_MS, this.sweep);
  }

  private readonly sweep = (): void => {
    this.isSweepScheduled = false;
    for (const hit of [...this.inFlight]) {
      if (++hit.sweeps >= STALLED_SWEEPS) this.monitor.report('its disk does not respond');
      if (hit.sweeps !== DEADLINE_SWEEPS) continue;
      this.monitor.errors++;
      if (this.lateHits++ === 0 && !this.slowReads.tryTake(1, this.clock.nowMs()))
        this.monitor.report('its disk is slow: reads take more than 20 ms');
      hit.request.cacheDone('late');
    }
    this.scheduleSweep();
  };
}

/** Returns the slots of all chunks that the ranges touch, or null if one is missing. */
function locate(queues: SegmentQueues, request: HitRequest): number[] | null {
  const slots: number[] = [];
  for (const { offset, bytes } of request.ranges) {
    for (let chunk = Math.floor(offset / CHUNK_BYTES); chunk * CHUNK_BYTES < offset + bytes.byteLength; chunk++) {
      const slot = queues.locate(request.name, chunk, request.scope);
      if (slot === NO_SLOT) return null;
      slots.push(slot);
    }
  }
  return slots;
}

function countRuns(slots: readonly number[]): number {
  let runs = 1;
  for (let at = 1; at < slots.length; at++) if (slots[at] !== slots[at - 1]! + 1) runs++;
  return runs;
}

function hasChecksums({ buffer, checksums }: Hit): boolean {
  if (checksums.length === 1) return crc32(buffer) === checksums[0];
  return checksums.every(
    (checksum, at) => crc32(buffer.subarray(at * CHUNK_BYTES, (at + 1) * CHUNK_BYTES)) === checksum,
  );
}

/** `chunks` has the chunks of each range in turn. */
function copyOut(chunks: Uint8Array, ranges: readonly ObjectRange[]): void {
  let at = 0;
  for (const { offset, bytes } of ranges) {
    const start = at + (offset % CHUNK_BYTES);
    bytes.set(chunks.subarray(start, start + bytes.byteLength));
    at = Math.ceil((start + bytes.byteLength) / CHUNK_BYTES) * CHUNK_BYTES;
  }
}
