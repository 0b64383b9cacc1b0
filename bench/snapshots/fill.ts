/** Adds records to the Raft state of a stopped single node, which is much faster than taking real snapshots. */
import { silentLog, type VolumeId } from '../../src/base/index.ts';
import type { NodeConfig } from '../../src/daemon/config.ts';
import { LevelStorage, Survivor } from '../../src/raft/index.ts';
import { encodeEntry, keyOf } from '../../src/registry/entries.ts';
import { ACCOUNT_LABEL, Registry, type StoredEntry, type VolumeRecord } from '../../src/registry/index.ts';

const SNAPSHOTS_PER_VOLUME = 37;

/** Adds clones `vmN` of the snapshot `golden`, and their snapshots `vmN@M`. */
export async function fill({ name, raftDirectory }: NodeConfig, snapshots: number, account: string): Promise<void> {
  const storage = await LevelStorage.open({ id: name, directory: raftDirectory, bootstrap: [], log: silentLog });
  try {
    const registry = new Registry();
    const survivor = await Survivor.open(storage, registry);
    const { level, nextGeneration } = registry;
    const golden = registry.byName('golden')!;
    const entries: StoredEntry[] = [...registry.entries()].filter(({ key }) => key !== 'c');
    let nextVolumeId = registry.nextVolumeId;
    const add = (kind: VolumeRecord['kind'], name: string, origin: VolumeRecord, disk: string): VolumeRecord => {
      const labels = { [ACCOUNT_LABEL]: account, disk };
      const lineage = { originId: origin.id, ancestorIds: [origin.originId!, ...(origin.ancestorIds ?? [])] };
      const record = { ...golden, id: nextVolumeId++ as VolumeId, kind, name, labels, ...lineage };
      const stored = { record, acquired: null };
      entries.push({ key: keyOf('volume', stored), value: encodeEntry('volume', stored, level) });
      return record;
    };
    for (let first = 0; first < snapshots; first += SNAPSHOTS_PER_VOLUME) {
      const disk = `vm${first / SNAPSHOTS_PER_VOLUME}`;
      const volume = add('volume', disk, golden, disk);
      for (let place = 0; place < Math.min(SNAPSHOTS_PER_VOLUME, snapshots - first); place++)
        add('snapshot', `${disk}@${place}`, volume, disk);
    }
    entries.push({ key: 'c', value: encodeEntry('counters', { nextVolumeId, nextGeneration, level }, level) });
    await survivor.replaceState(name, entries, { index: survivor.index + 1, term: survivor.term });
  } finally {
    await storage.close();
  }
}
