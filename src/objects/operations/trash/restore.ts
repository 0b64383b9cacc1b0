/**
 * Restores one page of names. A version that only delete markers hide becomes current again. Any other deleted file
 * moves to its name, or to another one. Neither needs quota. The rest is copied, so that the newer versions stay.
 */
import { batchesOf, DAY_MS, forEachBounded } from '../../../base/index.ts';
import { exactTime } from '../../core/conditions.ts';
import { numberOf } from '../../core/versions.ts';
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
import { gainsBucketReader } from './bucket-exposure.ts';
import { MovedFiles } from './moved-files.ts';
import { restoreSegments } from './segments.ts';
import { openSelection, type SkippedObject, type TrashSelection, versionContext } from './selection.ts';
import { lifecycleRulesOf } from './status.ts';
import { TwinCheck } from './twins.ts';

const PARALLEL_NAMES = 16;
const PARALLEL_CALLS = 4;

interface RestoreOptions {
  /** Restores the versions of this moment, also over newer ones. The default is the last version of deleted names. */
  readonly atMs: number | undefined;
  /** Leaves out what was deleted or overwritten earlier. */
  readonly sinceMs: number | undefined;
  readonly mayExpose: boolean;
  /** Returns the shares and links that the deletion has ended. No object gains a reader either way. */
  readonly returnsAccess: boolean;
  /** Another name for the one selected file of a deletion. */
  readonly to?: string | undefined;
}

interface Restore extends RestoreOptions {
  /** Infinite for a selected deletion, whose files no later change can confuse. */
  readonly horizon: number;
  readonly rules: readonly LifecycleRule[];
  /** Returns a name with the shares of its bucket, which it reads once for each call of `restoreRows`. */
  locate(name: string): Promise<Location>;
  /** Collects the names that get a reader which they lacked at their deletion. */
  readonly widened: Set<string>;
  readonly twins: TwinCheck;
}

type Outcome = 'unchanged' | 'copied' | Undeletion | Omit<SkippedObject, 'name'>;

/** `to` is the present name of a moved file, whose object the version replaces. */
type Row = RestorableVersion & { readonly to?: string };

/** Begins the cursors of the second pass, which finds moved files. No key has the bytes that it would stand for. */
const MOVED_FILES = '____';

export async function restoreFromTrash(context: ContainerContext, selection: TrashSelection, options: RestoreOptions) {
  enforce(context, 'administer', 'write-data');
  const { core } = context;
  const { atMs, sinceMs = 0 } = options;
  const { range, horizon } = openSelection(context, selection);
  const { deletionId: id } = selection;
  let names: ReturnType<typeof openNames> | undefined;
  const locate = async (name: string) => {
    names ??= openNames(context);
    return (await names)(name).end;
  };
  const rules = await lifecycleRulesOf(context);
  const result = new RestoreResult();
  const restore = {
    ...{ ...options, rules, locate, widened: result.widened, twins: new TwinCheck() },
    horizon: id === undefined ? horizon : Number.POSITIVE_INFINITY,
  };
  const run = (rows: readonly Row[]) => {
    // The previous rows may have returned a share.
    names = undefined;
    const selected = rows.filter(({ replacedAtMs }) => replacedAtMs >= sinceMs);
    return restoreRows(context, selected, restore, result);
  };
  const moved = atMs === undefined ? null : new MovedFiles(core, range, atMs);
  const isSecondPass = moved !== null && range.cursor.startsWith(MOVED_FILES);
  if (!isSecondPass) {
    const deletions = id !== undefined ? { id } : atMs === undefined ? 'latest' : undefined;
    const page = await core.index.restorableVersions({ ...range, atMs, deletions });
    const rows = new Set(page.rows.filter((row) => 'name' in row));
    await forEachBounded([...rows], PARALLEL_NAMES, async (row) => {
      if (await moved?.hasFollowed(row)) rows.delete(row);
    });
    await run([...rows]);
    if (moved === null || page.next !== null) return { ...result.summary, next: page.next, horizon };
  }
  const marker = isSecondPass ? Buffer.from(range.cursor.slice(MOVED_FILES.length), 'base64url').toString() : '';
  const { rows, next } = await moved!.list(marker);
  await run(rows.flatMap(({ deleted }) => deleted ?? []));
  await run(
    rows.flatMap(({ name, earlier }) => (earlier && !result.skipped.has(name) ? { ...earlier, to: name } : [])),
  );
  return { ...result.summary, next: next && MOVED_FILES + Buffer.from(next).toString('base64url'), horizon };
}

class RestoreResult {
  /** A moved file may take two steps, and counts once. */
  readonly restored = new Set<string>();
  readonly skipped = new Map<string, SkippedObject>();
  readonly widened = new Set<string>();
  returned = 0;

  skip(name: string, cause: Omit<SkippedObject, 'name'>): void {
    this.skipped.set(name, { name, ...cause });
    this.restored.delete(name);
  }

  get summary() {
    const skipped = [...this.skipped.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
    const widened = this.widened.intersection(this.restored).size;
    return { restored: this.restored.size, skipped, returned: this.returned, widened };
  }
}

function restoreRows(context: ContainerContext, rows: readonly Row[], restore: Restore, result: RestoreResult) {
  const { core, resource } = context;
  const rights = restore.returnsAccess && isOwner(context) ? rightsAt(forPrefix(context, '')) : undefined;
  const { account, container } = resource;
  const request = { account, container, mayExpose: restore.mayExpose, access: { keepsAccess: true, rights } };
  return runBulkChange(context, rows.length, async () => {
    const deleted: Undeletion[] = [];
    await forEachBounded(rows, PARALLEL_NAMES, async (row) => {
      core.origin?.keepAlive();
      const outcome = await checkOrCopy(context, row, restore).catch(outcomeOf);
      if (outcome === 'unchanged') return;
      result.restored.add(row.to ?? row.name);
      if (outcome === 'copied') return;
      if ('reason' in outcome) result.skip(row.to ?? row.name, outcome);
      else deleted.push(outcome);
    });
    await forEachBounded(batchesOf(deleted, CHANGED_AT_ONCE), PARALLEL_CALLS, async (targets) => {
      core.origin?.keepAlive();
      for (const [index, outcome] of (await core.index.undelete({ ...request, targets })).entries()) {
        const skip = skipOf(outcome);
        if (skip !== null) result.skip(targets[index]!.name, skip);
        else if (outcome && 'returned' in outcome) {
          result.returned += outcome.returned;
          if (outcome.isWidened) result.widened.add(targets[index]!.name);
        }
      }
    });
  });
}

function skipOf(result: UndeleteResult): Omit<SkippedObject, 'name'> | null {
  if (result === false) return { reason: 'changed' };
  if ('refused' in result) return { reason: result.refused };
  return 'exposedBy' in result ? { reason: 'would-expose', path: result.exposedBy } : null;
}

async function checkOrCopy(bucket: ContainerContext, row: Row, restore: Restore): Promise<Outcome> {
  const context = await versionContext(bucket, row, row.isManifest);
  enforceEffect(context, 'read-version');
  const { name, version, markers, insertions, deletion } = row;
  const to = row.to ?? restore.to ?? name;
  const isInPlace = to === name && row.to === undefined;
  const target = isInPlace ? context : await inspectOther(bucket, { ...context.resource, name: to });
  enforceEffect(target, 'write');
  const current = isInPlace ? row.current : target.found.object;
  if (deletion && current !== null) return { reason: 'taken' };
  const newest = row.to === undefined ? row.newest : numberOf(target.found.object ?? {});
  if (newest > restore.horizon) return { reason: 'changed' };
  if (row.lostShare !== null && restore.mayExpose) enforceEffect(context, 'grant-access');
  if (await gainsBucketReader(context, row, to)) {
    if (!restore.mayExpose) return { reason: 'would-expose', path: '' };
    restore.widened.add(row.to ?? name);
  }
  const segments = row.isManifest ? await restoreSegments(context, restore.mayExpose) : 'current';
  if (segments === 'exposed') return { reason: 'would-expose', path: '' };
  if (typeof segments === 'object') return { reason: 'missing-segment', path: segments.missing };
  if (row.isSameManifest && isInPlace && segments === 'current') return 'unchanged';
  const asManifest = segments === 'current' && (await restore.twins.admit(context, row, to));
  // With its original time, the object would soon be deleted by the same lifecycle rule again.
  const expiry = currentExpiry(restore.rules, row, row.modifiedAtMs);
  const needsCopy = !asManifest || (expiry !== null && expiry.atMs <= context.wallMs + DAY_MS);
  // A policy that protects versions also protects delete markers.
  if (isInPlace && markers.length > 0 && !needsCopy && allowsEffect(context, 'destroy-version'))
    return { name, version, markers, insertions };
  // The copy would replace the `null` version.
  if (context.found.container?.versioning !== 'enabled') return { reason: 'versioning-suspended' };
  if (deletion && !row.isManifest && !row.isSnapshot)
    return { name, version, markers, insertions, move: { marker: deletion.marker, to } };
  // The copy would have the rights of this user instead of those of the manifest's writer.
  if (row.isManifest && segments === 'current' && context.found.object?.writer !== writerOf(context).writer)
    return { reason: 'other-writer' };
  return copyVersion(context, { ...row, current }, { to, asManifest }, restore);
}

async function copyVersion(
  context: ObjectContext,
  { name, version, current, readers, to: movedTo }: Row,
  { to, asManifest }: { readonly to: string; readonly asManifest: boolean },
  { locate, mayExpose, widened }: Restore,
): Promise<Outcome> {
  const [newReader] = readers === undefined ? [] : findNewReaders({ to: await locate(to), had: readers });
  if (newReader !== undefined && !mayExpose) return { reason: 'would-expose', path: newReader.path };
  const conditions =
    current === null
      ? { noneMatch: ['*'] }
      : { match: [current.etag], unmodifiedSinceMs: exactTime(current.modifiedAtMs) };
  const metadata = { headers: {}, contentType: null, deleteAt: null, isFresh: false };
  // With a key of its own, the target is looked up: the context has the old version instead of the current object.
  const ends = { from: context.resource, to: { ...context.resource, name: to }, version, asManifest };
  const exposure = mayExpose ? 'allow' : 'refuse';
  await copyObject({ ...context, trace: undefined }, { ...ends, exposure, keepsClass: true }, ({ bytes }) => ({
    ...metadata,
    conditions,
    fromConditions: {},
    range: { start: 0, end: bytes },
  }));
  if (newReader !== undefined) widened.add(movedTo ?? name);
  return 'copied';
}

function outcomeOf(error: unknown): Outcome {
  if (!(error instanceof ObjectError)) throw error;
  if (error.reason === 'move-exposes') return { reason: 'would-expose' };
  return { reason: error.reason === 'unmet' || error.reason === 'no-object' ? 'changed' : error.reason };
}
