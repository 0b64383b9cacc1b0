/**
 * The reference model of a disk. For each sector it keeps the writes that a read may still return. A write is excluded
 * once another one, which started after it had completed, has certainly taken effect; after a power failure, once such
 * a write is certainly durable. A write that failed, or whose process died, may or may not have taken effect.
 */
import { lostAtDeath } from '../../checkers/acknowledged-survives-death.ts';
import { lostWithPower } from '../../checkers/flushed-survives-power-loss.ts';
import { SECTOR_BYTES, sectorId } from '../../checkers/never-torn-nor-foreign.ts';
import { staleRead } from '../../checkers/reads-are-current.ts';

const NEVER = Number.POSITIVE_INFINITY;

interface Candidate {
  /** Zero: the sector reads as zeros. */
  readonly id: number;
  readonly start: number;
  end: number;
  /** The time by which the write has certainly taken effect. */
  visibleBy: number;
  durable: boolean;
  /** The time by which the write was certainly overwritten, or certainly never took effect. */
  hiddenBy: number;
  /** True if the page cache may have dropped part of the write before its acknowledgement. */
  isForgotten?: true;
}

/** An in-flight write or zeroing. */
export interface PendingChange {
  readonly first: number;
  readonly candidates: Candidate[];
}

/** An in-flight read. Its possible results are kept until it ends. */
export interface PendingRead {
  readonly start: number;
}

export class ReferenceDisk {
  acknowledged = 0;
  private time = 0;
  /**
   * The time of an unreported page cache loss. Until it is reported, a read returns the disk's content: zeros or older
   * data.
   */
  private forgottenAt = NEVER;
  /**
   * The time of the last reported loss. Writes started before it stay readable until they are evicted, but no later
   * flush covers them.
   */
  private givenUpAt = 0;
  /** The start of the last successful flush or snapshot. It has copied what was left of earlier losses. */
  private repairedAt = 0;
  private evictions = 0;
  private readonly sectors = new Map<number, Candidate[]>();
  /** Writes that are acknowledged but not flushed. */
  private unflushed: Candidate[] = [];
  private readonly pending = new Set<PendingChange>();
  private readonly reading = new Set<PendingRead>();

  now(): number {
    return ++this.time;
  }

  beginChange(first: number, count: number, id: number): PendingChange {
    const start = this.now();
    const candidates: Candidate[] = [];
    for (let sector = first; sector < first + count; sector++) {
      const candidate = { id, start, end: NEVER, visibleBy: NEVER, durable: false, hiddenBy: NEVER };
      candidates.push(candidate);
      this.list(sector).push(candidate);
    }
    const change = { first, candidates };
    this.pending.add(change);
    return change;
  }

  endChange(change: PendingChange, succeeded: boolean, durable: boolean): void {
    const now = this.now();
    this.pending.delete(change);
    if (succeeded) this.acknowledged++;
    change.candidates.forEach((candidate, place) => {
      candidate.end = now;
      if (succeeded && !candidate.isForgotten) candidate.visibleBy = Math.min(candidate.visibleBy, now);
      if (succeeded && !durable) this.unflushed.push(candidate);
      if (succeeded && durable) {
        candidate.durable = true;
        this.prune(change.first + place);
      }
    });
  }

  /** Starts a read. The caller must end it, even if it fails or never completes. */
  beginRead(): PendingRead {
    const read = { start: this.now() };
    this.reading.add(read);
    return read;
  }

  endRead(read: PendingRead): void {
    this.reading.delete(read);
  }

  /** Checks the result of an open read that started at `start`. */
  checkRead(first: number, words: Uint32Array, start: number): void {
    if (this.forgottenAt !== NEVER) return;
    const now = this.now();
    for (let place = 0; place * (SECTOR_BYTES / 4) < words.length; place++) {
      const sector = first + place;
      const id = sectorId(words, place, sector);
      const list = this.list(sector);
      const seen = this.visible(list, start).find((candidate) => candidate.id === id);
      if (seen === undefined) throw staleRead(sector, id, `${this.describe(sector)} at ${start}`);
      seen.visibleBy = Math.min(seen.visibleBy, now);
      // A write that ended before the read has taken effect by now or never will, even if a crash or failover left its
      // outcome unknown.
      for (const other of list)
        if (other.id !== id && other.end < start) other.hiddenBy = Math.min(other.hiddenBy, now);
    }
  }

  endFlush(start: number): void {
    this.repairedAt = Math.max(this.repairedAt, start);
    if (start > this.forgottenAt) this.forgottenAt = NEVER;
    const now = this.now();
    const rest: Candidate[] = [];
    for (const candidate of this.unflushed) {
      if (candidate.end < start) {
        candidate.durable = true;
        // The flush guarantees this write, despite earlier page cache losses.
        candidate.visibleBy = Math.min(candidate.visibleBy, now);
      } else rest.push(candidate);
    }
    this.unflushed = rest;
    for (const sector of this.sectors.keys()) this.prune(sector);
  }

  /**
   * Records that the page cache has dropped data whose write-back failed. Any unflushed write may be lost, and the next
   * flush must report that.
   */
  forgetPages(): void {
    this.evictions++;
    this.doubtUnflushed();
  }

  private doubtUnflushed(): void {
    this.forgottenAt = this.now();
    for (const list of this.sectors.values()) {
      if (list.every(({ durable }) => durable)) continue;
      for (const candidate of list) {
        candidate.hiddenBy = NEVER;
        if (candidate.durable) continue;
        candidate.visibleBy = NEVER;
        if (candidate.end === NEVER) candidate.isForgotten = true;
      }
    }
  }

  /** Records a permanent flush failure. Earlier unflushed writes have no guarantee. */
  giveUp(): void {
    this.givenUpAt = this.now();
    this.unflushed = [];
    this.doubtUnflushed();
  }

  /** Records that the volume has reloaded its log, without the dropped data. */
  reopened(): void {
    this.forgottenAt = NEVER;
  }

  /** Records a crash: no in-flight operation can take effect later. */
  processDied(): void {
    this.reading.clear();
    for (const change of [...this.pending]) this.endChange(change, false, false);
  }

  /** Checks the content of idle sectors after a crash or power failure, and makes it their current value. */
  settle(first: number, words: Uint32Array, powerFailed: boolean): void {
    if (powerFailed) this.forgottenAt = NEVER;
    if (this.forgottenAt !== NEVER) return;
    const now = this.now();
    for (let place = 0; place * (SECTOR_BYTES / 4) < words.length; place++) {
      const sector = first + place;
      const id = sectorId(words, place, sector);
      const list = this.list(sector);
      const possible = powerFailed ? this.surviving(list) : this.visible(list, now);
      const seen = possible.find((candidate) => candidate.id === id);
      if (seen === undefined)
        throw powerFailed
          ? lostWithPower(sector, id, this.describe(sector))
          : lostAtDeath(sector, id, this.describe(sector));
      if (powerFailed) {
        this.sectors.set(sector, [{ id, start: -1, end: now, visibleBy: now, durable: true, hiddenBy: NEVER }]);
        continue;
      }
      // Of two writes with the same content, either may be the one that survived.
      for (const other of list) other.hiddenBy = other.id === id && possible.includes(other) ? NEVER : now;
      if (seen.visibleBy === NEVER && seen.start > this.givenUpAt) this.unflushed.push(seen);
      seen.visibleBy = Math.min(seen.visibleBy, now);
    }
    if (powerFailed) this.unflushed = [];
  }

  /**
   * Marks a snapshot point. No I/O may be in flight. Once the snapshot is durable, the returned function gives the
   * possible values of each sector: until then, the page cache can evict a write whose loss was already reported.
   */
  beginSnapshot(sectors: Iterable<number>): () => Map<number, number[]> {
    const now = this.now();
    const { evictions } = this;
    const [possible, afterEviction] = [new Map<number, number[]>(), new Map<number, number[]>()];
    const idsOf = (list: readonly Candidate[]) => this.visible(list, now).map(({ id }) => id);
    for (const sector of sectors) {
      const list = this.list(sector);
      possible.set(sector, idsOf(list));
      if (!this.visible(list, now).some((candidate) => this.isGivenUp(candidate))) continue;
      const evicted = list.map((candidate) => ({
        ...candidate,
        hiddenBy: candidate.start < this.givenUpAt ? NEVER : candidate.hiddenBy,
        visibleBy: this.isGivenUp(candidate) ? NEVER : candidate.visibleBy,
      }));
      afterEviction.set(sector, idsOf(evicted));
    }
    return () => {
      this.repairedAt = Math.max(this.repairedAt, now);
      return this.evictions === evictions ? possible : new Map([...possible, ...afterEviction]);
    };
  }

  /** Returns the model of a disk that durably holds `values`. */
  static of(values: ReadonlyMap<number, number>): ReferenceDisk {
    const reference = new ReferenceDisk();
    const time = reference.now();
    for (const [sector, id] of values) {
      if (id !== 0)
        reference.sectors.set(sector, [{ id, start: -1, end: time, visibleBy: time, durable: true, hiddenBy: NEVER }]);
    }
    return reference;
  }

  private isGivenUp({ start, durable }: Candidate): boolean {
    return !durable && start < this.givenUpAt && this.repairedAt < this.givenUpAt;
  }

  private visible(list: readonly Candidate[], start: number): Candidate[] {
    return list.filter(
      (candidate) =>
        candidate.hiddenBy >= start && !list.some((other) => other.visibleBy < start && other.start > candidate.end),
    );
  }

  private surviving(list: readonly Candidate[]): Candidate[] {
    return list.filter((candidate) => !list.some((other) => other.durable && other.start > candidate.end));
  }

  private list(sector: number): Candidate[] {
    let list = this.sectors.get(sector);
    if (list === undefined) {
      list = [{ id: 0, start: -1, end: 0, visibleBy: 0, durable: true, hiddenBy: NEVER }];
      this.sectors.set(sector, list);
    }
    return list;
  }

  /** Drops the writes that neither an in-flight read nor a power failure can expose any more. */
  private prune(sector: number): void {
    const list = this.sectors.get(sector);
    if (list === undefined || list.length < 4) return;
    let oldest = this.time;
    for (const change of this.pending) oldest = Math.min(oldest, change.candidates[0]?.start ?? oldest);
    for (const { start } of this.reading) oldest = Math.min(oldest, start);
    const gone = (candidate: Candidate) =>
      list.some((other) => other.durable && other.visibleBy < oldest && other.start > candidate.end);
    this.sectors.set(
      sector,
      list.filter((candidate) => !gone(candidate)),
    );
  }

  private describe(sector: number): string {
    const text = this.list(sector).map(
      ({ id, start, end, visibleBy, durable, hiddenBy }) =>
        `${id}[${start}-${end} seen ` +
        `${visibleBy}${durable ? ' durable' : ''}${hiddenBy === NEVER ? '' : ` hidden ${hiddenBy}`}]`,
    );
    return `of ${text.join(', ')}`;
  }
}
