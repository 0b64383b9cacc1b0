/** Changes and lists the shares and public links of objects and folders. */
import { ArchipelagoError } from '../base/portable.ts';
import { Container } from './container.ts';
import { warningFor } from './failures.ts';
import { checkGrantees, type Group, listGroups, withGrantees, withoutGrantees } from './groups.ts';
import { listInnerShares, type Revocation, remainingAccess, revokeInside, revokeInTrash } from './inner-shares.ts';
import { listMembers } from './keys.ts';
import { formatLocation, type ObjectLocation } from './location.ts';
import { ACCOUNT_PREFIX, type Session } from './protocol.ts';
import { expectStatus, headerOf } from './responses.ts';
import {
  getShare,
  ignoreUnshared,
  listShareRows,
  listSharers,
  NO_USER,
  type Path,
  type Share,
  shareOf,
  sharingHeader,
  updateShare,
} from './share-requests.ts';

const MAX_NAMED = 20;

interface ReceivedShare {
  readonly path: string;
  readonly access: 'read' | 'write';
}

export interface ShareListing {
  readonly shared: readonly Share[];
  readonly sharedWithMe: readonly ReceivedShare[];
  readonly groups: readonly Group[];
}

export interface ShareChange {
  readonly read: readonly string[];
  readonly write: readonly string[];
  readonly isPublic: boolean;
  /** In seconds. Without it, a new link is permanent, and a working one keeps its expiry. */
  readonly expiresAfter?: number | 'never' | undefined;
  /** Removes what the other fields name, or everything if they name nothing. */
  readonly revokes: boolean;
  /** Also revokes in the shares and links below the path. */
  readonly isRecursive?: boolean;
}

export interface ShareResult extends Share {
  /** The nearest share above the path. It decides only if the path has no grantees of its own. */
  readonly parent: Share | null;
  /** After a revocation: the parts of the shares and links below the path that still give that access. */
  readonly inner?: readonly Share[];
  readonly warnings: string[];
}

const hasGrantees = ({ read, write }: Pick<Share, 'read' | 'write'>): boolean => read.length + write.length > 0;

/** A change that names nothing and revokes nothing only returns the share. */
// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: this function is older than the limit.
export async function changeShare(
  session: Session,
  location: ObjectLocation,
  given: ShareChange,
): Promise<ShareResult> {
  if (location.name === '')
    throw new ArchipelagoError('invalid-argument', `${formatLocation(location)} is a bucket`, {
      hint: 'share an object or a folder in it, or set the ACLs of the bucket with `swift post`',
    });
  const spellings = [location.name, `${location.name}/`].map((name) => ({ ...location, name }));
  const path = spellings[location.isFolder ? 1 : 0]!;
  // This also rejects a user who is no owner, to whom every path would seem unshared.
  const groups = await listGroups(session, location.account);
  const change = resolveGroups(groups, location.account, given);
  const warnings: string[] = [];
  const revocation = revocationOf(change);
  const findRemaining = (share: Share) => remainingAccess({ account: location.account, groups }, share, revocation);
  let hadGrantees = false;
  if (change.revokes) {
    // `a` and `a/` are two shares on the server. Whichever the user types, access to the folder must end.
    const before = await Promise.all(spellings.map((each) => getShare(session, each)));
    for (const each of spellings) await updateShare(session, () => planRevocation(session, each, change));
    hadGrantees = before.some(hasGrantees);
    await (change.isRecursive ? revokeInside : revokeInTrash)(session, location, revocation);
    for (const right of change.isRecursive ? [] : (['read', 'write'] as const)) {
      const granted = before.flatMap((share) => share[right]);
      for (const grantee of withoutGrantees(given[right], granted))
        if (!isGroupOf(location.account, grantee, granted))
          warnings.push(`'${grantee}' was not in the ${right} list of ${formatLocation(path)}`);
    }
  } else if (hasGrantees(change) || change.isPublic) await grant(session, path, change);
  const [own, { parent, linkedFolders }] = await Promise.all([getAccess(session, path), findAbove(session, path)]);
  const twin = await getShare(session, otherSpelling(path));
  const { publicUrl, isFolderLink, publicExpiresAt } = twin;
  const folderLink = own.publicUrl === null &&
    isFolderLink && { publicUrl, isFolderLink, ...(publicExpiresAt && { publicExpiresAt }) };
  const share = { ...own, ...folderLink };
  for (const folder of hasGrantees(share) ? [] : linkedFolders) {
    const until = folder.publicExpiresAt ? ` until ${folder.publicExpiresAt}` : '';
    warnings.push(`the public URL of ${folder.path} covers this path${until}; --read .none hides it`);
  }
  if (hasGrantees(share) && !(await exists(session, location)))
    warnings.push(`no object is at or below ${share.path} yet`);
  if (!change.revokes) {
    warnings.push(...(await memberNameWarnings(session, location.account, [...change.read, ...change.write])));
    return { ...share, parent, warnings };
  }
  const deciding = [share, twin].find(hasGrantees) ?? parent ?? share;
  const kept = findRemaining({ ...deciding, publicUrl: null });
  if (hadGrantees && ![share, twin].some(hasGrantees) && admitsUsers(deciding))
    warnings.push(`without its last grant, the path is open to the users of ${deciding.path}; --read .none hides it`);
  else if (kept !== null) warnings.push(`the access continues through ${describeAccess(kept)}`);
  const inner = (await listInnerShares(session, location)).flatMap(({ name: _, ...each }) => findRemaining(each) ?? []);
  return { ...share, parent, inner, warnings: [...warnings, ...innerWarnings(inner, change)] };
}

/** A name without a colon is an account, which may belong to another tenant. */
export async function memberNameWarnings(session: Session, account: string, entries: readonly string[]) {
  const names = entries.filter((entry) => /^[^:.*][^:]*$/.test(entry));
  if (names.length === 0 || account !== session.account) return [];
  return listMembers(session).then(
    (members) =>
      members
        .filter(({ name }) => names.includes(name))
        .map(({ name }) => `'${name}' is an account; for your member, revoke it and grant to ${account}:${name}`),
    (error: unknown) => [warningFor('the names of your members')(error)],
  );
}

const admitsUsers = ({ read, write }: Share): boolean => [...read, ...write].some((entry) => entry !== NO_USER);

function revocationOf(change: ShareChange): Revocation {
  const isComplete = !hasGrantees(change) && !change.isPublic;
  return { read: isComplete ? 'all' : change.read, write: change.write, endsLinks: isComplete || change.isPublic };
}

function describeAccess({ path, read, write, publicUrl }: Share): string {
  return `${path} (${[...new Set([...read, ...write]), ...(publicUrl === null ? [] : ['public URL'])].join(', ')})`;
}

function innerWarnings(inner: readonly Share[], { isRecursive }: ShareChange): string[] {
  if (inner.length === 0) return [];
  const named = inner.slice(0, MAX_NAMED).map((share) => `the access continues through ${describeAccess(share)}`);
  const more = inner.length > MAX_NAMED ? [`and through ${inner.length - MAX_NAMED} more paths in the folder`] : [];
  const remedy = isRecursive
    ? 'these entries also admit other users, so revoke each by its own name, or change its group'
    : 'these paths have shares or links of their own; repeat the command with --recursive to revoke there too';
  return [...named, ...more, remedy];
}

/** Returns the shares of the user's own account, and those of any account that name the user. */
export async function listShares(session: Session): Promise<ShareListing> {
  const [sharers, groups] = await Promise.all([listSharers(session), listGroups(session).catch(ignoreUnshared)]);
  const [shared, sharedWithMe]: [Share[], ReceivedShare[]] = [[], []];
  for (const { path, row } of await listShareRows(session, new Set([session.account, ...sharers]))) {
    const share = shareOf(path, row);
    const access = row.x_object_allowed_to;
    if (access === 'read' || access === 'write') sharedWithMe.push({ path: share.path, access });
    else if (path.account === session.account) shared.push(share);
  }
  return { shared, sharedWithMe, groups };
}

/** Qualifies the name of a group with its account. `AUTH_NAME` still means an account of the same name. */
function resolveGroups(groups: readonly Group[], account: string, change: ShareChange): ShareChange {
  const [read, write] = [checkGrantees(change.read), checkGrantees(change.write)];
  const resolve = (grantee: string) => {
    const qualified = `${ACCOUNT_PREFIX}${account}:${grantee.toLowerCase()}`;
    // The group may have been removed since it was named in the share.
    if (change.revokes) return [grantee, qualified];
    return groups.some(({ name }) => name === grantee.toLowerCase()) ? qualified : grantee;
  };
  return { ...change, read: read.flatMap(resolve), write: write.flatMap(resolve) };
}

function isGroupOf(account: string, name: string, grantees: readonly string[]): boolean {
  return withoutGrantees([`${account}:${name.toLowerCase()}`], grantees).length === 0;
}

async function grant(session: Session, path: Path, change: ShareChange): Promise<void> {
  const update = (more: Record<string, string>) =>
    updateShare(session, async () => {
      if (!hasGrantees(change)) return { path, headers: more };
      const expected = await getShare(session, path);
      const grants = sharingHeader(
        withGrantees(expected.read, change.read),
        withGrantees(expected.write, change.write),
      );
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

async function planRevocation(session: Session, path: Path, change: ShareChange) {
  const share = await getAccess(session, path);
  const removed = hasGrantees(change) || change.isPublic ? change : { ...share, isPublic: true };
  const [read, write] = [withoutGrantees(share.read, removed.read), withoutGrantees(share.write, removed.write)];
  const hasChanged = read.length + write.length < share.read.length + share.write.length;
  // The removal of one user must not publish the path. Only that of the whole share, or of `.none`, does so.
  const losesLastUser = hasChanged && read.length + write.length === 0 && removed === change && admitsUsers(share);
  const staysHidden = losesLastUser && (await findAbove(session, path)).linkedFolders.length > 0;
  const headers = {
    ...(hasChanged && sharingHeader(staysHidden ? [NO_USER] : read, write)),
    ...(removed.isPublic && share.publicUrl !== null && { 'x-object-public': 'false' }),
  };
  return { path, headers, expected: share };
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
