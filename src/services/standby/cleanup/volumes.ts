/**
 * Reads the state of the leftover volumes and snapshots, and moves those to the trash that `core/cleanup-plan.ts` of
 * the backup engine has chosen.
 *
 * Invariant: a volume goes only with the map root that its assessment has read. Its owner compares the root again while
 * it admits no I/O, so a write at any time before the removal keeps the volume.
 */

import type { Leftover } from '../../../api/standby-cleanup.ts';
import {
  type CleanupRequest,
  type CleanupStep,
  planCleanup,
  type SnapshotFacts,
  type VolumeFacts,
} from '../../../backup/core/cleanup-plan.ts';
import { ArchipelagoError, forEachBounded, type PageRef, REPLACED_LABEL } from '../../../base/index.ts';
import type { ClusterAccess } from '../../../cluster/cluster-access.ts';
import { doubtOf, type VolumeRecord } from '../../../registry/index.ts';
import { readRoots } from '../../backups/present-volumes.ts';
import { isListed } from '../../volumes/filters.ts';
import { refuseInUse } from '../../volumes/in-use.ts';
import { trashUnchanged } from '../../volumes/removing.ts';
import { type Candidate, snapshotsOf, versionOf } from './leftovers.ts';
import type { Removal } from './removals.ts';
import type { Survivors } from './survivors.ts';
import type { TargetChecks } from './target.ts';

const PARALLEL_CHECKS = 8;

export interface VolumeCleanupOptions extends CleanupRequest {
  readonly retentionMs: number;
  readonly target: Pick<TargetChecks, 'listBackups'>;
  readonly survivors: Survivors;
  /** Throws if the job was cancelled. */
  onChecked(): void;
}

type Subject = Omit<Candidate, 'witnesses'>;

export class VolumeCleanup {
  private readonly cluster: ClusterAccess;
  private readonly options: VolumeCleanupOptions;
  /** `root` is absent for a volume whose map was not read. */
  private readonly examined = new Map<number, Subject & { readonly root?: PageRef | null | undefined }>();
  private readonly removals = new Map<number, Removal>();

  constructor(cluster: ClusterAccess, options: VolumeCleanupOptions) {
    this.cluster = cluster;
    this.options = options;
  }

  /** Returns all volumes before the snapshots. Throws if a discard needs `acceptLoss`. */
  async assess(candidates: readonly Candidate[]): Promise<Removal[]> {
    const { options } = this;
    const { volume = [], snapshot = [] } = Object.groupBy(candidates, ({ record }) => record.kind);
    const volumes = await examineAll(volume, (each) => this.examineVolume(each));
    const snapshots = await examineAll(snapshot, (each) => this.examineSnapshot(each));
    const planWith = (backups: ReadonlySet<string>) => planCleanup({ volumes, snapshots, backups }, options);
    // The target may be slow or unreachable, so it is listed only if that can matter.
    const draft = planWith(new Set());
    const steps = draft.some(({ loss }) => loss !== null) ? planWith(await options.target.listBackups()) : draft;
    const refused = steps.find(({ loss }) => loss === 'refused');
    if (refused !== undefined) {
      const { kind, name } = this.examined.get(refused.id)!.record;
      throw new ArchipelagoError('conflict', `discarding ${kind} '${name}' may lose data: ${refused.reason}`, {
        hint: 'back up what you need, or add --i-accept-loss',
      });
    }
    for (const step of steps) this.removals.set(step.id, this.removalOf(step));
    return [...this.removals.values()];
  }

  private async examineVolume(candidate: Candidate): Promise<VolumeFacts> {
    const { record, origin, witnesses } = candidate;
    const { sizeBytes, restoredState, labels } = record;
    const common = await this.examine(candidate);
    const facts = { ...common, sizeBytes, witnesses, isPromoted: restoredState?.isPromoted === true };
    const roots = common.obstacle ?? (await readRoots(this.cluster, record));
    if (!Array.isArray(roots)) {
      this.examined.set(record.id, candidate);
      const obstacle = typeof roots === 'string' ? roots : `its writes are unknown: ${roots.message}`;
      return { ...facts, obstacle, versions: [], snapshots: [] };
    }
    this.examined.set(record.id, { ...candidate, root: roots[0] });
    const isListedAlone = (each: VolumeRecord) => REPLACED_LABEL in each.labels && !(REPLACED_LABEL in labels);
    const own = snapshotsOf(this.cluster.registry, record).filter((each) => !isListedAlone(each));
    const snapshots = await examineAll(own, (each) => this.examineSnapshot({ record: each, origin }));
    return { ...facts, versions: roots.map(versionOf), snapshots };
  }

  private async examineSnapshot(subject: Subject): Promise<SnapshotFacts> {
    const { registry } = this.cluster;
    const { id, name, root, originId, restoredFrom, scheduled } = subject.record;
    const isReplica = subject.origin === 'replica';
    this.examined.set(id, { ...subject, root });
    return {
      ...(await this.examine(subject)),
      versions: [versionOf(root)],
      source: restoredFrom || isReplica ? 'restore' : scheduled?.name === name ? 'schedule' : 'user',
      volumeName: (originId && registry.byId(originId)?.name) || null,
      clones: isReplica ? [] : registry.byIds(registry.indexes.byOrigin.ids(id)).filter(isListed),
    };
  }

  private async examine(subject: Subject) {
    const { record, origin } = subject;
    const obstacle = await this.findObstacle(subject);
    return { id: record.id, name: record.name, origin, obstacle, ...this.options.survivors.of(subject) };
  }

  private async findObstacle({ record, obstacle }: Subject): Promise<string | null> {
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

  private removalOf({ id, state, reason }: CleanupStep): Removal {
    const { record, origin, root } = this.examined.get(id)!;
    const { kind, name, sizeBytes, blockSizeBytes, originId } = record;
    const item: Leftover = {
      // The key has the root, so a confirmation does not cover later writes, even with `discard`.
      key: state === 'planned' && root ? `id:${id}/${versionOf(root)}` : `id:${id}`,
      kind: kind === 'snapshot' ? 'snapshot' : 'volume',
      ...{ name, origin, state, reason },
      bytes: root === undefined ? null : Math.min(sizeBytes, (root?.blocks ?? 0) * blockSizeBytes),
    };
    if (state === 'spared') return { item };
    const remove = async () => {
      const volume = kind === 'snapshot' && originId !== null && this.removals.get(originId);
      if (volume && volume.item.state !== 'removed' && !this.isAlone(record))
        throw new ArchipelagoError('conflict', 'its volume stays');
      await trashUnchanged(this.cluster, record, root ?? null, this.options.retentionMs);
    };
    return { item, remove };
  }

  /** Returns true for a snapshot that was set aside without its volume. */
  private isAlone({ labels, originId }: VolumeRecord): boolean {
    return REPLACED_LABEL in labels && !(REPLACED_LABEL in this.examined.get(originId!)!.record.labels);
  }
}

async function examineAll<Item, Facts>(items: readonly Item[], examine: (item: Item) => Promise<Facts>) {
  const all: Facts[] = [];
  await forEachBounded(items.entries(), PARALLEL_CHECKS, async ([place, item]) => {
    all[place] = await examine(item);
  });
  return all;
}
