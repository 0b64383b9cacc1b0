/**
 * Operations on object versions. Only the owners of an account may list, read or delete old versions, unless a policy
 * names versions: overwriting or deleting an object must take its content from all who had access through an ACL, a
 * share or a temporary URL.
 */

import { LISTED_AT_ONCE, type ListedVersion, type Removed } from '../calls.ts';
import type { Conditions } from '../core/conditions.ts';
import type { ListQuery, Subdirectory } from '../core/listing.ts';
import { isManifest } from '../core/manifests.ts';
import { hasId, idOf, numberOf, type VersionId } from '../core/versions.ts';
import type { Permission } from '../policy/permissions.ts';
import { type ContainerContext, getContainer } from './containers.ts';
import { enforce, enforceListing, isAllowed, isVirtual, type RequestContext, withConditionValues } from './context.ts';
import { allowsEffect } from './effects.ts';
import { bypassOf } from './locks.ts';
import { getObject, type ObjectContext } from './objects.ts';
import { readPages } from './pacing.ts';
import { restoreSegments } from './trash/segments.ts';
import { ObjectError, unlessRefused } from './types.ts';

/** The most versions that `versionsOf` returns. */
const MAX_VERSIONS = 10_000;

/** Returns a context whose object is the version. A delete marker is only in `marker`. */
export async function openVersion(context: ObjectContext, version: VersionId) {
  const { core, resource, found } = context;
  enforce(context, 'read');
  if (isVirtual(core, resource)) {
    if (!hasId({}, version)) throw new ObjectError('no-object');
    return { ...context, marker: null };
  }
  const isCurrent = found.object !== null && hasId(found.object, version);
  if (isCurrent) return { ...context, marker: null };
  if (found.container?.versioning === undefined) return { ...context, found: { ...found, object: null }, marker: null };
  const permission = context.permission ?? 's3:GetObjectVersion';
  enforce(context, 'administer', permission);
  const record = await core.index.findVersion({ ...resource, version });
  const [object, marker] = record?.isMarker ? [null, record] : [record, null];
  const selected = { ...context, found: { ...found, object }, marker };
  // A policy can depend on the tags of the version.
  if (object !== null) enforce(selected, 'administer', permission);
  return selected;
}

/** Returns the id of the delete marker that hides the object, or null. */
export async function currentMarker(context: ObjectContext): Promise<VersionId | null> {
  if (context.found.container?.versioning === undefined || !isAllowed(context, 'read')) return null;
  const { account, container, name } = context.resource;
  const [newest] = (await context.core.index.versions({ account, container, query: versionsQuery(name, 1) })).rows;
  return newest !== undefined && 'name' in newest && newest.isMarker ? idOf(newest) : null;
}

/** No name has a zero byte, so this prefix selects the versions of one name. */
function versionsQuery(name: string, limit: number): ListQuery {
  return { limit, prefix: `${name}\0`, delimiter: '', marker: '', endMarker: '', reverse: false };
}

/** Deletes a version or a delete marker for good. */
export async function deleteVersion(
  context: ObjectContext,
  version: VersionId,
  conditions: Conditions,
  requestsBypass = false,
): Promise<Removed> {
  await enforceOnVersion(context, version, 's3:DeleteObjectVersion');
  await restoreSegmentsBelow(context, version);
  const removal = { ...context.resource, version, conditions, ...bypassOf(context, requestsBypass) };
  return unlessRefused(await context.core.index.removeVersion(removal));
}

/** Must precede a request that makes an old version current. Returns null unless that is a manifest. */
export async function restoreSegmentsOf(context: ObjectContext, version: VersionId) {
  const { core, resource, found } = context;
  const object = await core.index.findVersion({ ...resource, version });
  if (object === null || !isManifest(object) || !allowsEffect(context, 'write')) return null;
  return restoreSegments({ ...context, found: { ...found, object } }).catch((error: unknown) => {
    // The request itself decides whether its client needs a right to the segments.
    if (error instanceof ObjectError) return null;
    throw error;
  });
}

/** The deletion of a name's newest version makes its predecessor current. */
async function restoreSegmentsBelow(context: ObjectContext, version: VersionId): Promise<void> {
  const { core, resource, found } = context;
  if (found.container?.versioning === undefined || (found.object !== null && !hasId(found.object, version))) return;
  const { account, container, name } = resource;
  const { rows } = await core.index.versions({ account, container, query: versionsQuery(name, 2) });
  const [newest, previous] = rows.filter((row) => 'name' in row);
  if (previous !== undefined && hasId(newest!, version) && (previous.isDynamic || previous.sloEtag !== undefined))
    await restoreSegmentsOf(context, numberOf(previous));
}

/** Authorizes the listing, and returns the function that lists. `versionMarker` refers to the name in `marker`. */
export async function versionLister(context: ContainerContext) {
  enforce(context, 'administer', 's3:ListBucketVersions');
  const { account, container } = context.resource;
  return async (query: ListQuery, start?: VersionId): Promise<(ListedVersion | Subdirectory)[]> => {
    enforceListing(context, 'administer', query, 's3:ListBucketVersions');
    if (isVirtual(context.core, context.resource))
      return (await (await getContainer(context)).list(query)).map((row) =>
        'name' in row ? { ...row, isLatest: true } : row,
      );
    const all: (ListedVersion | Subdirectory)[] = [];
    if (query.limit === 0) return all;
    let [marker, versionMarker] = [query.marker, start];
    await readPages(context, async () => {
      const limit = Math.min(LISTED_AT_ONCE, query.limit - all.length);
      const page = { query: { ...query, limit, marker }, ...(versionMarker !== undefined && { versionMarker }) };
      const { rows, hasMore } = await context.core.index.versions({ account, container, ...page });
      all.push(...rows);
      const last = rows.at(-1);
      if (!hasMore || last === undefined) return false;
      [marker, versionMarker] = 'subdir' in last ? [last.subdir, undefined] : [last.name, numberOf(last)];
      return all.length < query.limit;
    });
    return all;
  };
}

/** Returns the newest `MAX_VERSIONS` versions of an object, newest first and without delete markers. */
export async function versionsOf(context: ObjectContext): Promise<ListedVersion[]> {
  const list = await versionLister(withConditionValues(context, { 's3:prefix': context.resource.name }));
  if (isVirtual(context.core, context.resource)) return [{ ...(await getObject(context)), isLatest: true }];
  const rows = await list(versionsQuery(context.resource.name, MAX_VERSIONS));
  const versions = rows.filter((row): row is ListedVersion => 'name' in row && !row.isMarker);
  if (versions.length === 0) throw new ObjectError(context.found.container === null ? 'no-container' : 'no-object');
  return versions;
}

export function enforceVersionAccess(context: RequestContext): void {
  enforce(context, 'administer', 'read-data');
}

/** A policy can depend on the tags of the version, which the context has only for the current one. */
export async function enforceOnVersion(context: ObjectContext, version: VersionId, permission?: Permission) {
  const { core, resource, found } = context;
  const object = found.policy === undefined ? found.object : await core.index.findVersion({ ...resource, version });
  enforce({ ...context, found: { ...found, object } }, 'administer', permission);
}
