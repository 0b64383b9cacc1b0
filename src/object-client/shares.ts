/** Changes and shows the shares and public links of objects and folders. */
import { ArchipelagoError, type ListedReader } from '../base/portable.ts';
import { Container } from './container.ts';
import { ignoreCodes } from './failures.ts';
import { checkGrantees, checkNewNames, type Group, listGroups, refuseMemberNames, withGrantees } from './groups.ts';
import { formatLocation, type ObjectLocation } from './location.ts';
import { completeHiding } from './older-revocations.ts';
import { ACCOUNT_PREFIX, type Session } from './protocol.ts';
import { fetchReaders } from './reader-lists.ts';
import { expectStatus, headerOf } from './responses.ts';
import { revokeAccess } from './revocations.ts';
import { withoutRemoved } from './share-listing.ts';
import { getShare, NO_USER, type Path, type Share, sharingHeader, updateShare } from './share-requests.ts';

export interface ShareChange {
  readonly read: readonly string[];
  readonly write: readonly string[];
  readonly isPublic: boolean;
  /** In seconds. Without it, a new link is permanent, and a working one keeps its expiry. */
  readonly expiresAfter?: number | 'never' | undefined;
  /** Removes what the other fields name, or everything if they name nothing, at and below the path. */
  readonly revokes: boolean;
}

export interface ShareResult extends Share {
  /** The nearest share above the path. It decides only if the path has no grantees of its own. */
  readonly parent: Share | null;
  /** All readers of the path, for any cause. Null if the gateway has not listed them. */
  readonly readers: readonly ListedReader[] | null;
  /** After a revocation. It is empty, because a revocation that leaves access inside the folder fails. */
  readonly inner?: readonly never[];
  readonly warnings: string[];
}

const hasGrantees = ({ read, write }: Pick<Share, 'read' | 'write'>): boolean => read.length + write.length > 0;

/** Next to other entries, `.none` would hide nothing. */
const hides = (change: ShareChange): boolean =>
  !change.revokes && hasGrantees(change) && [...change.read, ...change.write].every((entry) => entry === NO_USER);

/** A change that names nothing and revokes nothing only returns the share. */
export async function changeShare(
  session: Session,
  location: ObjectLocation,
  change: ShareChange,
): Promise<ShareResult> {
  if (location.name === '')
    throw new ArchipelagoError('invalid-argument', `${formatLocation(location)} is a bucket`, {
      hint: 'share an object or a folder in it, or set the ACLs of the bucket with `swift post`',
    });
  const { isFolder: _, ...stem } = location;
  // This also rejects a user who is no owner, to whom every path would seem unshared.
  const groups = await listGroups(session, location.account);
  const path = (await findSharedSpelling(session, stem)) ?? (location.isFolder ? otherSpelling(stem) : stem);
  const warnings = change.revokes ? await revoke(session, stem, change) : [];
  if (!change.revokes && (hasGrantees(change) || change.isPublic))
    await grant(session, path, resolveGroups(groups, location.account, change));
  if (hides(change)) await completeHiding(session, path);
  const [own, { parent, linkedFolders }] = await Promise.all([getAccess(session, path), findAbove(session, path)]);
  const twin = await getShare(session, otherSpelling(path));
  const { publicUrl, isFolderLink, publicExpiresAt } = twin;
  const folderLink = own.publicUrl === null &&
    isFolderLink && { publicUrl, isFolderLink, ...(publicExpiresAt && { publicExpiresAt }) };
  const listed = await fetchReaders(session, path).catch(ignoreCodes('forbidden'));
  // The list is that of the share that decides.
  const present = (each: Share) => withoutRemoved(each, listed && [...listed.readers, ...listed.denied]);
  const share = { ...present(own), ...folderLink };
  for (const folder of hasGrantees(share) ? [] : linkedFolders) {
    const until = folder.publicExpiresAt ? ` until ${folder.publicExpiresAt}` : '';
    warnings.push(`the public URL of ${folder.path} covers this path${until}; --read .none hides it`);
  }
  if (hasGrantees(share) && !(await exists(session, location)))
    warnings.push(`no object is at or below ${share.path} yet`);
  const above = parent && (hasGrantees(own) ? parent : present(parent));
  return { ...share, parent: above, readers: listed?.readers ?? null, ...(change.revokes && { inner: [] }), warnings };
}

/** `a` and `a/` are two shares, and `a/` is the nearer one. Returns the one that decides for a folder, or null. */
async function findSharedSpelling(session: Session, stem: Path): Promise<Path | null> {
  for (const path of [otherSpelling(stem), stem]) {
    if (!hasGrantees(await getShare(session, path))) continue;
    const kind = await new Container(session, stem.account, stem.container).probe(stem.name);
    return kind === 'object' ? null : path;
  }
  return null;
}

/** Returns warnings. */
async function revoke(session: Session, path: Path, change: ShareChange): Promise<string[]> {
  const isComplete = !hasGrantees(change) && !change.isPublic;
  const [read, write] = [isComplete ? 'all' : checkGrantees(change.read), checkGrantees(change.write)] as const;
  const unmatched = await revokeAccess(session, path, { read, write, links: isComplete || change.isPublic });
  await refuseMemberNames(session, path.account, unmatched);
  return unmatched.map((entry) => `no share at or below ${formatLocation(path)} gave '${entry}' that access`);
}

/** Qualifies the name of a group with its account. `AUTH_NAME` still means an account of the same name. */
function resolveGroups(groups: readonly Group[], account: string, change: ShareChange): ShareChange {
  const [read, write] = [checkGrantees(change.read), checkGrantees(change.write)];
  const resolve = (grantee: string) =>
    groups.some(({ name }) => name === grantee.toLowerCase())
      ? `${ACCOUNT_PREFIX}${account}:${grantee.toLowerCase()}`
      : grantee;
  return { ...change, read: read.map(resolve), write: write.map(resolve) };
}

async function grant(session: Session, path: Path, change: ShareChange): Promise<void> {
  await checkNewNames(session, path.account, [...change.read, ...change.write]);
  const update = (more: Record<string, string>) =>
    updateShare(session, async () => {
      if (!hasGrantees(change)) return { path, headers: more };
      const expected = await getShare(session, path);
      const grants = hides(change)
        ? sharingHeader([NO_USER], [])
        : sharingHeader(withGrantees(expected.read, change.read), withGrantees(expected.write, change.write));
      return { path, headers: { ...grants, ...more }, expected };
    });
  if (!change.isPublic) return update({});
  const { expiresAfter } = change;
  const kind = (await isFolder(session, path)) ? 'folder' : 'true';
  const link = { 'x-object-public': expiresAfter === undefined ? kind : `${kind}; expires-after=${expiresAfter}` };
  // Whichever spelling the user types, a new expiry must apply to the link that the folder has.
  const isLinkedThere = kind === 'folder' && (await getShare(session, otherSpelling(path))).isFolderLink;
  if (!isLinkedThere) return update(link);
  await updateShare(session, async () => ({ path: otherSpelling(path), headers: link }));
  await update({});
}

const otherSpelling = ({ name, ...path }: Path): Path => ({
  ...path,
  name: name.endsWith('/') ? name.slice(0, -1) : `${name}/`,
});

/** A name of both a file and a folder means the file, unless it ends with a slash or has a folder link. */
async function isFolder(session: Session, path: Path): Promise<boolean> {
  if ((await getShare(session, path)).isFolderLink) return true;
  const name = path.name.replace(/\/$/, '');
  const container = new Container(session, path.account, path.container);
  const object = await container.stat(name);
  if (typeof object !== 'string' && object.isFolderMarker) return true;
  if (object !== 'missing' && name === path.name) return false;
  if (await container.hasObjects(`${name}/`)) return true;
  throw new ArchipelagoError('not-found', `there is no object or folder ${formatLocation(path)}`, {
    hint: 'upload it before you publish it',
  });
}

/** Like `getShare`, but also finds an object that S3's ACL has made public, which no listing shows. */
async function getAccess(session: Session, path: Path): Promise<Share> {
  const share = await getShare(session, path);
  if (share.publicUrl !== null) return share;
  const resource = [path.account, path.container, path.name];
  const response = await session.send({ method: 'HEAD', resource, query: { 'multipart-manifest': 'get' } });
  expectStatus(formatLocation(path), response, 200, 403, 404);
  return { ...share, publicUrl: headerOf(response, 'x-object-public') };
}

/** Returns the nearest share above the path, and the folders up to it that have a link. */
async function findAbove(session: Session, path: Path) {
  const linkedFolders: Share[] = [];
  const above = Array.from(path.name.matchAll(/\//g), ({ index }) => [index, index + 1]).flat();
  for (const length of above.filter((each) => each > 0 && each < path.name.length).reverse()) {
    const share = await getShare(session, { ...path, name: path.name.slice(0, length) });
    const isOtherFolder = path.name.slice(length) !== '/';
    if (share.isFolderLink && isOtherFolder) linkedFolders.push(share);
    if (hasGrantees(share)) return { parent: share, linkedFolders };
  }
  return { parent: null, linkedFolders };
}

async function exists(session: Session, { account, container, name }: Path): Promise<boolean> {
  const bucket = new Container(session, account, container);
  return (await bucket.stat(name)) !== 'missing' || bucket.hasObjects(`${name}/`);
}
