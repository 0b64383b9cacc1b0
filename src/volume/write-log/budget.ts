/**
 * Divides a node's memory for write logs, and its part of the store's free space, among its volumes. A *writer* is a
 * volume with recent small writes. All writers of a storage class have the same *limit* for their overlay, and other
 * volumes have 0.
 *
 * Invariant: the limits, plus what logs still hold beyond theirs, never exceed the node's total. Without a recent
 * measurement of its space, the limit of a class is 0.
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
/** With storage classes, the part of the memory that one may take. A stalled class cannot give it back. */
const CLASS_PART = 3 / 4;
/** The part of a pool's free space that the logs of all nodes may take. */
const SPACE_PART = 1 / 2;
/** The slots of a log have up to this many times its limit: three in needed frames, and the rest in old ones. */
const SLOT_BYTES_FACTOR = 8;
const SLOTS_PER_LOG = 48;
const POLL_MS = 1000;
const MEASURE_MS = 5000;
const MEASUREMENT_TTL_MS = 60_000;
const NEVER = Number.NEGATIVE_INFINITY;

export interface BudgetedLog {
  readonly blockSizeBytes: number;
  /** The storage class in which the volume writes now. */
  readonly className: string;
  readonly isWriting: boolean;
  /** True while a write-home fails or is stalled. With storage classes, the log then loses its limit. */
  readonly isBlocked: boolean;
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
  readonly measure: (className: string) => Promise<LogSpace>;
  /** Returns true if the store has storage classes. */
  readonly hasClasses?: () => boolean;
  readonly clock: Clock;
  readonly log: Log;
}

export interface LogStatistics extends Readonly<LogCounters> {
  /** The logged data that is not home yet. */
  readonly heldBytes: number;
  readonly writers: number;
  /** The highest limit of a writer. With 0, all writes go in place. */
  readonly limitBytes: number;
}

type Holding = Pick<BudgetedLog, 'isWriting' | 'heldBytes'>;

interface ClassHoldings {
  readonly space: LogSpace | null;
  readonly logs: readonly Holding[];
}

/** The last successful measurement of a class, and when the next attempt is due. */
interface Measurement {
  space: LogSpace | null;
  beganMs: number;
  nextMs: number;
}

const countWriters = (logs: readonly Holding[]) => logs.filter(({ isWriting }) => isWriting).length;

/** Returns the limit of each writer. */
export function selectLimit(memoryBytes: number, space: LogSpace, nodes: number, logs: readonly Holding[]): number {
  const writers = countWriters(logs);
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

/**
 * Returns the limit of the writers of each class. All classes share the memory and the slots, and each has its own
 * space for blocks. A class that cannot log takes no share, but what its logs still hold counts.
 */
function selectClassLimits(memoryBytes: number, classPart: number, nodes: number, classes: readonly ClassHoldings[]) {
  const own = classes.map(({ space, logs }) => (space ? selectLimit(memoryBytes * classPart, space, nodes, logs) : 0));
  const all = classes.flatMap(({ logs }, index) =>
    logs.map(({ isWriting, heldBytes }) => ({ isWriting: isWriting && own[index]! > 0, heldBytes })),
  );
  return classes.map(({ space }, index) => {
    const shared = space && { ...space, blockBytes: Number.POSITIVE_INFINITY };
    return shared ? Math.min(own[index]!, selectLimit(memoryBytes, shared, nodes, all)) : 0;
  });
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
  /** By class. */
  private readonly measurements = new Map<string, Measurement>();
  private timer: Timer | null = null;

  constructor(options: LogBudgetOptions) {
    this.options = options;
  }

  isErasureCoded(className: string): boolean {
    return this.measurements.get(className)?.space?.isErasureCoded === true;
  }

  get statistics(): LogStatistics {
    const logs = [...this.logs];
    return {
      ...this.counters,
      heldBytes: logs.reduce((sum, { heldBytes }) => sum + heldBytes, 0),
      writers: countWriters(logs),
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
    const { countNodes, hasClasses, clock } = this.options;
    const [memoryBytes, nodes, nowMs] = [this.options.memoryBytes(), countNodes(), clock.nowMs()];
    const isShared = hasClasses?.() === true;
    const classes = Array.from(
      Map.groupBy(this.logs, ({ className }) => className),
      ([className, logs]) => ({
        space: this.spaceOf(className, nowMs, memoryBytes > 0 && countWriters(logs) > 0),
        logs: logs.map((log) => ({
          log,
          isWriting: log.isWriting && !(isShared && log.isBlocked),
          heldBytes: log.heldBytes,
        })),
      }),
    );
    const limits = selectClassLimits(memoryBytes, isShared ? CLASS_PART : 1, nodes, classes);
    this.limitBytes = Math.max(0, ...limits);
    for (const [index, { space, logs }] of classes.entries()) {
      const writers = countWriters(logs);
      for (const { log, isWriting } of logs) {
        if (space === null || !isWriting) log.setLimit(0);
        else log.setLimit(limits[index]!, selectBlockLimit(space, nodes, writers, log.blockSizeBytes));
      }
    }
    if (this.logs.size > 0) this.timer ??= clock.setTimer(POLL_MS, () => this.poll());
  }

  /** Returns null without a recent measurement. With `renews`, it starts the next one when that is due. */
  private spaceOf(className: string, nowMs: number, renews: boolean): LogSpace | null {
    const last = this.measurements.get(className) ?? { space: null, beganMs: NEVER, nextMs: NEVER };
    this.measurements.set(className, last);
    if (renews && nowMs >= last.nextMs) void this.measure(className, last);
    return nowMs - last.beganMs < MEASUREMENT_TTL_MS ? last.space : null;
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

  private async measure(className: string, last: Measurement): Promise<void> {
    const { measure, clock, log } = this.options;
    const beganMs = clock.nowMs();
    last.nextMs = Number.POSITIVE_INFINITY;
    try {
      last.space = await measure(className);
      last.beganMs = beganMs;
      if (last.space.slotBytes > 0 && last.space.blockBytes > 0)
        for (const each of this.logs) if (each.className === className) each.spaceFreed();
    } catch (error) {
      log.debug({ class: className, error: String(error) }, 'the free space for write logs was not measured');
    }
    last.nextMs = clock.nowMs() + MEASURE_MS;
    this.update();
  }
}
