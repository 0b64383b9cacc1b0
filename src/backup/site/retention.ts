/** Removes runs, and the parts that no remaining run needs. `inheritance.ts` has the other half of the protocol. */
import type { BackupRemoval } from '../../api/backups/views.ts';
import { ArchipelagoError } from '../../base/index.ts';
import type { TargetContext } from '../context.ts';
import { hasGoodData } from '../groups.ts';
import { listHeaders } from '../history/list.ts';
import { isSharedPart, isVolumeBackup, runIdOf } from '../history/timeline.ts';
import { type Header, readHeader } from '../manifest.ts';
import { removeBackups } from '../prune/remove.ts';
import { sweepRestoreLeases } from '../restore-leases.ts';
import { hasCode, isUnreadable } from '../target/errors.ts';
import { partsOf, readCatalog } from './catalog.ts';
import { isWhole, runsOf } from './runs.ts';

/** Runs that keep starting during a sweep leave it to the next removal. */
const MAX_LISTINGS = 5;

/**
 * Returns the catalogs that a scheduled run may remove. Only finished runs count towards the retention. The last run
 * with intact objects stays, as do the last intact catalog and the last complete run with good data. `headers` are
 * oldest first.
 */
export function expiredCatalogs(
  headers: readonly Header[],
  current: { readonly scheduleId: string; readonly startedAt: string },
  keptRuns: (starts: string[]) => ReadonlySet<string>,
  damaged: ReadonlySet<string>,
): string[] {
  const all = runsOf(headers).filter(({ view }) => view.schedule?.id === current.scheduleId);
  const end = all.findLastIndex(({ view }) => view.startedAt === current.startedAt);
  const runs = end < 0 ? all : all.slice(0, end + 1);
  const finished = runs.filter(({ view }) => view.finishedAt !== null);
  const intact = finished.filter(({ manifests }) =>
    manifests.every((each) => isVolumeBackup(each) || !damaged.has(each.id)),
  );
  const withObjects = intact.filter(({ view }) => view.objects !== null);
  const startsOf = (some: typeof runs) => some.map(({ view }) => view.startedAt);
  // A run with damage or without objects still restores the rest, but must not displace a better one.
  const kept = new Set([finished, intact, withObjects].flatMap((some) => [...keptRuns(startsOf(some))]));
  const complete = intact.filter(({ view }) => view.isComplete);
  const whole = complete.filter(({ view }) => isWhole(view));
  const good = whole.filter(({ manifests }) => manifests.every((each) => hasGoodData(each) && !damaged.has(each.id)));
  const lastOfKinds = [complete, whole, good].map((some) => some.at(-1));
  return runs
    .slice(0, Math.max(0, runs.indexOf(intact.at(-1)!)))
    .filter((run) => !kept.has(run.view.startedAt) && !lastOfKinds.includes(run))
    .flatMap(({ catalogs }) => catalogs.map(({ id }) => id));
}

/** Like `removeBackups`, but also takes the ids of runs, and removes the parts that are no longer needed. */
export async function removeWithParts(
  ids: readonly string[],
  context: TargetContext,
  options: NonNullable<Parameters<typeof removeBackups>[2]> = {},
): Promise<BackupRemoval> {
  const { headers } = await listHeaders(context);
  const runIds = new Map(headers.map((header) => [header.id, runIdOf(header)]));
  return removeBackups(expandRuns(ids, headers), context, {
    ...options,
    leading: new Set(headers.flatMap(({ id, part }) => (part === 'catalog' ? id : []))),
    runOf: (id) => runIds.get(id) ?? null,
    findDependents: () => findDependents(context),
  });
}

/** A run needs no catalog here, so an interrupted removal can be repeated. */
function expandRuns(ids: readonly string[], headers: readonly Header[]): string[] {
  const byRun = Map.groupBy(
    headers.filter((header) => !isSharedPart(header)),
    runIdOf,
  );
  const parts = new Set(headers.filter(isSharedPart).map(({ id }) => id));
  return ids.flatMap((id) => {
    if (parts.has(id))
      throw new ArchipelagoError(
        'in-use',
        `${id} is a part of site backups, and goes with the last run that needs it`,
        {
          hint: '`archipelago backup runs` lists the runs, and `backup rm` takes their ids',
        },
      );
    return byRun.get(id)?.map((header) => header.id) ?? id;
  });
}

async function findDependents(context: TargetContext): Promise<{ ids: string[]; warnings: string[] }> {
  try {
    return { ids: await findUnneededParts(context), warnings: [] };
  } catch (error) {
    if (!isUnreadable(error)) throw error;
    return { ids: [], warnings: [`unused parts of site backups were kept, because ${error.message}; ${error.hint}`] };
  }
}

/** Lists until nothing is new, because one listing can miss both a new catalog and the removed one that it inherits. */
async function findUnneededParts(context: TargetContext): Promise<string[]> {
  let parts: Header[] | undefined;
  const known = new Set<string>();
  for (let listing = 0; listing < MAX_LISTINGS; listing++) {
    const { headers, unreadable } = await listHeaders(context);
    const catalogs = headers.filter(({ id, part }) => part === 'catalog' && !known.has(id));
    const runs = new Set(catalogs.map(runIdOf));
    parts = (parts ?? headers.filter(isSharedPart)).filter((part) => !runs.has(runIdOf(part)));
    for (const { id } of catalogs.reverse()) {
      if (parts.length === 0) break;
      known.add(id);
      const needed = await readNeededParts(id, context);
      parts = parts.filter((part) => !needed.has(part.id));
    }
    if (parts.length === 0) break;
    // This throws for a damaged header, which may be that of a catalog. An unfinished manifest needs nothing.
    for (const { id } of unreadable) await readHeader(context.target, id);
    if (listing === 0 || catalogs.length > 0) continue;
    const leases = await sweepRestoreLeases(context);
    return parts.flatMap((part) => (leases.has(part.id) || leases.has(runIdOf(part) ?? '') ? [] : part.id));
  }
  return [];
}

async function readNeededParts(id: string, context: TargetContext): Promise<Set<string>> {
  try {
    return new Set(partsOf(await readCatalog(id, context)));
  } catch (error) {
    if (hasCode(error, 'not-found', 'corrupt') && (await readHeader(context.target, id)) === null) return new Set();
    throw error;
  }
}
