/**
 * The regions of a volume in which this owner may change block objects. A successor fences only these (ADR 31).
 *
 * A region is marked in this order: append the record, confirm that no successor has read the log yet, and only then
 * change objects. It cools in the opposite order: the owner stops using it with no change in flight, and then appends
 * the record. The log therefore shows a region as hot for as long as a change in it can reach the store.
 */
import { ArchipelagoError, type Clock, pause, type Timer } from '../../base/index.ts';
import { eachRange, type OpenMap } from '../../mapper/index.ts';
import { VolumeIo } from '../device.ts';
import type { Responses } from './responses.ts';
import type { SealedOwnerships } from './sealed-ownerships.ts';

/** 256 MiB at the default block size. The log stores block ranges, so this is no part of its format. */
export const REGION_BLOCKS = 64;
export const COOLING_INTERVAL_MS = 10_000;
/** A region cools after this many whole intervals without a change. */
export const IDLE_INTERVALS = 2;
/**
 * Where a fence is cheap, the idle regions that were changed last stay hot for this many intervals, which saves their
 * next write a mark. Their number bounds the additional fences of a takeover.
 */
export const LINGER_INTERVALS = 30;
export const MAX_LINGERING_REGIONS = 64;
/** An unreadable log counts as sealed, so one failed read must not end the ownership. */
const SEAL_CHECKS = 3;
/** How long a change waits for the next owner once the log is sealed. A drain that waits for it delays that owner. */
const SEALED_WAIT_MS = 5000;

interface Region {
  /** The pending mark; null once the region is hot. */
  marking: Promise<void> | null;
  /** The number of the last interval with a change. */
  usedIn: number;
}

export interface HotSetOptions {
  readonly map: OpenMap;
  readonly responses: Responses;
  readonly sealedOwnerships: SealedOwnerships;
  /** Without a clock no region cools. */
  readonly clock: Clock | null;
  /** Returns true if a change of the block's objects may be in flight. */
  readonly isChanging: (index: number) => boolean;
}

/** Passes the same check of the ownership as a client's response. */
class Confirmation extends VolumeIo {
  readonly outcome = Promise.withResolvers<void>();

  override done(error: ArchipelagoError | null): void {
    if (error === null) this.outcome.resolve();
    else this.outcome.reject(error);
  }

  override moved(): boolean {
    this.done(ownershipEnded());
    return true;
  }
}

function ownershipEnded(): ArchipelagoError {
  return new ArchipelagoError('stale-epoch', 'the volume has a new owner', { hint: 'try again' });
}

export class HotSet {
  private readonly options: HotSetOptions;
  /** By region number. Has the regions that were changed in the last three intervals, and those that linger. */
  private readonly regions = new Map<number, Region>();
  private interval = 0;
  private timer: Timer | null = null;
  /** The block of the last change, which identifies a sequential writer. */
  private lastIndex = -1;
  private readonly ownership = new AbortController();
  private readonly sinceMs: number;

  constructor(options: HotSetOptions) {
    this.options = options;
    this.sinceMs = options.clock?.nowMs() ?? 0;
  }

  /**
   * Returns true if the block's objects may be changed now; otherwise `mark` must come first. The change must lock the
   * block before the caller yields, because only the lock keeps the region from cooling.
   */
  use(index: number): boolean {
    const number = Math.floor(index / REGION_BLOCKS);
    const region = this.regions.get(number);
    if (region === undefined || region.marking !== null) return false;
    region.usedIn = this.interval;
    if (index === this.lastIndex + 1 && (index + 1) % REGION_BLOCKS === 0) this.markAhead(index + 1);
    this.lastIndex = index;
    return true;
  }

  /** A sequential writer has reached the last block of a region, and should not have to wait at the next. */
  private markAhead(index: number): void {
    if (!this.options.responses.admitting || this.regions.has(index / REGION_BLOCKS)) return;
    this.mark(index).catch(() => {
      // The first change in that region marks it again, and gets the error.
    });
  }

  /**
   * Resolves when the block's objects may be changed. The caller must have locked the block. Marks that start together
   * share an append.
   */
  mark(index: number): Promise<void> {
    const number = Math.floor(index / REGION_BLOCKS);
    let region = this.regions.get(number);
    if (region === undefined) {
      region = this.add(number);
      region.marking = this.markRegion(number, region);
    }
    region.usedIn = this.interval;
    return region.marking ?? Promise.resolve();
  }

  private add(number: number): Region {
    const region = { marking: null, usedIn: this.interval };
    this.regions.set(number, region);
    this.scheduleCooling();
    return region;
  }

  private async markRegion(number: number, region: Region): Promise<void> {
    const { responses } = this.options;
    responses.inFlight++;
    try {
      await this.append(number);
      await this.confirmOwnership();
      region.marking = null;
    } catch (error) {
      this.regions.delete(number);
      throw error;
    } finally {
      responses.ended();
    }
  }

  private append(number: number): Promise<void> {
    const { map, responses } = this.options;
    if (responses.revoked) return Promise.reject(ownershipEnded());
    return map.recordEvenWhenFull({ kind: 'hot', first: number * REGION_BLOCKS, end: (number + 1) * REGION_BLOCKS });
  }

  /**
   * Resolves if every successor will read the records that were appended before the call. The seal proves that even if
   * this host's clock has stopped. The check of a response comes first, because it waits while the outcome is open.
   */
  private async confirmOwnership(): Promise<void> {
    const { responses, map, clock, sealedOwnerships } = this.options;
    const confirmation = new Confirmation();
    responses.inFlight++;
    responses.respond(confirmation, null);
    await confirmation.outcome.promise;
    for (let check = 0; check < SEAL_CHECKS; check++)
      if (await map.store.isUnsealed()) return sealedOwnerships.foundUnsealed();
    if (responses.revoked) throw ownershipEnded();
    // Only a takeover yields an unsealed log. The change is resent if the ownership ends in time.
    const sealed = new ArchipelagoError('io-error', `the log of volume ${map.store.volume} is sealed or unreadable`, {
      hint: 'if this persists, the seal is damaged or the store is failing; see the troubleshooting guide',
    });
    // The journal stays usable, so that other I/O in flight does not fail.
    responses.isSealed ||= sealedOwnerships.foundSealed((clock?.nowMs() ?? 0) - this.sinceMs);
    if (!responses.isSealed) throw sealed;
    responses.onFailed?.();
    if (clock !== null) await pause(clock, SEALED_WAIT_MS, this.ownership.signal);
    throw map.failed ?? sealed;
  }

  /** Must be called when admission resumes. */
  scheduleCooling(): void {
    const { map, clock, responses } = this.options;
    if (this.timer !== null || clock === null || responses.revoked) return;
    if (this.regions.size > 0 || map.regions.hot.length > 0)
      this.timer = clock.setTimer(COOLING_INTERVAL_MS, () => this.cool());
  }

  /** Called when the ownership has ended. */
  end(): void {
    this.ownership.abort();
    this.timer?.cancel();
    this.timer = null;
  }

  private cool(): void {
    const { map, responses } = this.options;
    this.timer = null;
    // A drained owner may be handing its log over, and must not append to it.
    if (!responses.admitting || map.failed) return;
    for (const number of this.findExpired()) if (!this.hasChanges(number)) this.regions.delete(number);
    this.interval++;
    this.recordCold();
    if (this.regions.size > 0) this.scheduleCooling();
  }

  private findExpired(): number[] {
    const lingering = this.options.map.store.hasCheapFence ? MAX_LINGERING_REGIONS : 0;
    return [...this.regions]
      .filter(([, { marking, usedIn }]) => marking === null && this.interval - usedIn >= IDLE_INTERVALS)
      .sort(([, a], [, b]) => b.usedIn - a.usedIn)
      .filter(([, { usedIn }], place) => place >= lingering || this.interval - usedIn >= LINGER_INTERVALS)
      .map(([number]) => number);
  }

  private hasChanges(number: number): boolean {
    for (let place = 0; place < REGION_BLOCKS; place++)
      if (this.options.isChanging(number * REGION_BLOCKS + place)) return true;
    return false;
  }

  /**
   * Records as cold all that is hot in the log, but not in use. That includes what an earlier, failed append has left.
   */
  private recordCold(): void {
    const { map } = this.options;
    const used = Float64Array.from(this.regions.keys(), (number) => number * REGION_BLOCKS).sort();
    let place = 0;
    for (const [start, end] of eachRange(map.regions.hot)) {
      for (let first = start; first < end; ) {
        while (place < used.length && (used[place] as number) + REGION_BLOCKS <= first) place++;
        const next = Math.min(used[place] ?? end, end);
        if (first < next) map.record({ kind: 'cold', first, end: next }, null);
        first = next + REGION_BLOCKS;
      }
    }
  }
}
