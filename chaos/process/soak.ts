/**
 * What a soak is: a long loop of faults over real daemons, in a file of its own in `soaks`, which exports it as `soak`.
 */
import type { AtEnd } from './ending.ts';

export interface Soak {
  readonly name: string;
  /** One line. */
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
  /** Decides the faults and what the clients ask; not when which step happens. */
  readonly seed: number;
  /** Tells people how it goes. */
  readonly note: (line: string) => void;
  /** Takes the steps of the clean-up. */
  readonly atEnd: AtEnd;
  /** Ends it early, with what was found until then. */
  readonly signal: AbortSignal;
}

/**
 * Counts, for the last line of the output. A soak that found nothing wrong has no violations; anything else that goes
 * wrong it throws.
 */
export type SoakResult = Readonly<Record<string, number>> & { readonly violations: number };

/** How many of something a soak of this length does, at least one. */
export function countFor(minutes: number, perMinute: number): number {
  return Math.max(1, Math.round(minutes * perMinute));
}
