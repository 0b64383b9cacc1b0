/**
 * Restores the rows of a backup in batches.
 *
 * Invariant: a version enters the index with all its data or not at all, and a bucket gets its shares only after all
 * its versions are settled. A version can span batches, so its blocks stay protected from GC while its draft is open.
 * A copy of a snapshot has no data here, so it and the shares of its bucket wait until that snapshot is restored.
 * A large object that replaces an older copy waits likewise, for all objects that may be its segments.
 *
 * The client sends a batch to `plan`, fetches the data that the cluster lacks, and sends that to `write`. It may plan
 * the next batch meanwhile.
 */

import { assert, forEachBounded, type VolumeId } from '../../base/index.ts';
import type { BlockStore } from '../../blocker/index.ts';
import { objectCalls, type PieceCalls } from '../calls.ts';
import { type Classified, classField } from '../core/classes.ts';
import { type NewPiece, zeroPiece } from '../core/pieces.ts';
import type { GenerationSource } from '../data/block-ids.ts';
import { DraftRefused, PieceDraft } from '../data/piece-draft.ts';
import { CurrentManifests } from '../manifest-twins.ts';
import type { RestoredVersion } from './calls.ts';
import { restoredUploadId } from './copies.ts';
import type { RestoreContext } from './restore-context.ts';
import {
  inSteps,
  isWanted,
  type PlannedVersion,
  type PlannerOptions,
  type RestorePlan,
  RestorePlanner,
} from './restore-plan.ts';
import type { RestoreScope } from './restore-scope.ts';
import { RestoredBlocks } from './restored-blocks.ts';
import type { RestoredBucket } from './restored-bucket.ts';
import type { BackupRow, VersionRow } from './rows.ts';
import { findUsedSegments, type ManifestVersions, type UsedSegments } from './used-segments.ts';

const PARALLEL_WRITES = 64;
const LOST_SEGMENTS =
  'its older copy stays, because lost objects may be its segments; delete the copy to restore it anyway';

export interface RestorerOptions extends PlannerOptions {
  readonly blockStore: BlockStore;
  readonly generations: GenerationSource;
}

/** A copy of a snapshot, which waits until the client has restored that snapshot into its class. */
export interface PendingDisk extends Classified {
  readonly row: VersionRow;
  /** `/ACCOUNT/BUCKET/NAME` in this cluster. */
  readonly path: string;
  readonly isCurrent: boolean;
}

export class ObjectRestorer {
  private readonly context: RestoreContext;
  private readonly pieceCalls: PieceCalls;
  private readonly blocks: RestoredBlocks;
  private readonly planner: RestorePlanner;
  private readonly plans: RestorePlan[] = [];
  private readonly drafts = new Map<PlannedVersion, { readonly upload: string; readonly draft: PieceDraft }>();
  /** Null once attached. Each had a snapshot in the registry, which bounds their number. */
  private readonly disks: (PlannedVersion | null)[] = [];
  private readonly waitingBuckets = new Set<RestoredBucket>();
  private readonly waitingManifests: PlannedVersion[] = [];
  private readonly accountsWithLoss = new Set<string>();

  constructor(options: RestorerOptions, outer: Omit<RestoreContext, 'currentManifests'>) {
    const calls = objectCalls(outer.index);
    const report: RestoreContext['report'] = (list, key, problem) => {
      if (list === 'lost') this.accountsWithLoss.add(key.account);
      outer.report(list, key, problem);
    };
    let scanned: { readonly account: string; readonly manifests: Promise<CurrentManifests> } | undefined;
    // The rows are in the order of their accounts.
    const currentManifests = (account: string) => {
      if (scanned?.account !== account) scanned = { account, manifests: CurrentManifests.scan(calls, account) };
      return scanned.manifests;
    };
    const context = { ...outer, report, currentManifests };
    this.context = context;
    this.pieceCalls = calls;
    this.blocks = new RestoredBlocks(context.index, options.blockStore, options.generations);
    this.planner = new RestorePlanner(options, context, this.blocks);
  }

  /** Returns the positions of the rows whose data `write` needs. An empty batch ends the scope. */
  async plan(rows: readonly BackupRow[], scope: RestoreScope): Promise<number[]> {
    const plan = await this.planner.add(rows, scope);
    this.plans.push(plan);
    return plan.pieces.filter(({ row }) => row.id !== null).map(({ position }) => position);
  }

  /** Completes the oldest planned batch. A text stands for data that is lost. Calls must not overlap. */
  async write(contents: readonly (Uint8Array | string)[]): Promise<void> {
    const { pieces, versions, buckets } = this.plans.shift()!;
    const { dryRun } = this.context;
    if (!dryRun && (pieces.length > 0 || versions.some(isWanted))) {
      if (this.blocks.isFull && this.drafts.size === 0) this.blocks.release();
      await this.store(pieces, contents);
      await this.commit(
        versions.filter((each) => isWanted(each) && !each.row.disk && each.row.replacesCopy !== 'last'),
      );
    }
    for (const each of versions) {
      const { disk, replacesCopy } = each.row;
      if ((disk || replacesCopy === 'last') && isWanted(each) && !dryRun) {
        (disk ? this.disks : this.waitingManifests).push(each);
        this.waitingBuckets.add(each.bucket);
        continue;
      }
      this.drafts.delete(each);
      this.settle(each);
    }
    for (const bucket of buckets) if (!this.waitingBuckets.has(bucket)) await bucket.finish();
  }

  /** Must follow the last batch. */
  async endBatches(): Promise<PendingDisk[]> {
    await this.commitManifests();
    this.blocks.release();
    return this.disks.map((disk) => {
      const { row, bucket, version, placement } = disk!;
      const path = `/${bucket.key.account}/${bucket.key.container}/${version.name}`;
      return {
        row,
        path,
        isCurrent: placement.state === 'absent' && placement.isLatest,
        ...classField(version.settings.class),
      };
    });
  }

  /** Returns the accounts that lack an object of the backup. Must follow the last `attachDisk`. */
  listAccountsWithLoss(): string[] {
    return [...this.accountsWithLoss, ...this.disks.flatMap((disk) => disk?.bucket.key.account ?? [])];
  }

  findUsedSegments(manifests: ManifestVersions): Promise<UsedSegments | null> {
    return findUsedSegments(this.context.index, this.blocks.reader, manifests);
  }

  async attachDisk(position: number, snapshotId: VolumeId): Promise<void> {
    const disk = this.disks[position];
    if (!disk) return;
    const bucket = disk.bucket.identity!;
    await this.context.confirmTenant(bucket.account);
    disk.placement = await this.context.index('restoreDisk', {
      ...disk.version,
      bucket,
      upload: this.newUploadId(disk),
      snapshotId,
    });
    this.disks[position] = null;
    this.settle(disk);
  }

  /** `problems` has the reason for each disk that was not attached. */
  async finish(problems: readonly string[]): Promise<void> {
    for (const [position, disk] of this.disks.entries())
      if (disk) this.settle({ ...disk, problem: problems[position]! });
    for (const bucket of this.waitingBuckets) await bucket.finish();
  }

  private async commitManifests(): Promise<void> {
    const waiting = this.waitingManifests;
    for (const each of waiting)
      if (this.accountsWithLoss.has(each.bucket.key.account))
        each.placement = { state: 'conflict', problem: LOST_SEGMENTS };
    await this.commit(waiting.filter(isWanted));
    for (const each of waiting) this.settle(each);
  }

  private async store(pieces: RestorePlan['pieces'], contents: readonly (Uint8Array | string)[]) {
    await this.blocks.open(pieces.map(({ owner }) => owner.version.settings));
    const withData = pieces.filter(({ row }) => row.id !== null).map((each, at) => ({ ...each, data: contents[at]! }));
    for (const { owner, data } of withData) if (typeof data === 'string') owner.problem ??= data;
    const stored = new Map<number, NewPiece>();
    await forEachBounded(Map.groupBy(withData, ({ row }) => row.id).values(), PARALLEL_WRITES, async (copies) => {
      for (const { owner, row, position, data } of copies.filter(({ owner }) => isWanted(owner))) {
        assert(typeof data !== 'string' && data.byteLength === row.length, 'the client sends the planned data');
        stored.set(position, await this.blocks.store(owner.bucket.key.account, row, data, owner.version.settings));
      }
    });
    for (const { owner, row, position } of pieces) {
      if (!isWanted(owner)) continue;
      const piece = row.id === null ? zeroPiece(row.length) : stored.get(position)!;
      const { draft } = this.draftOf(owner);
      await draft.add(row.part ? { ...piece, part: row.part } : piece).catch((error: unknown) => abandon(owner, error));
    }
  }

  private async commit(planned: readonly PlannedVersion[]): Promise<void> {
    const { index, confirmTenant } = this.context;
    await this.blocks.open(planned.map(({ version }) => version.settings));
    const complete: { owner: PlannedVersion; bucket: RestoredBucket; version: RestoredVersion }[] = [];
    for (const owner of planned) {
      const { upload, draft } = this.draftOf(owner);
      const content = await draft.finish().catch((error: unknown) => abandon(owner, error));
      if (content === null) continue;
      const generation = this.blocks.generationOf(owner.version.settings);
      const version = { ...owner.version, upload, content: { ...content, generation } };
      complete.push({ owner, bucket: owner.bucket, version });
    }
    for (const account of new Set(complete.map(({ bucket }) => bucket.key.account))) await confirmTenant(account);
    for (const { bucket, step } of inSteps(complete)) {
      const versions = step.map(({ version }) => version);
      const placements = await index('restoreVersions', { bucket: bucket.identity!, versions });
      for (const [place, { owner }] of step.entries()) owner.placement = placements[place]!;
    }
  }

  private draftOf(owner: PlannedVersion) {
    if (!this.drafts.has(owner)) {
      const { account, tenancy } = owner.bucket.identity!;
      const upload = this.newUploadId(owner);
      const generation = this.blocks.generationOf(owner.version.settings);
      const draft = new PieceDraft(this.pieceCalls, { account, tenancy, list: upload, generation });
      this.drafts.set(owner, { upload, draft });
    }
    return this.drafts.get(owner)!;
  }

  private newUploadId({ bucket, version: { name, settings } }: PlannedVersion): string {
    return restoredUploadId(this.context.copies?.clusterId, { ...bucket.key, name }, settings);
  }

  private settle({ bucket, version, placement, problem }: PlannedVersion): void {
    if (bucket.isRefused) return;
    if (problem === null || placement.state !== 'absent') bucket.settle(version, placement);
    else this.context.report('lost', { ...bucket.key, name: version.name }, problem);
  }
}

function abandon(owner: PlannedVersion, error: unknown): null {
  if (!(error instanceof DraftRefused)) throw error;
  owner.placement = { state: 'conflict', problem: 'its blocks were released during the restore; repeat the restore' };
  return null;
}
