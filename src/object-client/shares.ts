/** Changes and lists the shares and public links of objects and folders. */
import { ArchipelagoError, forEachBounded } from '../base/portable.ts';
import { Container } from './container.ts';
import { checkGrantees, type Group, listGroups, parseGrantees, withGrantees, withoutGrantees } from './groups.ts';
import { formatLocation, type ObjectLocation } from './location.ts';
import { ACCOUNT_PREFIX, listPages, type Session, toHeader } from './protocol.ts';
import { expectStatus, headerOf } from './responses.ts';

const PARALLEL_LISTINGS = 16;

export interface Share {
  /** As `sync` and `share` take it. */
  readonly path: string;
  readonly read: readonly string[];
  readonly write: readonly string[];
  readonly publicUrl: string | null;
  /** The URL serves the names below the path. */
  readonly isFolderLink?: true;
  /** Absent for a permanent link. The time may have passed. */
  readonly publicExpiresAt?: string;
}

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
}

export interface ShareResult extends Share {
  /** The nearest share above the path. It decides only if the path has no grantees of its own. */
  readonly parent: Share | null;
  readonly warnings: string[];
}

interface ShareRow {
  name: string;
  x_object_sharing?: string;
  x_object_public?: string;
  x_object_public_kind?: string;
  x_object_public_expires?: string;
  x_object_allowed_to?: string;
}

type Path = Omit<ObjectLocation, 'isFolder'>;

const hasGrantees = ({ read, write }: Pick<Share, 'read' | 'write'>): boolean => read.length + write.length > 0;

/** A change that names nothing and revokes nothing only returns the share. */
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
  const change = await resolveGroups(session, location.account, given);
  const warnings: string[] = [];
  if (change.revokes) {
    // `a` and `a/` are two shares on the server. Whichever the user types, access to the folder must end.
    const before = await Promise.all(spellings.map((each) => getAccess(session, each)));
    for (const [index, share] of before.entries()) await revoke(session, spellings[index]!, share, change);
    for (const right of ['read', 'write'] as const) {
      const granted = before.flatMap((share) => share[right]);
      for (const grantee of withoutGrantees(given[right], granted))
        if (!isGroupOf(location.account, grantee, granted))
          warnings.push(`'${grantee}' was not in the ${right} list of ${formatLocation(path)}`);
    }
  } else if (hasGrantees(change) || change.isPublic) await grant(session, path, change);
  const [own, { parent, linkedFolders }] = await Promise.all([getAccess(session, path), findAbove(session, path)]);
  const { publicUrl, isFolderLink, publicExpiresAt } = await getShare(session, otherSpelling(path));
  const folderLink = own.publicUrl === null &&
    isFolderLink && { publicUrl, isFolderLink, ...(publicExpiresAt && { publicExpiresAt }) };
  const share = { ...own, ...folderLink };
  for (const folder of hasGrantees(share) ? [] : linkedFolders) {
    const until = folder.publicExpiresAt ? ` until ${folder.publicExpiresAt}` : '';
    warnings.push(`the public URL of ${folder.path} covers this path${until}; --read .none hides it`);
  }
  if (hasGrantees(share) && !(await exists(session, location)))
    warnings.push(`no object is at or below ${share.path} yet`);
  return { ...share, parent, warnings };
}

/** Returns the shares of the user's own account, and those of any account that name the user. */
export async function listShares(session: Session): Promise<ShareListing> {
  const [sharers, groups] = await Promise.all([listRows(session, []), listGroups(session).catch(ignoreUnshared)]);
  const accounts = new Set([session.account, ...sharers.map(({ name }) => name.replace(ACCOUNT_PREFIX, ''))]);
  const containers = await listEach(
    session,
    Array.from(accounts, (account) => [account]),
  );
  const paths = await listEach(
    session,
    containers.map(({ resource }) => resource),
  );
  const [shared, sharedWithMe]: [Share[], ReceivedShare[]] = [[], []];
  for (const { resource, row } of paths) {
    const [account = '', container = ''] = resource;
    const share = shareOf({ account, container, name: row.name }, row);
    const access = row.x_object_allowed_to;
    if (access === 'read' || access === 'write') sharedWithMe.push({ path: share.path, access });
    else if (account === session.account) shared.push(share);
  }
  return { shared, sharedWithMe, groups };
}

/** Lists several accounts or containers concurrently, and returns their rows in order. */
async function listEach(session: Session, parents: readonly (readonly string[])[]) {
  const listings: ShareRow[][] = [];
  await forEachBounded(parents.entries(), PARALLEL_LISTINGS, async ([index, parent]) => {
    listings[index] = await listRows(session, parent).catch(ignoreUnshared);
  });
  return parents.flatMap((parent, index) => listings[index]!.map((row) => ({ resource: [...parent, row.name], row })));
}

/** Qualifies the name of a group with its account. `AUTH_NAME` still means an account of the same name. */
async function resolveGroups(session: Session, account: string, change: ShareChange): Promise<ShareChange> {
  const [read, write] = [checkGrantees(change.read), checkGrantees(change.write)];
  // This also rejects a user who is no owner, to whom every path would seem unshared.
  const groups = await listGroups(session, account);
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
  const { read, write } = await getShare(session, path);
  const grants =
    hasGrantees(change) && sharingHeader(withGrantees(read, change.read), withGrantees(write, change.write));
  if (!change.isPublic) return update(session, path, { ...grants });
  const { expiresAfter } = change;
  const kind = (await isFolder(session, path)) ? 'folder' : 'true';
  if ((kind === 'folder' || expiresAfter !== undefined) && !('public_links' in session.info))
    throw new ArchipelagoError('unsupported-version', 'the gateway has no links for folders or with an expiry', {
      hint: 'ask the operator to upgrade the cluster, and to run `archipelago cluster upgrade --finish`',
    });
  const link = { 'x-object-public': expiresAfter === undefined ? kind : `${kind}; expires-after=${expiresAfter}` };
  // Whichever spelling the user types, a new expiry must apply to the link that the folder has.
  const isLinkedThere = kind === 'folder' && (await getShare(session, otherSpelling(path))).isFolderLink;
  if (!isLinkedThere) return update(session, path, { ...grants, ...link });
  await update(session, otherSpelling(path), link);
  if (grants) await update(session, path, grants);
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

async function revoke(session: Session, path: Path, share: Share, change: ShareChange): Promise<void> {
  const removed = hasGrantees(change) || change.isPublic ? change : { ...share, isPublic: true };
  const [read, write] = [withoutGrantees(share.read, removed.read), withoutGrantees(share.write, removed.write)];
  const headers = {
    ...(read.length + write.length < share.read.length + share.write.length && sharingHeader(read, write)),
    ...(removed.isPublic && share.publicUrl !== null && { 'x-object-public': 'false' }),
  };
  if (Object.keys(headers).length > 0) await update(session, path, headers);
}

function sharingHeader(read: readonly string[], write: readonly string[]) {
  const lists = Object.entries({ read, write }).filter(([, list]) => list.length > 0);
  return { 'x-object-sharing': toHeader(lists.map(([right, list]) => `${right}=${list.join(',')}`).join(';')) };
}

async function update(session: Session, path: Path, headers: Record<string, string>): Promise<void> {
  const resource = [path.account, path.container, path.name];
  const response = await session.send({ method: 'POST', resource, query: { update: '' }, headers });
  expectStatus(formatLocation(path), response, 202);
}

/** A name sorts before all others that it is a prefix of, so the first row decides. */
async function getShare(session: Session, path: Path): Promise<Share> {
  const query = { shared: '', prefix: path.name, limit: '1' };
  const page = await listPages<ShareRow>(session, formatLocation(path), [path.account, path.container], query).next();
  const row: ShareRow | undefined = page.value?.rows[0];
  return shareOf(path, row?.name === path.name ? row : { name: path.name });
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

function shareOf(path: Path, { x_object_sharing: sharing = '', x_object_public: publicUrl, ...row }: ShareRow): Share {
  const listOf = (right: string) =>
    parseGrantees(new RegExp(`(?:^|;)\\s*${right}\\s*=([^;]*)`).exec(sharing)?.[1] ?? '');
  return {
    path: formatLocation(path),
    read: listOf('read'),
    write: listOf('write'),
    publicUrl: publicUrl || null,
    ...(row.x_object_public_kind === 'folder' && { isFolderLink: true }),
    ...(row.x_object_public_expires && { publicExpiresAt: row.x_object_public_expires }),
  };
}

/** Lists the accounts, containers or paths that have shares. */
async function listRows(session: Session, resource: readonly string[]): Promise<ShareRow[]> {
  const query = resource.length > 0 ? { shared: '' } : {};
  const rows: ShareRow[] = [];
  for await (const page of listPages<ShareRow>(session, `object:/${resource.join('/')}`, resource, query))
    rows.push(...page.rows);
  return rows;
}

/** A member may not read its own account, and a share may end between two listings. */
function ignoreUnshared(error: unknown): [] {
  if (error instanceof ArchipelagoError && ['forbidden', 'not-found'].includes(error.code)) return [];
  throw error;
}
