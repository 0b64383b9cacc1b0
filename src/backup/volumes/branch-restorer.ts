/** Restores branches. A volume and its snapshots become visible together, before its clones are restored. */
import type { Publication, Staging } from '../../api/backups/restore-sessions.ts';
import { batchesOf, forEachBounded } from '../../base/index.ts';
import type { ClusterContext } from '../context.ts';
import { markFailed } from '../core/restore-plan.ts';
import { handleOf } from '../handles.ts';
import type { Header, Manifest } from '../manifest.ts';
import { withRestoreLease } from '../restore-leases.ts';
import { awaitCleanup } from '../session.ts';
import { hasCode } from '../target/errors.ts';
import { randomId } from '../target/format.ts';
import { type HiddenVolume, type KnownContent, withHiddenVolume } from './hidden-volume.ts';
import { type Branch, firstOf, itemsOf } from './lineage.ts';
import { isPending, type PlannedItem, type RestorePlan } from './plan.ts';
import { requireManifest, sampleOf } from './reading.ts';
import { checkWriters } from './settings.ts';

export const PARALLEL_BRANCHES = 4;
/** The number of descendants from which a removed origin is derived. */
const MAX_SAMPLES = 7;
const PUBLISHED_AT_ONCE = 200;

export interface BranchOptions {
  /** The cluster that was backed up. */
  readonly clusterId: string;
  readonly acceptLoss?: boolean | undefined;
  /** Default: true. */
  readonly withAccess?: boolean | undefined;
}

/** What a hidden volume starts from. */
export interface Base {
  readonly source: Staging['source'];
  readonly known?: KnownContent;
}

/** Returns true if a failure concerns only some volumes. An outage, a full store or a cancellation ends the restore. */
export const isLocalFailure = (error: unknown) =>
  hasCode(error, 'corrupt', 'unsupported-version', 'not-found', 'exists', 'conflict', 'invalid-argument', 'io-error');

export class BranchRestorer {
  readonly context: ClusterContext;
  private readonly options: BranchOptions;
  private readonly localCluster: string;
  private readonly lastForeignId: number | null;
  private readonly totalBytes: number;
  private doneBytes = 0;
  private hasWarned = false;

  constructor(options: BranchOptions, { items, localCluster }: RestorePlan, context: ClusterContext) {
    this.options = options;
    this.localCluster = localCluster;
    this.context = context;
    const ids = items.flatMap(({ description, header }) => [description.id, header.snapshotId].map(Number));
    const lastId = ids.filter(Number.isSafeInteger).reduce((a, b) => Math.max(a, b), 0);
    this.lastForeignId = options.clusterId === localCluster || lastId === 0 ? null : lastId;
    this.totalBytes = items.filter(isPending).reduce((sum, { header }) => sum + header.dataBytes, 0);
  }

  /** Only branches without clones run concurrently, which bounds the work at any depth. */
  async restore(branches: readonly Branch[], base: Base): Promise<void> {
    const restore = (branch: Branch) => this.recordingFailure([branch], () => this.restoreBranch(branch, base));
    const { leaves = [], inner = [] } = Object.groupBy(branches, ({ steps }) =>
      steps.some(({ clones }) => clones.length > 0) ? 'inner' : 'leaves',
    );
    await forEachBounded(leaves, PARALLEL_BRANCHES, restore);
    for (const branch of inner) await restore(branch);
  }

  restoreFromSeed(branches: readonly Branch[], seed: PlannedItem | null): Promise<void> {
    return this.recordingFailure(branches, () => this.withSeed(seed, (base) => this.restore(branches, base)));
  }

  /** Provides the current content of an item that exists in the cluster. */
  async withSeed(seed: PlannedItem | null, work: (base: Base) => Promise<void>): Promise<void> {
    if (!seed?.localId) return work({ source: null });
    if (seed.description.kind === 'snapshot') return work({ source: { snapshotId: seed.localId }, known: new Map() });
    const { client } = this.context;
    const body = { volume: `id:${seed.localId}`, name: `archipelago-restore-${randomId()}` };
    const session = await client.open('beginExport', { body });
    try {
      await work({ source: { snapshotId: session.value.id }, known: new Map() });
    } finally {
      session.close();
      await awaitCleanup(client, session);
    }
  }

  /** Runs `work` on a hidden volume, and adds its progress to that of the restore. */
  stage<Result>(
    volume: Pick<Header, 'size' | 'blockSize'> & Partial<Staging> & { name: string; class?: string | undefined },
    { source, known }: Base,
    work: (hidden: HiddenVolume) => Promise<Result>,
  ): Promise<Result> {
    const { name, size, blockSize, hasOrigin = false, image = null } = volume;
    let ownBytes = 0;
    const onProgress = ({ doneBytes }: { doneBytes: number }) => {
      this.advance(doneBytes - ownBytes);
      ownBytes = doneBytes;
    };
    const staging = { source, hasOrigin, image, lastForeignId: this.lastForeignId };
    const body = { name, size, blockSize, class: volume.class, staging };
    return withHiddenVolume(body, { ...this.context, onProgress }, work, known);
  }

  /** Returns the manifests of a few items. An unreadable one is skipped here, and fails its own restore. */
  async readSamples(items: readonly PlannedItem[]): Promise<Manifest[]> {
    this.advance(0);
    const reads = sampleOf(items, MAX_SAMPLES).map(({ header }) =>
      requireManifest(this.context.target, header.id, this.context.chunks).catch((error: unknown) => {
        if (!isLocalFailure(error)) throw error;
        return [];
      }),
    );
    return (await Promise.all(reads)).flat();
  }

  private advance(bytes: number): void {
    this.context.signal.throwIfAborted();
    this.doneBytes += bytes;
    this.context.onProgress?.({ doneBytes: this.doneBytes, totalBytes: Math.max(this.doneBytes, this.totalBytes) });
  }

  private async recordingFailure(branches: readonly Branch[], work: () => Promise<void>): Promise<void> {
    await work().catch((error: unknown) => {
      this.context.signal.throwIfAborted();
      if (!isLocalFailure(error)) throw error;
      for (const branch of branches)
        for (const item of itemsOf(branch)) if (isPending(item)) markFailed(item.result, error.message);
    });
  }

  private restoreBranch({ steps, volume, first, hasOrigin }: Branch, base: Base): Promise<void> {
    const { name, image, class: className } = (volume ?? first).description;
    return this.stage({ ...first.header, name, image, hasOrigin, class: className }, base, async (hidden) => {
      const finished = new Map<PlannedItem, string>();
      const origins = new Map<readonly Branch[], Base>();
      for (const [place, { snapshot, clones }] of steps.entries()) {
        const isFilled = snapshot !== null && (await this.fill(hidden, snapshot));
        if (!isFilled) {
          const next = steps[place + 1] ? firstOf(steps[place + 1]!) : volume;
          await hidden.fillCommon(await this.readSamples(clones.map((clone) => clone.first).concat(next ?? [])));
        }
        const { snapshotId, known } = await hidden.snapshot();
        if (isFilled) finished.set(snapshot, snapshotId);
        if (clones.length > 0) origins.set(clones, { source: { snapshotId }, known });
      }
      if (volume !== null && (await this.fill(hidden, volume))) finished.set(volume, hidden.id);
      await hidden.complete();
      await this.publish(finished);
      // The temporary snapshots last until this function returns.
      for (const [clones, origin] of origins) await this.restore(clones, origin);
    });
  }

  /** Returns false if the item's backup is damaged. Its relatives may not need the damaged chunks. */
  private fill(hidden: HiddenVolume, { header: { id }, result }: PlannedItem): Promise<boolean> {
    const { context } = this;
    // A read-only target would cause one warning for each volume.
    const onWarning = (message: string) => {
      if (!this.hasWarned) context.onWarning?.(message);
      this.hasWarned = true;
    };
    return withRestoreLease(id, { ...context, onWarning }, async () => {
      const manifest = await requireManifest(context.target, id, context.chunks).catch((error: unknown) => {
        if (!isLocalFailure(error)) throw error;
        markFailed(result, error.message);
        return null;
      });
      if (manifest === null) return false;
      const { lostRanges, problem } = await hidden.fill(manifest, true);
      result.lostRanges = lostRanges;
      if (manifest.salvaged) result.warnings.push(manifest.salvaged.warning);
      if (problem === null || this.options.acceptLoss) return true;
      markFailed(result, `${problem}; --i-accept-loss restores the rest`);
      return false;
    });
  }

  /** `finished` has the id of each item's hidden volume or snapshot. */
  private async publish(finished: ReadonlyMap<PlannedItem, string>): Promise<void> {
    for (const batch of batchesOf([...finished], PUBLISHED_AT_ONCE)) {
      const members = batch.map(([item, id]) => this.publicationOf(item, id));
      const views = await this.context.client.request('publishRestore', { body: { members } });
      for (const [place, [item, id]] of batch.entries()) {
        item.result.warnings.push(...checkWriters(item.description, views[place]!));
        item.localId = id;
        Object.assign(item.result, { state: 'restored', id, newHandle: handleOf(this.localCluster, id) });
      }
    }
  }

  private publicationOf({ description, header, result }: PlannedItem, id: string): Publication {
    const { clusterId, withAccess = true } = this.options;
    if (!withAccess && description.access.length > 0) result.warnings.push('its access grants were left out');
    const { class: _class, sourceClass: _sourceClass, ...settings } = description;
    return {
      ...settings,
      id,
      access: withAccess ? description.access : [],
      restoredFrom: { clusterId, id: description.id, backup: header.id },
      snapshotAt: header.snapshotAt,
      hasLoss: result.lostRanges.length > 0,
    };
  }
}
