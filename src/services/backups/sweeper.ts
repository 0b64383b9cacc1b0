/** Removes, on the leader, the backup snapshots whose volume or session no longer exists. */
import { type Log, pause, SerialQueue, type VolumeId } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import { visitInSlices } from '../../cluster/slices.ts';
import {
  BACKUP_BASE_LABEL,
  BACKUP_SESSION_LABEL,
  isBackupSnapshot,
  type Registry,
  type VolumeRecord,
} from '../../registry/index.ts';
import { removeRecord } from '../volumes/removing.ts';

/** Longer than the timeout of the proposal that labels a new snapshot. */
const SWEEP_MS = 15_000;

export class BackupSweeper {
  private readonly cluster: ClusterAccess;
  private readonly isLeader: () => boolean;
  private readonly log: Log;
  private readonly removals = new SerialQueue();
  private readonly stopped = new AbortController();

  constructor(cluster: ClusterAccess, isLeader: () => boolean, log: Log) {
    this.cluster = cluster;
    this.isLeader = isLeader;
    this.log = log;
  }

  start(): void {
    const { registry } = this.cluster;
    // A base would keep the space of its removed volume allocated until the second sweep.
    registry.onChange((change) => {
      if (!('volume' in change) || change.volume.kind !== 'volume') return;
      const { id } = change.volume;
      if (registry.byId(id) !== null || !this.isLeader()) return;
      for (const base of registry.byIds(registry.indexes.byOrigin.ids(id)).filter(isBase)) void this.remove(base.id);
    });
    void this.run();
  }

  stop(): void {
    this.stopped.abort();
  }

  /** Two consecutive sweeps must find a snapshot unused, because a new one has no session label yet. */
  private async run(): Promise<void> {
    const { clock, registry } = this.cluster;
    const { signal } = this.stopped;
    for (let previous = new Set<VolumeId>(); !signal.aborted; await pause(clock, SWEEP_MS, signal)) {
      const unused = new Set<VolumeId>();
      await visitInSlices(this.isLeader() ? registry.indexes.byTrait.ids('backup') : [], (id) => {
        const record = registry.byId(id);
        if (record !== null && isUnused(registry, record)) unused.add(id);
      });
      for (const id of unused) if (previous.has(id)) await this.remove(id);
      previous = unused;
    }
  }

  private remove(id: VolumeId): Promise<void> {
    return this.removals.run(async () => {
      if (this.stopped.signal.aborted || !this.isLeader()) return;
      await removeIfUnused(this.cluster, id).catch((error: unknown) => {
        this.log.warn({ error: String(error), snapshot: id }, 'cannot remove an unused backup snapshot yet');
      });
    });
  }
}

/** The removal bypasses the trash. */
export async function removeIfUnused(cluster: ClusterAccess, id: VolumeId): Promise<void> {
  await cluster.barrier();
  const record = cluster.registry.byId(id);
  if (record !== null && isUnused(cluster.registry, record)) await removeRecord(cluster, record);
}

function isUnused(registry: Registry, record: VolumeRecord): boolean {
  if (!isBackupSnapshot(record) || record.protected) return false;
  if (isBase(record) && record.originId !== null && registry.byId(record.originId) !== null) return false;
  const [name = '', livenessEpoch] = record.labels[BACKUP_SESSION_LABEL]?.split('/') ?? [];
  const node = registry.node(name);
  return !node?.alive || String(node.livenessEpoch) !== livenessEpoch;
}

const isBase = ({ labels }: VolumeRecord) => Object.keys(labels).some((key) => key.startsWith(BACKUP_BASE_LABEL));
