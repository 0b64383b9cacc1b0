/**
 * The nodes that have lost volumes without releasing them. The registry records only that such a volume is unclean, but
 * the event of its takeover names the previous owner.
 */

import { BoundedMap } from '../../base/index.ts';
import type { LostOwner } from '../../cluster/history-messages.ts';
import type { VolumeRecord } from '../../registry/index.ts';

/** Beyond this, the oldest are forgotten, and their events name no previous owner. */
const MAX_LOST_OWNERS = 10_000;

export class LostOwners {
  private readonly byVolume = new BoundedMap<number, LostOwner>(MAX_LOST_OWNERS);

  /** Keeps the latest loss of each volume, in whichever order the losses are added. */
  add(lost: LostOwner): void {
    if ((this.byVolume.get(lost.id)?.epoch ?? -1) >= lost.epoch) return;
    this.byVolume.set(lost.id, lost);
  }

  /** Returns and forgets the node that lost the volume in its current epoch, if that is known. */
  take({ id, epoch }: VolumeRecord): LostOwner | null {
    const lost = this.byVolume.get(id);
    if (lost?.epoch !== epoch) return null;
    this.byVolume.delete(id);
    return lost;
  }

  all(): LostOwner[] {
    return [...this.byVolume.values()];
  }
}
