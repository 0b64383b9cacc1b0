/**
 * Divides a node's memory for write logs, and its part of the store's free space, among its volumes. A *writer* is a
 * volume with recent small writes. All writers have the same *limit* for their overlay, and other volumes have 0.
 *
 * Invariant: the limits, plus what logs still hold beyond theirs, never exceed the node's total. Without a recent
 * measurement of the store's space, the total is 0.
 */
import type { Clock, Log, Timer } from '../../base/index.ts';
import type { LogSpace } from '../../blocker/index.ts';
import { PAGE_BYTES } from './frames.ts';
import { type LogCounters, newLogCounters } from './write-log.ts';

export const MAX_LIMIT_BYTES = 32 << 20;
/** A smaller overlay would make writes wait for write-homes of a few pages each. */
const MIN_LIMIT_BYTES = 128 << 10;
/** The rest of the memory is for bookkeeping, frames in flight and the copies of write-homes. */
const OVERLAY_PART = 1 / 2;
/** The part of a pool's free space that the logs of all nodes may take. */
const SPACE_PART = 1 / 2;
/** The slots of a log have up to this many times its limit: three in needed frames, and the rest in old ones. */
const SLOT_BYTES_FACTOR = 8;
const SLOTS_PER_LOG = 48;
const POLL_MS = 1000;
const MEASURE_MS = 5000;
const MEASUREMENT_TTL_MS = 60_000;

export interface BudgetedLog {
  readonly blockSizeBytes: number;
  readonly isWriting: boolean;
  readonly heldBytes: number;
  /** Called once a second. It may clear `isWriting`. */
  poll(nowMs: number): void;
  setLimit(bytes: number, blocks?: number): void;
  spaceFreed(): void;
}

export interface LogBudgetOptions {
  /** Returns 0 while no write may be logged. */
  readonly memoryBytes: () => number;
  /** Returns the number of nodes that share the store. */
  readonly countNodes: () => number;
  readonly measure: () => Promise<LogSpace>;
  readonly clock: Clock;
  readonly log: Log;
}

export interface LogStatistics extends Readonly<LogCounters> {
  /** The logged data that is not home yet. */
  readonly heldBytes: number;
  readonly writers: number;
  /** The limit of each writer. With 0, all writes go in place. */
  readonly limitBytes: number;
}

type Holding = Pick<BudgetedLog, 'isWriting' | 'heldBytes'>;

/** Returns the limit of each writer. */
export function selectLimit(memoryBytes: number, space: LogSpace, nodes: number, logs: readonly Holding[]): number {
  const writers = logs.filter(({ isWriting }) => isWriting).length;
  const part = SPACE_PART / nodes;
  if (writers === 0 || writers * SLOTS_PER_LOG > space.slots * part) return 0;
  const totalBytes = Math.min(
    memoryBytes * OVERLAY_PART,
    (space.slotBytes * part) / SLOT_BYTES_FACTOR,
    space.blockBytes * part,
  );
  const shareBytes = Math.min(totalBytes / writers, MAX_LIMIT_BYTES);
  let excessBytes = 0;
  for (const { isWriting, heldBytes } of logs) excessBytes += Math.max(0, heldBytes - (isWriting ? shareBytes : 0));
  const limitBytes = Math.min((totalBytes - excessBytes) / writers, MAX_LIMIT_BYTES);
  return limitBytes < MIN_LIMIT_BYTES ? 0 : limitBytes - (limitBytes % PAGE_BYTES);
}

/** Returns how many blocks may have logged data in each writer. A quota can charge a whole block for one sector. */
function selectBlockLimit({ blockQuota }: LogSpace, nodes: number, writers: number, blockSizeBytes: number) {
  if (blockQuota === undefined) return Number.POSITIVE_INFINITY;
  return Math.floor((Math.min(blockQuota.bytes / blockSizeBytes, blockQuota.objects) * SPACE_PART) / nodes / writers);
}

export class LogBudget {
  readonly counters = newLogCounters();
  private readonly options: LogBudgetOptions;
  /** The writers, and the logs that still hold data. */
  private readonly logs = new Set<BudgetedLog>();
  private limitBytes = 0;
  private space: LogSpace | null = null;
  private measuredAtMs = Number.NEGATIVE_INFINITY;
  private nextMeasurementMs = Number.NEGATIVE_INFINITY;
  private timer: Timer | null = null;

  constructor(options: LogBudgetOptions) {
    this.options = options;
  }

  get isErasureCoded(): boolean {
    return this.space?.isErasureCoded === true;
  }

  get statistics(): LogStatistics {
    const logs = [...this.logs];
    return {
      ...this.counters,
      heldBytes: logs.reduce((sum, { heldBytes }) => sum + heldBytes, 0),
      writers: logs.filter(({ isWriting }) => isWriting).length,
      limitBytes: this.limitBytes,
    };
  }

  /** Must be called when a log becomes a writer, or holds data after a replay. */
  add(log: BudgetedLog): void {
    this.logs.add(log);
    this.update();
  }

  remove(log: BudgetedLog): void {
    this.logs.delete(log);
    if (this.logs.size > 0) return;
    this.timer?.cancel();
    this.timer = null;
  }

  private update(): void {
    const { memoryBytes, countNodes, clock } = this.options;
    const logs = [...this.logs];
    const nowMs = clock.nowMs();
    const writers = logs.filter(({ isWriting }) => isWriting).length;
    if (memoryBytes() > 0 && writers > 0 && nowMs >= this.nextMeasurementMs) void this.measure();
    const space = nowMs - this.measuredAtMs < MEASUREMENT_TTL_MS ? this.space : null;
    const nodes = countNodes();
    this.limitBytes = space === null ? 0 : selectLimit(memoryBytes(), space, nodes, logs);
    for (const log of logs) {
      if (space === null || !log.isWriting) log.setLimit(0);
      else log.setLimit(this.limitBytes, selectBlockLimit(space, nodes, writers, log.blockSizeBytes));
    }
    if (this.logs.size > 0) this.timer ??= clock.setTimer(POLL_MS, () => this.poll());
  }

  private poll(): void {
    this.timer = null;
    const nowMs = this.options.clock.nowMs();
    for (const log of this.logs) {
      log.poll(nowMs);
      if (log.isWriting || log.heldBytes > 0) continue;
      log.setLimit(0);
      this.logs.delete(log);
    }
    this.update();
  }

  private async measure(): Promise<void> {
    const { measure, clock, log } = this.options;
    const beganMs = clock.nowMs();
    this.nextMeasurementMs = Number.POSITIVE_INFINITY;
    try {
      this.space = await measure();
      this.measuredAtMs = beganMs;
      if (this.space.slotBytes > 0 && this.space.blockBytes > 0) for (const each of this.logs) each.spaceFreed();
    } catch (error) {
      log.debug({ error: String(error) }, 'the free space for write logs was not measured');
    }
    this.nextMeasurementMs = clock.nowMs() + MEASURE_MS;
    this.update();
  }
}
