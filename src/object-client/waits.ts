/** Reports the periods in which requests are in flight, but none makes progress. */
import type { Clock, Timer } from '../base/index.ts';

const TICK_MS = 1_000;

export interface Wait {
  readonly origin: string;
  readonly seconds: number;
  /** The last failure, if a request is being retried. */
  readonly cause: string | null;
}

export class WaitMonitor {
  private readonly clock: Clock;
  private readonly onWait: (wait: Wait) => void;
  private inFlight = 0;
  private seconds = 0;
  private cause: string | null = null;
  private timer: Timer | undefined;

  /** `onWait` is called once for each second of a wait. */
  constructor(clock: Clock, onWait: (wait: Wait) => void) {
    this.clock = clock;
    this.onWait = onWait;
  }

  async watch<Result>(server: URL, request: Promise<Result>): Promise<Result> {
    if (this.inFlight++ === 0) this.schedule(server.origin);
    try {
      return await request;
    } finally {
      this.recordProgress();
      if (--this.inFlight === 0) this.timer?.cancel();
    }
  }

  readonly recordProgress = (): void => {
    this.seconds = 0;
    this.cause = null;
  };

  recordFailure(cause: string): void {
    this.cause = cause;
  }

  private schedule(origin: string): void {
    this.timer = this.clock.setTimer(TICK_MS, () => {
      this.schedule(origin);
      this.onWait({ origin, seconds: ++this.seconds, cause: this.cause });
    });
  }
}
