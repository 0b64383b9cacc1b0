/** Caches the store's location and free space, so that an unresponsive store does not block status requests. */
import { type Clock, withTimeout } from '../../base/index.ts';
import type { StoreStatus } from '../../blocker/index.ts';

const RESPONSE_TIMEOUT_MS = 500;

export class StoreSpaceMonitor {
  /** Null until the store has been opened. */
  private latest: StoreStatus | null = null;
  private fetching: Promise<void> | null = null;
  private readonly clock: Clock;
  private readonly fetch: () => Promise<StoreStatus>;

  constructor(clock: Clock, send: () => Promise<StoreStatus>) {
    this.clock = clock;
    this.fetch = send;
  }

  opened(status: StoreStatus): void {
    this.latest = status;
  }

  async status(): Promise<StoreStatus | null> {
    this.fetching ??= this.fetch()
      .then((status) => this.opened(status))
      .finally(() => {
        this.fetching = null;
      });
    try {
      await withTimeout(this.fetching, RESPONSE_TIMEOUT_MS, this.clock);
    } catch {
      // The cached status is returned. The node status record's writer detects an unresponsive store.
    }
    return this.latest;
  }
}
