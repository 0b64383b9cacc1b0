/** Caches the store's location and free space, so that an unresponsive store does not block status requests. */
import { type Clock, withTimeout } from '../../base/index.ts';
import type { StoreReport } from '../../cluster/protocol.ts';

const RESPONSE_TIMEOUT_MS = 500;

export class StoreSpaceMonitor {
  /** Null until the store has been opened. */
  private latest: StoreReport | null = null;
  private fetching: Promise<void> | null = null;
  private readonly clock: Clock;
  private readonly fetch: () => Promise<StoreReport>;

  constructor(clock: Clock, send: () => Promise<StoreReport>) {
    this.clock = clock;
    this.fetch = send;
  }

  opened(status: StoreReport): void {
    this.latest = status;
  }

  async status(): Promise<StoreReport | null> {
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
