/**
 * The generations by which files are being stored, as the owner of the table has them. Gateways write blocks under them
 * on their own, and say from time to time which ones they still need. Collection looks at one that is closed, so it is
 * closed only when nobody can have anything of it committed any more.
 */
import { ArchipelagoError, type Clock, type Generation } from '../base/index.ts';

/** Asked for at a time. */
const OPENED_AT_ONCE = 16;
/** A gateway that is silent for so long is taken for dead. */
export const KEPT_OPEN_MS = 60_000;
/** A gateway that runs has reported its generations to a new owner by then. */
const REPORTED_MS = 12_000;

export interface UploadGenerationsOptions {
  readonly clock: Clock;
  /** Has the registry open so many new ones. */
  readonly open: (count: number) => Promise<readonly Generation[]>;
  /** Has the registry close them. */
  readonly close: (generations: readonly Generation[]) => Promise<unknown>;
  /** Resolves when all that was decided before the call is in the log. */
  readonly settled: () => Promise<unknown>;
}

export class UploadGenerations {
  private readonly options: UploadGenerationsOptions;
  /** When somebody has last said that he needs it. */
  private readonly neededAtMs = new Map<Generation, number>();
  private spare: Generation[] = [];
  /** Of the owners before, and nobody has said yet that he needs them. */
  private readonly given: Set<Generation>;
  /** Of maps, by which volumes may be made for as long as they are open. */
  private readonly maps = new Set<Generation>();
  /** Nothing of them is committed any more, and the registry is to know. */
  private readonly over: Set<Generation>;

  /** `given` are those of the owners before, which gateways may still need; by `over` nothing is named any more. */
  constructor(options: UploadGenerationsOptions, given: readonly Generation[], over: readonly Generation[]) {
    this.options = options;
    this.over = new Set(over);
    this.given = new Set(given);
    for (const generation of given) this.neededAtMs.set(generation, options.clock.nowMs());
  }

  /** Whether what is named by it may be committed. To be asked in the step that does it. */
  isOpen(generation: Generation): boolean {
    return this.neededAtMs.has(generation);
  }

  /** One that nobody else names by. */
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

  /** As `take`, for the map of a disk. Nobody says that he needs it, so it is open for a minute. */
  async takeForMap(): Promise<Generation> {
    const generation = await this.take();
    this.maps.add(generation);
    return generation;
  }

  /** Those that are closed already stay so. By `released` nobody names anything any more. */
  keep(generations: readonly Generation[], released: readonly Generation[]): void {
    for (const generation of generations) {
      this.given.delete(generation);
      if (this.neededAtMs.has(generation)) this.neededAtMs.set(generation, this.options.clock.nowMs());
    }
    for (const generation of released) this.end(generation);
  }

  private end(generation: Generation): void {
    this.given.delete(generation);
    this.maps.delete(generation);
    if (this.neededAtMs.delete(generation)) this.over.add(generation);
  }

  /**
   * For a full store, which cannot wait a minute: ends the generations of previous owners that no gateway has reported
   * in time.
   */
  endUnreported(): void {
    const nowMs = this.options.clock.nowMs();
    for (const generation of this.given)
      if (nowMs - (this.neededAtMs.get(generation) ?? nowMs) >= REPORTED_MS) this.end(generation);
  }

  /** Closes those of maps as well, so that no volume can be made by one that was written before. */
  async closeMaps(): Promise<void> {
    if (this.given.size > 0)
      throw new ArchipelagoError('unavailable', 'the files have a new owner', { hint: 'try again in a minute' });
    for (const generation of this.maps) this.end(generation);
    await this.closeUnneeded();
  }

  /** Those that no gateway has. */
  idle(): Generation[] {
    return [...this.spare, ...this.maps];
  }

  /** Closes those that nobody needs. */
  async closeUnneeded(): Promise<void> {
    const { clock, settled, close } = this.options;
    for (const [generation, atMs] of this.neededAtMs) if (clock.nowMs() - atMs >= KEPT_OPEN_MS) this.end(generation);
    if (this.over.size === 0) return;
    const closed = [...this.over];
    await settled();
    await close(closed);
    for (const generation of closed) this.over.delete(generation);
  }
}
