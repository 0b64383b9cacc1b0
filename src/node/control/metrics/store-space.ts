/** Caches the store's location and free space, so that an unresponsive store does not block status requests. */
import { type Clock, withTimeout } from '../../../base/index.ts';
import type { StoreStatus } from '../../../blocker/index.ts';

const ANSWER_MS = 500;

export class StoreRoom {
  /** Null until the store has been opened. */
  private latest: StoreStatus | null = null;
  private asking: Promise<void> | null = null;
  private readonly clock: Clock;
  private readonly ask: () => Promise<StoreStatus>;

  constructor(clock: Clock, ask: () => Promise<StoreStatus>) {
    this.clock = clock;
    this.ask = ask;
  }

  opened(status: StoreStatus): void {
    this.latest = status;
  }

  async status(): Promise<StoreStatus | null> {
    this.asking ??= this.ask()
      .then((status) => this.opened(status))
      .finally(() => {
        this.asking = null;
      });
    try {
      await withTimeout(this.asking, ANSWER_MS, this.clock);
    } catch {
      // The cached status is returned. The node status record's writer detects an unresponsive store.
    }
    return this.latest;
  }
}
