/** The event counters of the control process, for `/metrics`. */
import { type ArchipelagoError, Timings } from '../../base/index.ts';
import type { RegistryChange } from '../../registry/index.ts';

export class ControlCounts {
  /** The number of elections whose winner this node has seen. */
  leaderChanges = 0;
  /** The number of volumes that this node took over from an owner that had not released them. */
  takeovers = 0;
  /** The fsync latency of the Raft log. */
  readonly syncs = new Timings(1);
  /** The proposals of this node that have ended, by result. */
  readonly proposals = { applied: 0, unavailable: 0, timeout: 0 };
  private readonly node: string;

  constructor(node: string) {
    this.node = node;
  }

  leaderChanged(leader: string | null): void {
    if (leader !== null) this.leaderChanges++;
  }

  proposalEnded(error: ArchipelagoError | null): void {
    if (error === null) this.proposals.applied++;
    else this.proposals[error.code === 'timeout' ? 'timeout' : 'unavailable']++;
  }

  registryChanged(change: RegistryChange): void {
    if (change.kind !== 'volume') return;
    const { volume, previous } = change;
    if (previous !== null && previous.owner === null && !previous.clean && volume.owner?.node === this.node)
      this.takeovers++;
  }
}
