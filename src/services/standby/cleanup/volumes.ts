/**
 * Decides which leftover volumes and snapshots go to the trash, and moves them.
 *
 * Invariant: a volume goes only with the map root that its assessment has read. Its owner compares the root again while
 * it admits no I/O, so a write at any time before the removal keeps the volume.
 */
import type { Leftover } from '../../../api/standby-cleanup.ts';
import { ArchipelagoError, forEachBounded, type PageRef, REPLACED_LABEL } from '../../../base/index.ts';
import type { ClusterAccess } from '../../../cluster/cluster-access.ts';
import { samePage } from '../../../mapper/index.ts';
import { doubtOf, type VolumeRecord } from '../../../registry/index.ts';
import { isListed } from '../../volumes/filters.ts';
import { refuseInUse } from '../../volumes/in-use.ts';
import { trashUnchanged } from '../../volumes/removing.ts';
import { type Candidate, snapshotsOf, type Witness } from './leftovers.ts';
import type { Removal } from './removals.ts';

const PARALLEL_CHECKS = 8;

export interface VolumeCleanupOptions {
  readonly discard: ReadonlySet<string>;
  readonly retentionMs: number;
  /** Null if the target cannot be read. */
  hasBackup(id: string): Promise<boolean | null>;
  hasBackupOf(volume: { readonly clusterId: string; readonly id: string }): Promise<boolean | null>;
  /** Throws if the job was cancelled. */
  onChecked(): void;
}

const DISCARD = '--discard removes it anyway';
const dataBytesOf = (root: PageRef | null, { blockSizeBytes, sizeBytes }: VolumeRecord) =>
  Math.min(sizeBytes, (root?.blocks ?? 0) * blockSizeBytes);

export class VolumeCleanup {
  private readonly cluster: ClusterAccess;
  private readonly options: VolumeCleanupOptions;
  private readonly removals = new Map<number, Removal>();

  constructor(cluster: ClusterAccess, options: VolumeCleanupOptions) {
    this.cluster = cluster;
    this.options = options;
  }

  /** Returns all volumes before the snapshots, which depend on them. */
  async assess(candidates: readonly Candidate[]): Promise<Removal[]> {
    const snapshots = candidates.filter(({ record }) => record.kind === 'snapshot');
    const volumes = candidates.filter(({ record }) => record.kind === 'volume');
    await forEachBounded(
      volumes,
      PARALLEL_CHECKS,
      async (each) => void snapshots.push(...(await this.assessVolume(each))),
    );
    await forEachBounded(snapshots, PARALLEL_CHECKS, (each) => this.assessSnapshot(each));
    snapshots.sort((a, b) => (a.record.name < b.record.name ? -1 : 1));
    return [...volumes, ...snapshots].map(({ record }) => this.removals.get(record.id)!);
  }

  /** Returns the snapshots that would go with it. */
  private async assessVolume(candidate: Candidate): Promise<Candidate[]> {
    const { cluster } = this;
    const { record, origin } = candidate;
    const rootAtOwner = (volume: VolumeRecord) => cluster.atNode(cluster.ownerOf(volume), 'root', { id: volume.id });
    const obstacle = await this.findObstacle(candidate);
    if (obstacle !== null) return this.spare(candidate, obstacle);
    const root = await cluster
      .followOwner(() => cluster.find(`id:${record.id}`), rootAtOwner)
      .catch((cause: unknown) => ArchipelagoError.from(cause, 'reading the map'));
    if (root instanceof ArchipelagoError) return this.spare(candidate, `its writes are unknown: ${root.message}`);
    const isDiscarded = this.options.discard.has(record.name);
    const witness = await this.findWitness(candidate, root);
    if (typeof witness === 'string' && !isDiscarded) return this.spare(candidate, `${witness}; ${DISCARD}`, root);
    const backup = typeof witness === 'string' ? undefined : witness.backup;
    const note =
      typeof witness === 'string' ? `${witness}, and is discarded` : backup && `backup ${backup} has its data`;
    this.plan(candidate, root, note ?? null);
    const lastSnapshotId = typeof witness === 'string' ? Number.POSITIVE_INFINITY : witness.lastSnapshotId;
    const isListedAlone = ({ labels }: VolumeRecord) => REPLACED_LABEL in labels && !(REPLACED_LABEL in record.labels);
    return snapshotsOf(cluster.registry, record)
      .filter((each) => !isListedAlone(each))
      .map((snapshot) => {
        const isOwn =
          snapshot.restoredFrom === undefined && snapshot.id > lastSnapshotId && !samePage(snapshot.root, root);
        const isKept = isOwn && !isDiscarded && !this.options.discard.has(snapshot.name);
        const obstacle = isKept ? `it has writes that its volume no longer has; ${DISCARD}` : undefined;
        return { record: snapshot, origin, witnesses: [], obstacle };
      });
  }

  /** Returns the reason if there is none. */
  private async findWitness({ record, origin, witnesses }: Candidate, root: PageRef | null): Promise<Witness | string> {
    const equal = witnesses.filter((each) => samePage(each.root, root) && each.sizeBytes === record.sizeBytes);
    const lastCopy = origin === 'restored' && root !== null && equal.length > 0 && (await this.findLastCopy(record));
    if (lastCopy) return lastCopy;
    for (const witness of equal) if (!witness.backup || (await this.options.hasBackup(witness.backup))) return witness;
    if (root === null) return { root, sizeBytes: record.sizeBytes, lastSnapshotId: 0 };
    if (equal.length > 0) return `it may have writes that only backup ${equal[0]!.backup} had, and that was not found`;
    if (witnesses.length === 0) return 'it has no record that shows whether it was written';
    if (witnesses.some(({ lastSnapshotId }) => lastSnapshotId > 0))
      return 'it has diverged writes that no backup holds';
    return origin === 'drill' ? 'it was written in the drill' : 'it was written since its restore';
  }

  /** An unwritten volume is a leftover only while its source exists. Returns why that is in doubt, or null. */
  private async findLastCopy({ restoredFrom, restoredState }: VolumeRecord): Promise<string | null> {
    // With a successor, its origin would be `superseded`.
    if (restoredState?.isPromoted)
      return 'it was promoted here, and the followed schedule has no successor of it, so it may be the last copy';
    if (await this.options.hasBackupOf(restoredFrom!)) return null;
    return 'no backup of its source was found in the target, so it may be the last copy';
  }

  private async assessSnapshot(candidate: Candidate): Promise<void> {
    const { registry } = this.cluster;
    const { id, root } = candidate.record;
    const clones = candidate.origin === 'replica' ? [] : registry.byIds(registry.indexes.byOrigin.ids(id));
    const clone = clones.find((each) => isListed(each) && this.removals.get(each.id)?.item.state !== 'planned');
    const obstacle = clone ? `it is the origin of '${clone.name}'` : await this.findObstacle(candidate);
    if (obstacle === null) this.plan(candidate, root, null);
    else this.spare(candidate, obstacle, root);
  }

  private async findObstacle({ record, obstacle }: Candidate): Promise<string | null> {
    this.options.onChecked();
    if (obstacle !== undefined) return obstacle;
    if (record.protected) return 'it is protected; `archipelago volume unprotect` ends that';
    if (doubtOf(record) !== null) return 'a recovery has made it doubtful';
    if (record.hold !== null) return `it is open at ${record.hold.holders.map(({ node }) => node).join(', ')}`;
    return refuseInUse(this.cluster, record, 'remove').then(
      () => null,
      (cause: unknown) => ArchipelagoError.from(cause, 'counting the clients').message,
    );
  }

  private spare({ record, origin }: Candidate, reason: string, root?: PageRef | null): [] {
    const bytes = root === undefined ? null : dataBytesOf(root, record);
    this.removals.set(record.id, { item: { ...identify(record, origin, null), state: 'spared', reason, bytes } });
    return [];
  }

  private plan({ record, origin }: Candidate, root: PageRef | null, reason: string | null): void {
    const { cluster, options } = this;
    const item: Leftover = {
      ...identify(record, origin, root),
      state: 'planned',
      reason,
      bytes: dataBytesOf(root, record),
    };
    const remove = async () => {
      const volume = record.kind === 'snapshot' && record.originId !== null && this.removals.get(record.originId);
      if (volume && volume.item.state !== 'removed') throw new ArchipelagoError('conflict', 'its volume stays');
      await trashUnchanged(cluster, record, root, options.retentionMs);
    };
    this.removals.set(record.id, { item, remove });
  }
}

/** The key has the root, so a confirmation does not cover later writes, even with `discard`. */
function identify({ id, kind, name }: VolumeRecord, origin: Leftover['origin'], root: PageRef | null) {
  const key = root === null ? `id:${id}` : `id:${id}/${root.generation}/${root.sequence}`;
  return { key, kind: kind === 'snapshot' ? 'snapshot' : 'volume', name, origin } as const;
}
