/** What the visitor of a public link can read. Every refusal is `no-object`, so hidden names seem to be missing. */

import { LISTED_AT_ONCE, type ListedObject, type StatResult } from '../calls.ts';
import type { ObjectKey } from '../core/keys.ts';
import type { Subdirectory } from '../core/listing.ts';
import { isManifest, MANIFEST_HEADER, parseDynamicManifest } from '../core/manifests.ts';
import { MAX_NAME_BYTES, type ObjectRecord } from '../core/records.ts';
import type { StoredObject } from '../data/stored-object.ts';
import { objectsIn } from '../packed-list.ts';
import type { ConditionValues } from '../policy/conditions.ts';
import { activeLink, type Link, parseLink } from '../sharing/links.ts';
import { folderPrefix, isFolderMarker } from '../sharing/paths.ts';
import { chargeTo, isAllowed, isOwner, type ObjectCore, traceAdmission, withConditionValues } from './context.ts';
import { openLargeObjectAsWriter } from './large/open.ts';
import { SegmentError } from './large/segments.ts';
import { findWriter } from './large/writer.ts';
import type { ObjectContext } from './objects.ts';
import { getOwnContent } from './own-content.ts';
import { readPages } from './pacing.ts';
import { withPolicy } from './policy-lookups.ts';
import { countAnonymousRequest } from './rate-limit.ts';
import type { RequestTrace } from './trace.ts';
import { ObjectError } from './types.ts';

const TOKEN = /^[0-9a-f]{40}$/;
/** Browsers and download tools would resolve such a name to a place outside the folder. */
const DOT_SEGMENT = /(^|\/)\.\.?(\/|$)/;
/** Bounds the index calls for one page of a folder in which a policy denies most names. */
const MAX_CALLS_PER_PAGE = 20;

/** The resource is the published path. */
export interface LinkContext extends ObjectContext {
  readonly link: Link;
}

export interface LinkedPage {
  /** The names are relative to the listed folder. */
  readonly rows: readonly (ListedObject | Subdirectory)[];
  /** The marker of the next page, or null. */
  readonly next: string | null;
}

export async function openLink(
  core: ObjectCore,
  token: string,
  conditionValues?: ConditionValues,
  trace?: RequestTrace,
): Promise<LinkContext> {
  const context = await findLink(core, token, conditionValues, trace);
  await countAnonymousRequest(core, context.resource.account);
  return context;
}

/** For a long request, which must end with its link. It does not count as another request. */
export const reopenLink = ({ core, link, conditionValues, trace }: LinkContext): Promise<LinkContext> =>
  findLink(core, link.token, conditionValues, trace);

async function findLink(
  core: ObjectCore,
  token: string,
  conditionValues: ConditionValues | undefined,
  trace: RequestTrace | undefined,
): Promise<LinkContext> {
  const resource = TOKEN.test(token) ? await core.index.findLink({ token }) : null;
  const found = resource && (await core.index.lookShared({ ...resource, reader: null }));
  const link = activeLink(found?.sharing?.link ?? '', core.clock.wallMs());
  if (!resource || !found || link?.token !== token || !(await core.authentication.isOpen(resource.account)))
    throw new ObjectError('no-object');
  return {
    core,
    link,
    credentials: { token: undefined, isSignedWith: null, referer: undefined },
    principal: { identity: null, temporaryUrl: null, referer: undefined, link: resource },
    action: 'read',
    conditionValues,
    resource,
    found: await withPolicy(core.index, resource, found),
    wallMs: core.clock.wallMs(),
    openedMs: core.clock.nowMs(),
    trace,
  };
}

/**
 * `path` is relative to the folder of a folder link, and null for the link of an object. Segments are read with the
 * rights of the manifest's writer.
 */
export async function getLinkedObject(opened: LinkContext, path: string | null): Promise<StoredObject> {
  if (opened.link.isFolder !== (path !== null)) throw new ObjectError('no-object');
  const context = path === null ? opened : await openBelow(opened, nameOf(opened, path));
  if (context === null || !isAllowed(context, 'read')) throw new ObjectError('no-object');
  admit(context);
  const own = await getOwnContent(context);
  if (path !== null && isEmptyMarker(own)) throw new ObjectError('no-object');
  if (own.record === undefined || !isManifest(own.record)) return own;
  const large = await openLargeObjectAsWriter(context.core, context.resource, own.record, context);
  return path === null ? large : confineSegments(opened, own.record, large);
}

/** Lists one level of a folder link. `path` is empty or ends with a slash, and `limit` is at least 1. */
export async function listLinkedFolder(
  opened: LinkContext,
  path: string,
  { marker, limit }: { readonly marker: string; readonly limit: number },
): Promise<LinkedPage> {
  const { core, resource, link } = opened;
  const prefix = nameOf(opened, path);
  if (!mayList(opened, prefix)) throw new ObjectError('no-object');
  admit(opened);
  const rows: (ListedObject | Subdirectory)[] = [];
  let [after, calls, hasMore] = [marker && prefix + marker, 0, false];
  await readPages(opened, async () => {
    const size = calls++ === 0 ? Math.min(limit + 1, LISTED_AT_ONCE) : LISTED_AT_ONCE;
    const query = { prefix, delimiter: '/', marker: after, endMarker: '', reverse: false, limit: size };
    const packed = await core.index.linkedObjects({ ...resource, token: link.token, query });
    if (packed === null) throw new ObjectError('no-object');
    const page = objectsIn(packed);
    for (const row of page) {
      after = rowName(row);
      const name = after.slice(prefix.length);
      if (name !== '' && !DOT_SEGMENT.test(name) && isListed(opened, row))
        rows.push('subdir' in row ? { subdir: name } : { ...row, name });
    }
    hasMore = page.length === size;
    return hasMore && rows.length <= limit && calls < MAX_CALLS_PER_PAGE;
  });
  if (path !== '' && after === '') throw new ObjectError('no-object');
  if (rows.length > limit) return { rows: rows.slice(0, limit), next: rowName(rows[limit - 1]!) };
  return { rows, next: hasMore ? after.slice(prefix.length) : null };
}

const rowName = (row: ListedObject | Subdirectory) => ('subdir' in row ? row.subdir : row.name);

/** The marker `a` would disclose the name of a folder that the share of `a/` hides. */
const isEmptyMarker = (object: Pick<ListedObject, 'bytes' | 'contentType'>) =>
  object.bytes === 0 && isFolderMarker(object);

function admit(context: ObjectContext): void {
  chargeTo(context.core, context.resource.account);
  if (context.trace) traceAdmission(context.trace, context);
}

function nameOf({ resource }: LinkContext, path: string): string {
  const name = folderPrefix(resource.name) + path;
  if (DOT_SEGMENT.test(path) || Buffer.byteLength(name) > MAX_NAME_BYTES) throw new ObjectError('no-object');
  return name;
}

/** Returns the request as if the link were that of `name`. The index must confirm that the link reaches it. */
function retarget<Name extends string | null>(opened: LinkContext, name: Name, found?: StatResult) {
  const resource = { ...opened.resource, name };
  const principal = { ...opened.principal, link: resource };
  return { ...opened, principal, resource, found: found ?? { ...opened.found, object: null } };
}

/** Returns null unless the link reaches the name. One lookup has the link, the shares and the object. */
async function openBelow(opened: LinkContext, name: string): Promise<ObjectContext | null> {
  const { core, resource, link } = opened;
  const found = await core.index.lookShared({ ...resource, name, reader: null });
  if (!found.sharing?.folderLinks?.some((stored) => parseLink(stored)?.token === link.token)) return null;
  return retarget(opened, name, await withPolicy(core.index, resource, found));
}

function mayList(opened: LinkContext, prefix: string): boolean {
  const listing = withConditionValues(retarget(opened, null), { 's3:prefix': prefix, 's3:delimiter': '/' });
  return isAllowed(listing, 'read', 's3:ListBucket');
}

function isListed(opened: LinkContext, row: ListedObject | Subdirectory): boolean {
  if ('name' in row && isEmptyMarker(row)) return false;
  if (opened.found.policy === undefined) return true;
  return isAllowed(retarget(opened, rowName(row)), 'read') && ('name' in row || mayList(opened, row.subdir));
}

/**
 * Only owners publish, but any writer of the folder can store a manifest in it. Only an owner's manifest may therefore
 * have segments outside the folder, and none may have a segment that is hidden inside it.
 */
async function confineSegments(
  opened: LinkContext,
  manifest: ObjectRecord,
  object: StoredObject,
): Promise<StoredObject> {
  const identity = await findWriter(opened.core, manifest);
  const isByOwner = isOwner({ ...opened, principal: { identity, temporaryUrl: null, referer: undefined } });
  async function enforceReach(segment: Omit<ObjectKey, 'account'> | null): Promise<void> {
    if (segment === null) return;
    const { container, name } = opened.resource;
    const isInside = segment.container === container && segment.name.startsWith(folderPrefix(name));
    const context = isInside ? await openBelow(opened, segment.name) : null;
    const isReached = isInside ? context !== null && isAllowed(context, 'read') : isByOwner;
    if (!isReached) throw new SegmentError(segment, 'is a segment that the folder link does not reach');
  }
  const dynamic = parseDynamicManifest(manifest.headers[MANIFEST_HEADER] ?? '');
  await enforceReach(dynamic && { container: dynamic.container, name: dynamic.prefix });
  // The size and the ETag of a dynamic large object depend on all its segments, whichever of them a request reads.
  if (dynamic?.container === opened.resource.container && (await hidesAny(opened, dynamic.prefix)))
    throw new SegmentError({ ...opened.resource, name: object.name }, 'has a segment that the link does not reach');
  return {
    ...object,
    async *read(start, end) {
      for await (const segment of object.large!.segments({ start, end })) {
        await enforceReach(segment.key);
        yield* segment.object.read(segment.start, segment.end);
      }
    },
  };
}

/** Whether the folder has an object with this prefix that its link does not reach. */
async function hidesAny(opened: LinkContext, start: string): Promise<boolean> {
  const { core, resource, link } = opened;
  const { account, container } = resource;
  const folder = folderPrefix(resource.name);
  const prefix = folder.startsWith(start) ? folder : start;
  if (!prefix.startsWith(folder)) return false;
  let [marker, isHiding] = ['', false];
  await readPages(opened, async () => {
    const query = { prefix, marker, delimiter: '', endMarker: '', reverse: false, limit: LISTED_AT_ONCE };
    const { names } = await core.index.objects({ account, container, query });
    const linked = new Set((await core.index.linkedObjects({ ...resource, token: link.token, query }))?.names);
    isHiding = names.some((name) => !linked.has(name) || !isAllowed(retarget(opened, name), 'read'));
    marker = names.at(-1) ?? marker;
    return !isHiding && names.length === LISTED_AT_ONCE;
  });
  return isHiding;
}
