/**
 * The time by which lifecycle rules delete. Rules name calendar days, so it must follow the wall clock, but an owner
 * whose wall clock is wrong must not empty every bucket:
 *
 * - A clock that jumps ahead cannot be told from a time without an owner. Lifecycle time follows it at a limited rate.
 * - A clock that is set back dates new versions too early. When it is corrected, they count as written at that moment.
 */

/** Lifecycle time advances at most this many times as fast as the monotonic clock. */
const CATCH_UP_RATE = 4;
/** A smaller difference between two clocks is no jump. S3 allows the same between a client and a server. */
export const MAX_SKEW_MS = 15 * 60_000;
const MAX_CORRECTIONS = 16;

/** The wall-clock times that a clock showed while it was set back. */
interface Setback {
  readonly fromMs: number;
  readonly toMs: number;
}

interface Correction extends Setback {
  readonly correctedMs: number;
}

export interface LifecycleTime {
  /** The latest time that has been accepted. It never decreases. */
  readonly reachedMs: number;
  /** Present while the wall clock is behind `reachedMs`. */
  readonly setback?: Setback;
  /** Oldest first. */
  readonly corrections: readonly Correction[];
}

export const startTime = (wallMs: number): LifecycleTime => ({ reachedMs: wallMs, corrections: [] });

/** `elapsedMs` is the monotonic time since the previous call. */
export function advanceTime(time: LifecycleTime, wallMs: number, elapsedMs: number): LifecycleTime {
  const reachedMs = Math.max(time.reachedMs, Math.min(wallMs, time.reachedMs + elapsedMs * CATCH_UP_RATE));
  const isCorrected = time.setback !== undefined && wallMs > time.setback.toMs + elapsedMs;
  const corrections = isCorrected
    ? withCorrection(time.corrections, { ...time.setback, correctedMs: Math.max(wallMs, reachedMs) })
    : time.corrections;
  if (wallMs >= reachedMs - MAX_SKEW_MS) return { reachedMs, corrections };
  const shown = { fromMs: wallMs - MAX_SKEW_MS, toMs: wallMs + MAX_SKEW_MS };
  if (time.setback === undefined || isCorrected) return { reachedMs, corrections, setback: shown };
  // A second jump back must not hide the correction that may follow it.
  if (wallMs < time.setback.toMs - 2 * MAX_SKEW_MS) {
    const closed = withCorrection(corrections, { ...time.setback, correctedMs: reachedMs });
    return { reachedMs, corrections: closed, setback: shown };
  }
  return { reachedMs, corrections, setback: span(time.setback, shown) };
}

const span = (a: Setback, b: Setback): Setback => ({
  fromMs: Math.min(a.fromMs, b.fromMs),
  toMs: Math.max(a.toMs, b.toMs),
});

/** At the limit the two oldest corrections merge, which can only delay an expiry. */
function withCorrection(corrections: readonly Correction[], added: Correction): Correction[] {
  const [first, second, ...rest] = corrections;
  if (corrections.length < MAX_CORRECTIONS) return [...corrections, added];
  return [{ ...span(first!, second!), correctedMs: Math.max(first!.correctedMs, second!.correctedMs) }, ...rest, added];
}

/** Returns the latest moment at which a record with this timestamp can have been written. */
export function writtenMs({ corrections }: LifecycleTime, stampMs: number): number {
  const possible = corrections.filter(({ fromMs, toMs }) => fromMs <= stampMs && stampMs <= toMs);
  return Math.max(stampMs, ...possible.map(({ correctedMs }) => correctedMs));
}
