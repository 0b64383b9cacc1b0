/**
 * Checks by read barriers that this node is up to date. Without that, a node that is cut off from the quorum would look
 * like a cluster in which nothing happens.
 */
import { CoalescedRuns } from '../../base/index.ts';

export class QuorumWatch {
  /** True if the last barrier has failed. */
  isStale = false;
  private started = 0;
  private passed = 0;
  private readonly checks: CoalescedRuns;

  constructor(barrier: () => Promise<void>, changed: () => void) {
    this.checks = new CoalescedRuns(async () => {
      const number = ++this.started;
      this.isStale = await barrier().then(
        () => false,
        () => true,
      );
      if (!this.isStale) this.passed = number;
      changed();
    });
  }

  /** Starts a check. The returned function is true once the node has applied all that was committed before the call. */
  check(): () => boolean {
    const { started } = this;
    void this.checks.run();
    return () => this.passed > started;
  }
}
