/** The only source of time. Production code gets the system clock, and the simulator passes a virtual one. */

export const DAY_MS = 86_400_000;

export interface Timer {
  /** Stops the timer, so that its callback does not run. Idempotent. */
  cancel(): void;
}

export interface Clock {
  /** Milliseconds on a monotonic clock that all processes of one host share (CLOCK_MONOTONIC); not wall time. */
  nowMs(): number;
  /** Milliseconds since 1970, for display only; never for decisions. */
  wallMs(): number;
  /**
   * Runs `callback` once, after at least `delayMs`. It may run late, so a time-based decision must read `nowMs` again.
   */
  setTimer(delayMs: number, callback: () => void): Timer;
}
