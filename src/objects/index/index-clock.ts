/**
 * The time by which tombstones and receipts age: how long the object index has had an owner. Wall clocks jump, and the
 * monotonic clocks of two hosts cannot be compared, so each owner records in the index how long it has run. Time that
 * was not recorded does not count: an age is never overestimated.
 */
import type { Clock } from '../../base/index.ts';
import type { Table } from '../../mapper/index.ts';
import { tenuresEntry, tenuresOf } from '../codec.ts';
import { TENURES } from '../core/keys.ts';
import type { IndexTime, Tenure } from '../core/records.ts';

const BEFORE_ALL: IndexTime = { epoch: 0, atMs: 0 };

export function isAfter(time: IndexTime, other: IndexTime): boolean {
  return time.epoch === other.epoch ? time.atMs > other.atMs : time.epoch > other.epoch;
}

export class IndexClock {
  readonly beganMs: number;
  private readonly table: Table;
  private readonly clock: Clock;
  private readonly epoch: number;
  /** The tenures of previous owners, newest first; null until they have been read. */
  private previous: readonly Tenure[] | null = null;

  constructor({ table, clock, epoch }: { table: Table; clock: Clock; epoch: number }) {
    this.table = table;
    this.clock = clock;
    this.epoch = epoch;
    this.beganMs = clock.nowMs();
  }

  now(): IndexTime {
    return { epoch: this.epoch, atMs: this.clock.nowMs() };
  }

  /** Returns the time that was `ageMs` in the past when this owner's clock showed `atMs`. */
  async before(ageMs: number, atMs: number): Promise<IndexTime> {
    let leftMs = ageMs;
    for (const { epoch, beganMs, endMs } of await this.tenures(atMs)) {
      if (leftMs <= endMs - beganMs) return { epoch, atMs: endMs - leftMs };
      leftMs -= endMs - beganMs;
    }
    return BEFORE_ALL;
  }

  /**
   * Stores that this owner has run until `atMs`, and drops the tenures that `before` does not need for ages up to
   * `longestAgeMs`.
   */
  async record(atMs: number, longestAgeMs: number): Promise<void> {
    const oldest = await this.before(longestAgeMs, atMs);
    const kept = (await this.tenures(atMs)).filter(({ epoch }) => epoch >= oldest.epoch);
    await this.table.change([], () => ({ result: null, put: [tenuresEntry(TENURES, kept)], remove: [] }));
  }

  private async tenures(endMs: number): Promise<Tenure[]> {
    this.previous ??= tenuresOf(await this.table.get(TENURES)).filter(({ epoch }) => epoch < this.epoch);
    return [{ epoch: this.epoch, beganMs: this.beganMs, endMs }, ...this.previous];
  }
}
