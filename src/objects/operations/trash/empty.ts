/** Empties one page of a bucket's trash. */
import { batchesOf, forEachBounded } from '../../../base/index.ts';
import { manifestBucketOf } from '../../core/manifests.ts';
import type { NamedNumber } from '../../core/moves.ts';
import type { ContainerName } from '../../sharing/records.ts';
import { CHANGED_AT_ONCE, type PurgeScope, type PurgeTarget, type TrashPage } from '../../trash/calls.ts';
import type { ContainerContext } from '../containers.ts';
import { enforce } from '../context.ts';
import { allowsEffect } from '../effects.ts';
import { SegmentRemoval, SegmentUse } from '../large/own-segments.ts';
import { runBulkChange } from '../pacing.ts';
import { openSelection, type SkippedObject, type TrashSelection, versionContext } from './selection.ts';

const PARALLEL_FILES = 16;

export async function emptyTrash(context: ContainerContext, selection: TrashSelection, hasAllVersions: boolean) {
  enforce(context, 'administer', 'write-data');
  const { range, horizon } = openSelection(context, selection);
  const { account, container } = range;
  const scope = { account, container, horizon, hasAllVersions, isByRun: !hasAllVersions };
  const { deletionId } = selection;
  const { rows, next } = await context.core.index.purgeableVersions({ ...range, ...scope, deletionId });
  const purge = new Purge(context, scope);
  await runBulkChange(context, rows.length, async () => {
    await purge.remove(await purge.withoutNeededSegments(rows));
    purge.totals.freedBytes += await purge.segments.purge();
  });
  // `largeObjects` counts the purged manifests whose segments have stayed.
  const totals = { ...purge.totals, largeObjects: purge.segments.incomplete };
  return { ...totals, skipped: [...purge.skipped.values()], next, horizon };
}

class Purge {
  readonly totals = { deleted: 0, freedBytes: 0 };
  readonly segments: SegmentRemoval;
  readonly skipped = new Map<string, SkippedObject>();
  private readonly context: ContainerContext;
  private readonly scope: ContainerName & PurgeScope;

  constructor(context: ContainerContext, scope: ContainerName & PurgeScope) {
    this.context = context;
    this.scope = scope;
    this.segments = new SegmentRemoval(context, scope);
  }

  /** The earlier versions and the trash of a bucket need their deleted segments. */
  async withoutNeededSegments(rows: readonly PurgeTarget[]): Promise<readonly PurgeTarget[]> {
    const { account, container, hasAllVersions } = this.scope;
    const bucket = manifestBucketOf(container);
    if (bucket === null || hasAllVersions || rows.length === 0) return rows;
    const use = new SegmentUse(this.context, { account, container: bucket });
    await use.scan(bucket);
    for (const { name } of rows) if (use.past.covers(name)) this.skipped.set(name, { name, reason: 'needed-segment' });
    return rows.filter(({ name }) => !this.skipped.has(name));
  }

  /** The versions at a file's former names go first, because they are older. `deletion` is set for those. */
  async remove(rows: readonly PurgeTarget[], deletion?: NamedNumber): Promise<void> {
    await forEachBounded(rows, deletion ? 1 : PARALLEL_FILES, async ({ name, end, former }) => {
      if (former !== undefined) await this.removeFormerRun(former, deletion ?? { name, version: end! });
    });
    // One batch at a time keeps the order of a name's versions.
    for (const batch of batchesOf(rows, CHANGED_AT_ONCE)) await this.removeBatch(batch, deletion);
  }

  private async removeFormerRun({ name, version: formerRun }: NamedNumber, deletion: NamedNumber): Promise<void> {
    const range = { ...this.scope, prefix: `${name}\0`, formerRun };
    for (let cursor: string | null = ''; cursor !== null; ) {
      const page: TrashPage<PurgeTarget> = await this.context.core.index.purgeableVersions({ ...range, cursor });
      await this.remove(page.rows, deletion);
      cursor = page.next;
    }
  }

  private async removeBatch(batch: readonly PurgeTarget[], deletion: NamedNumber | undefined): Promise<void> {
    const { context, scope, skipped, totals } = this;
    const { core, trace } = context;
    const contexts = await Promise.all(batch.map((row) => versionContext(context, row)));
    const targets = batch.filter(({ name }, index) => {
      const isAllowed = allowsEffect(contexts[index]!, 'destroy-version');
      if (!isAllowed) skipped.set(name, { name, reason: 'forbidden' });
      return isAllowed;
    });
    const { account, container, horizon } = scope;
    const manifests = await Promise.all(
      targets.map(
        ({ name, version, isManifest }) => isManifest && core.index.findVersion({ account, container, name, version }),
      ),
    );
    core.origin?.keepAlive();
    for (const [index, result] of (await core.index.purgeVersions({ ...scope, targets, deletion })).entries()) {
      const { name, version, end = horizon } = targets[index]!;
      if (result === 'locked') skipped.set(name, { name, reason: result });
      if (typeof result !== 'number') continue;
      totals.deleted++;
      totals.freedBytes += result;
      await this.segments.add(manifests[index] ?? null, end);
      trace?.deleted?.add({ account, container, name, version });
    }
  }
}
