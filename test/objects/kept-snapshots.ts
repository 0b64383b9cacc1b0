/** Snapshots as the registry keeps them for objects, in memory. */
import { ArchipelagoError, type Epoch, type VolumeId } from '../../src/base/index.ts';
import type { KeptSnapshots } from '../../src/objects/index/kept-snapshots.ts';

type Snapshot = Awaited<ReturnType<KeptSnapshots['keep']>>;

export class SnapshotsInMemory {
  readonly present = new Map<VolumeId, Snapshot & { readonly madeBy: Epoch | null }>();
  private last = 0;

  /** Adds a snapshot of a volume. */
  add(sizeBytes: number): VolumeId {
    return this.put({ root: null, sizeBytes, blockSizeBytes: 4 << 20, madeBy: null }).id;
  }

  private put(snapshot: Omit<Snapshot, 'id'> & { madeBy: Epoch | null }): Snapshot {
    const id = ++this.last as VolumeId;
    this.present.set(id, { ...snapshot, id });
    return { ...snapshot, id };
  }

  of(epoch: number): KeptSnapshots {
    return {
      keep: async (id) => {
        const found = this.present.get(id);
        if (found === undefined) throw new ArchipelagoError('not-found', `there is no volume with id ${id}`);
        return this.put({ ...found, madeBy: epoch as Epoch });
      },
      drop: async (ids) => ids.forEach((id) => void this.present.delete(id)),
      dropUnnamed: async (from, to, named) => {
        for (const { id, madeBy } of [...this.present.values()])
          if (madeBy !== null && madeBy < epoch && id >= from && (to === null || id < to) && !named.includes(id))
            this.present.delete(id);
      },
    };
  }
}
