/**
 * Repeats the store's check of its access in the data process. The node status record alone would miss a fault that
 * affects only block objects or flushes.
 */
import { ArchipelagoError, type ErrorCode } from '../../base/index.ts';
import type { NodeStore } from '../../blocker/index.ts';
import type { DataProbes } from '../../cluster/protocol.ts';

const SAMPLES_PER_CHECK = 3;
/** A full store and an unresponsive one have their own findings. */
const OTHER_FINDINGS: readonly ErrorCode[] = ['no-space', 'timeout', 'unavailable'];

export class StoreAccessWatch {
  /** The samples since the start of the check in flight. */
  waitingSamples = 0;
  private readonly store: Pick<NodeStore, 'checkAccess'>;
  private fault: DataProbes['accessFault'];
  private samples = 0;
  private isChecking = false;

  constructor(store: Pick<NodeStore, 'checkAccess'>) {
    this.store = store;
  }

  /** Returns the result of the last completed check, and never waits for the store. */
  sample(): DataProbes['accessFault'] {
    if (this.isChecking) this.waitingSamples++;
    if (this.samples++ % SAMPLES_PER_CHECK === 0 && !this.isChecking) void this.check();
    return this.fault;
  }

  private async check(): Promise<void> {
    this.isChecking = true;
    try {
      await this.store.checkAccess?.();
      this.fault = undefined;
    } catch (error) {
      const { code, message, hint } = ArchipelagoError.from(error, 'checking the store');
      this.fault = OTHER_FINDINGS.includes(code) ? undefined : { error: message, ...(hint !== null && { hint }) };
    }
    this.isChecking = false;
    this.waitingSamples = 0;
  }
}
