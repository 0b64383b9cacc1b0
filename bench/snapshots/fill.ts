/** Adds records to the Raft state of a stopped single node, which is much faster than taking real snapshots. */
import { ACCOUNT_LABEL, silentLog, type VolumeId } from '../../src/base/index.ts';
import type { NodeConfig } from '../../src/daemon/config.ts';
import { LevelStorage, Survivor } from '../../src/raft/index.ts';
import { encodeEntry, keyOf } from '../../src/registry/entries.ts';
import { Registry, type StoredEntry, type VolumeRecord } from '../../src/registry/index.ts';

const HOUR_MS = 3_600_000;

/** Adds clones `vmN` of the snapshot `golden`, and their hourly snapshots `vmN@M`. */
export async function fill(
  { name, raftDirectory }: NodeConfig,
  snapshots: number,
  account: string,
  perVolume = 37,
): Promise<void> {
  const storage = await LevelStorage.open({ id: name, directory: raftDirectory, bootstrap: [], log: silentLog });
  try {
    const registry = new Registry();
    const survivor = await Survivor.open(storage, registry);
    const { level, nextGeneration } = registry;
    const golden = registry.byName('golden')!;
    const entries: StoredEntry[] = [...registry.entries()].filter(({ key }) => key !== 'c');
    let nextVolumeId = registry.nextVolumeId;
    const add = (
      kind: VolumeRecord['kind'],
      name: string,
      origin: VolumeRecord,
      disk: string,
      ageHours: number,
    ): VolumeRecord => {
      const labels = { [ACCOUNT_LABEL]: account, disk };
      const lineage = { originId: origin.id, ancestorIds: [origin.originId!, ...(origin.ancestorIds ?? [])] };
      const createdAt = new Date(Date.parse(golden.createdAt) - ageHours * HOUR_MS + nextVolumeId).toISOString();
      const record = { ...golden, id: nextVolumeId++ as VolumeId, kind, name, labels, createdAt, ...lineage };
      // These volumes have snapshots but no log, which an owner accepts only if the registry has forgotten the log.
      const stored = { record: kind === 'volume' ? { ...record, logEnd: null } : record, acquired: null };
      entries.push({ key: keyOf('volume', stored), value: encodeEntry('volume', stored, level) });
      return record;
    };
    for (let first = 0; first < snapshots; first += perVolume) {
      const disk = `vm${first / perVolume}`;
      const volume = add('volume', disk, golden, disk, perVolume + 1);
      for (let place = 0; place < Math.min(perVolume, snapshots - first); place++)
        add('snapshot', `${disk}@${place}`, volume, disk, perVolume - place);
    }
    entries.push({ key: 'c', value: encodeEntry('counters', { nextVolumeId, nextGeneration, level }, level) });
    await survivor.replaceState(name, entries, { index: survivor.index + 1, term: survivor.term });
  } finally {
    await storage.close();
  }
}
