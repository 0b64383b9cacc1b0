/** The gateway's side of copies and moves of hidden content. `readers/arrivals.ts` has the rule. */
import type { Commit } from '../calls.ts';
import type { Metadata } from '../core/copies.ts';
import type { ObjectKey } from '../core/keys.ts';
import { manifestBucketOf } from '../core/manifests.ts';
import { numberOf } from '../core/versions.ts';
import { findExposure, type NameAccess, sourcesAt } from '../readers/arrivals.ts';
import { readersOfObject } from '../readers/reader-list.ts';
import { NO_GRANT } from '../sharing/grants.ts';
import { isFile, pathsAbove, type SharedPath } from '../sharing/paths.ts';
import { inspectOther, isOwner } from './context.ts';
import { sharingOfWrite } from './effects.ts';
import { findHiddenManifests } from './large/hidden-manifests.ts';
import type { ObjectContext } from './objects.ts';
import { ObjectError } from './types.ts';

/** rclone stores segments in this folder of the manifest's bucket, if it must not use a second bucket. */
const SEGMENTS_FOLDER = '.file-segments/';

interface CopyTerms {
  /** The source is an old version. */
  readonly isOld: boolean;
  readonly object: Pick<Metadata, 'attributes'>;
  /** The result must not be hidden instead. */
  readonly refuses?: boolean;
}

/**
 * Returns the fields with which the index step protects the source. Below the level of `unaskedReaders`, the owner of
 * the index may ignore them, so the gateway refuses an exposure itself.
 */
export async function protectSource(
  source: ObjectContext,
  target: ObjectContext,
  { isOld, object, refuses }: CopyTerms,
): Promise<Pick<Commit, 'origin'>> {
  const { core, principal, resource, found } = source;
  const record = found.object;
  // A snapshot in the virtual container has no record and no share.
  if (record === null) return {};
  if ((placeOfManifest(resource) ?? placeOfManifest(target.resource)) !== null)
    await refuseSegmentExposure(source, target);
  if (!(await core.authentication.supports(principal.identity, 'unaskedReaders'))) {
    if (found.container?.hasShares && isFile(resource.name, record)) await refuseExposure(source, target, object);
    return {};
  }
  const file = found.container?.hasShares && { file: record.firstUpload ?? record.upload };
  const { account, container, name } = resource;
  const mayHide = !refuses && isOwner(target);
  return { origin: { account, container, name, ...(isOld ? { version: numberOf(record) } : file), mayHide } };
}

/** Returns a name at or below that of a segment's manifest, by the conventions of Swift clients. Null for any other. */
function placeOfManifest({ account, container, name }: ObjectKey): ObjectKey | null {
  const bucket = manifestBucketOf(container);
  if (bucket !== null) return { account, container: bucket, name };
  return name.startsWith(SEGMENTS_FOLDER) ? { account, container, name: name.slice(SEGMENTS_FOLDER.length) } : null;
}

/**
 * rclone copies a large object segment by segment, and then stores a new manifest, which no share can hide. The name of
 * a new segment begins with that of its manifest, so the readers of that name decide.
 */
async function refuseSegmentExposure(source: ObjectContext, target: ObjectContext): Promise<void> {
  const place = placeOfManifest(target.resource);
  const future = place === null ? target : await inspectOther(target, place);
  const access = await locate(future);
  // The link of a file does not cover the names below it.
  const linked = place === null ? [] : pathsAbove(place.name).filter((path) => access.find(path)?.link);
  const isForeign = access.account !== source.resource.account;
  const names = [access.name, ...linked].filter((name) => isForeign || readersOfObject(access, name).length > 0);
  if (names.length === 0) return;
  const refuseFrom = async (key: ObjectKey) => {
    const manifest = await inspectOther(source, key);
    for (const name of names) await refuseExposure(manifest, { ...future, resource: { ...future.resource, name } }, {});
  };
  // An unfinished upload has no manifest yet.
  const named = placeOfManifest(source.resource);
  if (named !== null) await refuseFrom(named);
  for await (const key of findHiddenManifests(source)) await refuseFrom(key);
}

async function refuseExposure(source: ObjectContext, target: ObjectContext, { attributes }: CopyTerms['object']) {
  if (attributes?.isPublic) return;
  const [from, to] = await Promise.all([locate(source), locate(target)]);
  const { grants = [], link } = sharingOfWrite(target) ?? {};
  // The share that the request sets decides instead of those above it.
  const own = grants.length > 0 && { name: to.name, link: to.find(to.name)?.link ?? '', isFolder: false };
  const find = (path: string) => (own && path === to.name ? { ...own, grants: [NO_GRANT] } : to.find(path));
  if (findExposure(sourcesAt(from, to), { ...to, find }, { link: Boolean(link) }))
    throw new ObjectError('move-exposes');
}

/** Looks up only the shared paths at and above the name. */
async function locate(context: ObjectContext): Promise<NameAccess> {
  const { core, resource, found } = context;
  const paths = new Map<string, SharedPath>();
  const lookUp = async (name: string) => {
    const { share, link = '' } = (await core.index.lookShared({ ...resource, name, reader: null })).sharing ?? {};
    paths.set(name, { name, isFolder: true, grants: share?.name === name ? share.grants : [], link });
  };
  if (found.container?.hasShares) await Promise.all(pathsAbove(resource.name).map(lookUp));
  return accessOf(context, (path) => paths.get(path));
}

/** An account counts as its admins at every feature level, which covers fewer other readers. */
export function accessOf(
  { resource, found, wallMs }: Pick<ObjectContext, 'resource' | 'found' | 'wallMs'>,
  find: NameAccess['find'],
): NameAccess {
  const headers = { accountHeaders: found.account?.headers ?? {}, containerHeaders: found.container?.headers ?? {} };
  return { ...resource, ...headers, policy: found.policy, find, wallMs, hasAdminShares: true };
}
