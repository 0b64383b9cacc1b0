/** What the control process counts as it happens, for `/metrics`. */
import { Timings } from '../../../base/index.ts';
import type { RegistryChange } from '../../../registry/index.ts';

export class ControlCounts {
  /** Each election that this node has heard the end of. */
  leaderChanges = 0;
  /** Volumes that this node has from an owner who had not given them up. */
  takeovers = 0;
  /** Of Raft's log. */
  readonly syncs = new Timings(1);
  private readonly node: string;

  constructor(node: string) {
    this.node = node;
  }

  leaderChanged(leader: string | null): void {
    if (leader !== null) this.leaderChanges++;
  }

  registryChanged(change: RegistryChange): void {
    if (change.kind !== 'volume') return;
    const { volume, previous } = change;
    if (previous !== null && previous.owner === null && !previous.clean && volume.owner?.node === this.node)
      this.takeovers++;
  }
}
