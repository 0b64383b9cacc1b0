/**
 * Monitors the readiness of the driver's node. The controller's sidecars call Probe only at startup, and then hold the
 * cluster-wide leader leases. A controller whose node is down exits, so that each sidecar exits at its next call. Idle
 * sidecars do not notice that: the liveness probes of kubernetes/driver.yaml stop them.
 */
import { type Clock, pause } from '../../base/index.ts';

/** Longer than a restart of the node. */
export const NODE_DOWN_LIMIT_MS = 20_000;
const CHECK_INTERVAL_MS = 2_000;

export class NodeWatch {
  private readonly check: () => Promise<unknown>;
  private readonly clock: Clock;
  /**
   * Null until the node is first ready. No sidecar takes the lease before that, so a restarted controller waits instead
   * of crash-looping.
   */
  private lastReadyMs: number | null = null;

  /** `check` rejects unless the node is ready, and must have a timeout. */
  constructor(check: () => Promise<unknown>, clock: Clock) {
    this.check = check;
    this.clock = clock;
  }

  async isReady(): Promise<boolean> {
    try {
      await this.check();
    } catch {
      // Stopped, unresponsive or without a quorum: the cause makes no difference here.
      return false;
    }
    this.lastReadyMs = this.clock.nowMs();
    return true;
  }

  /** Resolves to true when a node that was ready has been down for the limit, and to false when `signal` aborts. */
  async waitForLoss(signal: AbortSignal): Promise<boolean> {
    while (!signal.aborted) {
      const isReady = await this.isReady();
      if (!isReady && this.lastReadyMs !== null && this.clock.nowMs() - this.lastReadyMs >= NODE_DOWN_LIMIT_MS)
        return !signal.aborted;
      await pause(this.clock, CHECK_INTERVAL_MS, signal);
    }
    return false;
  }
}
