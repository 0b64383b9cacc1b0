/** The gateway's side of copies and moves of hidden content. `readers/arrivals.ts` has the rule. */
import type { Commit } from '../calls.ts';
import type { Metadata } from '../core/copies.ts';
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
  if ([resource, target.resource].some(({ container }) => manifestBucketOf(container) !== null))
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

/**
 * rclone copies a large object segment by segment, and then stores a new manifest. The name of a new segment begins
 * with that of its manifest, so the shares of the manifest's bucket decide. No share can hide the future manifest.
 */
async function refuseSegmentExposure(source: ObjectContext, target: ObjectContext): Promise<void> {
  const container = manifestBucketOf(target.resource.container);
  const future = container === null ? target : await inspectOther(target, { ...target.resource, container });
  const { account, name } = future.resource;
  if (account === source.resource.account && readersOfObject(await locate(future), name).length === 0) return;
  for await (const key of findHiddenManifests(source))
    await refuseExposure(await inspectOther(source, key), future, {});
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
