/**
 * Restores one page of names. A version that only delete markers hide becomes current again. Any other deleted file
 * moves to its name, or to another one. Neither needs quota. The rest is copied, so that the newer versions stay.
 */
import { batchesOf, DAY_MS, forEachBounded } from '../../../base/index.ts';
import { exactTime } from '../../core/conditions.ts';
import { currentExpiry, type LifecycleRule } from '../../lifecycle/rules.ts';
import { forPrefix } from '../../policy/prefixes.ts';
import { findNewReaders, type Location } from '../../sharing/readers.ts';
import { CHANGED_AT_ONCE, type RestorableVersion, type UndeleteResult, type Undeletion } from '../../trash/calls.ts';
import type { ContainerContext } from '../containers.ts';
import { enforce, inspectOther, isOwner } from '../context.ts';
import { copyObject } from '../copy.ts';
import { allowsEffect, enforceEffect } from '../effects.ts';
import { openNames, rightsAt } from '../moves.ts';
import { type ObjectContext, writerOf } from '../objects.ts';
import { runBulkChange } from '../pacing.ts';
import { ObjectError } from '../types.ts';
import { missingSegment } from './segments.ts';
import { openSelection, type SkippedObject, type TrashSelection, versionContext } from './selection.ts';
import { lifecycleRulesOf } from './status.ts';

const PARALLEL_NAMES = 16;
const PARALLEL_CALLS = 4;

interface RestoreOptions {
  /** Restores the versions of this moment, also over newer ones. The default is the last version of deleted names. */
  readonly atMs: number | undefined;
  /** Leaves out what was deleted or overwritten earlier. */
  readonly sinceMs: number | undefined;
  readonly mayExpose: boolean;
  /** See `RestoreTerms`. */
  readonly keepsAccess?: boolean | undefined;
  /** Another name for the one selected file of a deletion. */
  readonly to?: string | undefined;
}

interface Restore extends RestoreOptions {
  /** Infinite for a selected deletion, whose files no later change can confuse. */
  readonly horizon: number;
  readonly rules: readonly LifecycleRule[];
  /** Returns a name with the shares of its bucket, which it reads once. */
  locate(name: string): Promise<Location>;
}

/** A widened object was copied, and has a reader that it lacked at its deletion. */
type Outcome = 'copied' | 'widened' | Undeletion | Omit<SkippedObject, 'name'>;

export async function restoreFromTrash(context: ContainerContext, selection: TrashSelection, options: RestoreOptions) {
  enforce(context, 'administer', 'write-data');
  const { core } = context;
  const { atMs, sinceMs = 0, mayExpose, keepsAccess } = options;
  const { range, horizon } = openSelection(context, selection);
  const { account, container } = range;
  const { deletionId: id } = selection;
  const rules = await lifecycleRulesOf(context);
  const access = { keepsAccess, rights: isOwner(context) ? rightsAt(forPrefix(context, '')) : undefined };
  let names: ReturnType<typeof openNames> | undefined;
  const locate = async (name: string) => {
    names ??= openNames(context);
    return (await names)(name).end;
  };
  const restore = { ...options, rules, locate, horizon: id === undefined ? horizon : Number.POSITIVE_INFINITY };
  const deletions = id !== undefined ? { id } : atMs === undefined ? 'latest' : undefined;
  const page = await core.index.restorableVersions({ ...range, atMs, deletions });
  const rows = page.rows.filter((row) => 'name' in row).filter(({ replacedAtMs }) => replacedAtMs >= sinceMs);
  const skipped: SkippedObject[] = [];
  const counts = { returned: 0, widened: 0 };
  await runBulkChange(context, rows.length, async () => {
    const deleted: Undeletion[] = [];
    await forEachBounded(rows, PARALLEL_NAMES, async (row) => {
      core.origin?.keepAlive();
      const outcome = await checkOrCopy(context, row, restore).catch(outcomeOf);
      if (typeof outcome === 'string') counts.widened += Number(outcome === 'widened');
      else if ('reason' in outcome) skipped.push({ name: row.name, ...outcome });
      else deleted.push(outcome);
    });
    await forEachBounded(batchesOf(deleted, CHANGED_AT_ONCE), PARALLEL_CALLS, async (targets) => {
      core.origin?.keepAlive();
      const request = { account, container, targets, mayExpose, access };
      for (const [index, result] of (await core.index.undelete(request)).entries()) {
        const skip = skipOf(result);
        if (skip !== null) skipped.push({ name: targets[index]!.name, ...skip });
        else if (result && 'returned' in result) {
          counts.returned += result.returned;
          counts.widened += Number(result.isWidened);
        }
      }
    });
  });
  skipped.sort((a, b) => (a.name < b.name ? -1 : 1));
  return { restored: rows.length - skipped.length, skipped, ...counts, next: page.next, horizon };
}

function skipOf(result: UndeleteResult): Omit<SkippedObject, 'name'> | null {
  if (result === false) return { reason: 'changed' };
  if ('refused' in result) return { reason: result.refused };
  return 'exposedBy' in result ? { reason: 'would-expose', path: result.exposedBy } : null;
}

async function checkOrCopy(bucket: ContainerContext, row: RestorableVersion, restore: Restore): Promise<Outcome> {
  const context = await versionContext(bucket, row, row.isManifest);
  enforceEffect(context, 'read-version');
  const { name, version, markers, insertions, deletion } = row;
  const { to = name } = restore;
  const target = to === name ? context : await inspectOther(bucket, { ...context.resource, name: to });
  enforceEffect(target, 'write');
  if (deletion && (to === name ? row.current : target.found.object) !== null) return { reason: 'taken' };
  if (row.newest > restore.horizon) return { reason: 'changed' };
  const { lostShare } = row;
  const { mayExpose } = restore;
  if (lostShare !== null && mayExpose) enforceEffect(context, 'grant-access');
  const segment = row.isManifest ? await missingSegment(context, row.replacedAtMs) : null;
  if (segment !== null) return { reason: 'missing-segment', path: segment };
  // With its original time, the object would soon be deleted by the same lifecycle rule again.
  const expiry = currentExpiry(restore.rules, row, row.modifiedAtMs);
  const needsNewTime = expiry !== null && expiry.atMs <= context.wallMs + DAY_MS;
  // A policy that protects versions also protects delete markers.
  if (to === name && markers.length > 0 && !needsNewTime && allowsEffect(context, 'destroy-version'))
    return { name, version, markers, insertions };
  // The copy would replace the `null` version.
  if (context.found.container?.versioning !== 'enabled') return { reason: 'versioning-suspended' };
  if (deletion && !row.isManifest && !row.isSnapshot)
    return { name, version, markers, insertions, move: { marker: deletion.marker, to } };
  // The copy of a manifest would have the rights of this user instead of those of its writer.
  if (row.isManifest && context.found.object?.writer !== writerOf(context).writer) return { reason: 'other-writer' };
  const [newReader] =
    row.readers === undefined ? [] : findNewReaders({ to: await restore.locate(to), had: row.readers });
  const exposedBy = restore.keepsAccess ? (newReader?.path ?? null) : lostShare;
  if (exposedBy !== null && !mayExpose) return { reason: 'would-expose', path: exposedBy };
  await copyVersion(context, to === name ? row : { ...row, current: null }, to);
  return newReader === undefined ? 'copied' : 'widened';
}

function copyVersion(context: ObjectContext, { version, current }: RestorableVersion, name: string) {
  const conditions =
    current === null
      ? { noneMatch: ['*'] }
      : { match: [current.etag], unmodifiedSinceMs: exactTime(current.modifiedAtMs) };
  const metadata = { headers: {}, contentType: null, deleteAt: null, isFresh: false };
  // With a key of its own, the target is looked up: the context has the old version instead of the current object.
  const ends = { from: context.resource, to: { ...context.resource, name }, version, asManifest: true };
  return copyObject({ ...context, trace: undefined }, ends, ({ bytes }) => ({
    ...metadata,
    conditions,
    fromConditions: {},
    range: { start: 0, end: bytes },
  }));
}

function outcomeOf(error: unknown): Outcome {
  if (!(error instanceof ObjectError)) throw error;
  return { reason: error.reason === 'unmet' || error.reason === 'no-object' ? 'changed' : error.reason };
}
