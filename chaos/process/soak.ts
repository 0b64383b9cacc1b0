/**
 * A soak is a long loop of faults against real daemons. Each has its own file in `soaks`, which exports it as `soak`.
 */
import type { AtEnd } from './ending.ts';

export interface Soak {
  readonly name: string;
  /** A one-line description. */
  readonly summary: string;
  /** Its default length. */
  readonly minutes: number;
  run(options: SoakOptions): Promise<SoakResult>;
}

export interface SoakOptions {
  /**
   * The nominal length. A soak converts it to counts with `countFor`, so a slow machine takes longer and tests no less.
   */
  readonly minutes: number;
  /** Determines the faults and the clients' requests, but not their timing. */
  readonly seed: number;
  /** Prints a progress line. */
  readonly note: (line: string) => void;
  /** Registers a cleanup step. */
  readonly atEnd: AtEnd;
  /** Options of `up`, for a soak that can use another store. */
  readonly upArguments?: readonly string[];
  /** Ends the soak early, with the results so far. */
  readonly signal: AbortSignal;
}

/** The counts for the last line of the output. A clean soak has zero violations. Any other failure is thrown. */
export type SoakResult = Readonly<Record<string, number>> & { readonly violations: number };

/** Scales a count to the length of the soak. The result is at least one. */
export function countFor(minutes: number, perMinute: number): number {
  return Math.max(1, Math.round(minutes * perMinute));
}
