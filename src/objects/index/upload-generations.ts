/**
 * The open upload generations, as the owner of the object index tracks them. Gateways write blocks in them on their
 * own, and periodically report those that they still need. GC examines closed generations, so a generation is closed
 * only when none of its blocks can be committed any more.
 */

import { ArchipelagoError, type Clock, type Generation } from '../../base/index.ts';
import { commandBatches } from '../../registry/index.ts';

/** The number of generations that one registry command opens. */
const OPENED_AT_ONCE = 16;
/** A gateway that has not reported for this long is considered dead. */
export const KEPT_OPEN_MS = 60_000;
/** A running gateway reports its generations to a new owner within this time. */
const REPORTED_MS = 12_000;

export interface UploadGenerationsOptions {
  readonly clock: Clock;
  /** Opens `count` new generations in the registry. */
  readonly open: (count: number) => Promise<readonly Generation[]>;
  /** Closes generations in the registry. */
  readonly close: (generations: readonly Generation[]) => Promise<unknown>;
  /** Resolves when all changes from before the call are in the log. */
  readonly settled: () => Promise<unknown>;
}

export class UploadGenerations {
  private readonly options: UploadGenerationsOptions;
  /** When each generation was last reported as needed. */
  private readonly neededAtMs = new Map<Generation, number>();
  private spare: Generation[] = [];
  /** The generations of previous owners that no gateway has reported yet. */
  private readonly inherited: Set<Generation>;
  /** The generations of disk maps. Volumes can be cloned from a map while its generation is open. */
  private readonly maps = new Set<Generation>();
  /** The generations that accept no more commits and must still be closed in the registry. */
  private readonly ended: Set<Generation>;

  /**
   * `inherited` are the generations of previous owners that gateways may still need. `ended` are those no longer in
   * use.
   */
  constructor(options: UploadGenerationsOptions, inherited: readonly Generation[], ended: readonly Generation[]) {
    this.options = options;
    this.ended = new Set(ended);
    this.inherited = new Set(inherited);
    for (const generation of inherited) this.neededAtMs.set(generation, options.clock.nowMs());
  }

  /** Whether blocks of the generation may be committed. Must be called in the step that commits. */
  isOpen(generation: Generation): boolean {
    return this.neededAtMs.has(generation);
  }

  /** Returns a generation for the caller's exclusive use. */
  async take(): Promise<Generation> {
    for (;;) {
      const generation = this.spare.shift();
      if (generation !== undefined) {
        this.neededAtMs.set(generation, this.options.clock.nowMs());
        return generation;
      }
      this.spare.push(...(await this.options.open(OPENED_AT_ONCE)));
    }
  }

  /** Like `take`, for a disk map. No gateway reports that generation, so it stays open for a minute. */
  async takeForMap(): Promise<Generation> {
    const generation = await this.take();
    this.maps.add(generation);
    return generation;
  }

  /** Renews `generations` and ends `released`. A closed generation stays closed. */
  keep(generations: readonly Generation[], released: readonly Generation[]): void {
    for (const generation of generations) {
      this.inherited.delete(generation);
      if (this.neededAtMs.has(generation)) this.neededAtMs.set(generation, this.options.clock.nowMs());
    }
    for (const generation of released) this.end(generation);
  }

  private end(generation: Generation): void {
    this.inherited.delete(generation);
    this.maps.delete(generation);
    if (this.neededAtMs.delete(generation)) this.ended.add(generation);
  }

  /**
   * For a full store and for `gc run --now`, which cannot wait a minute: ends the generations of previous owners that
   * no gateway has reported in time. If all gateways `haveReported` to this owner, there is nothing to wait for.
   */
  endUnreported(haveReported = false): void {
    const nowMs = this.options.clock.nowMs();
    for (const generation of this.inherited)
      if (haveReported || nowMs - (this.neededAtMs.get(generation) ?? nowMs) >= REPORTED_MS) this.end(generation);
  }

  /** Also closes the generations of disk maps, so that no volume can be cloned from an earlier map. */
  async closeMaps(): Promise<void> {
    if (this.inherited.size > 0)
      throw new ArchipelagoError('unavailable', 'the object index has a new owner', { hint: 'try again in 15 s' });
    for (const generation of this.maps) this.end(generation);
    await this.closeUnneeded();
  }

  /** Returns the open generations that no gateway holds. */
  idle(): Generation[] {
    return [...this.spare, ...this.maps];
  }

  /** Closes the generations that were released, or not reported in time. */
  async closeUnneeded(): Promise<void> {
    const { clock, settled, close } = this.options;
    for (const [generation, atMs] of this.neededAtMs) if (clock.nowMs() - atMs >= KEPT_OPEN_MS) this.end(generation);
    if (this.ended.size === 0) return;
    const closed = [...this.ended];
    await settled();
    for (const batch of commandBatches(closed)) {
      await close(batch);
      for (const generation of batch) this.ended.delete(generation);
    }
  }
}
