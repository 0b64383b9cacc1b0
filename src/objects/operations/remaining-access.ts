/** Finds who still reaches a path after a revocation or a hiding. */
import { includesParty, type ListedReader, type Party, type ReaderRight } from '../../base/index.ts';
import { type ObjectKey, objectKey, prefixEnd } from '../core/keys.ts';
import { readersOfFolder, readersOfObject } from '../readers/reader-list.ts';
import { reservationFor } from '../sharing/exposure.ts';
import { EVERY_USER, isReservation } from '../sharing/grants.ts';
import { folderPrefix, isFile, type SharedPath } from '../sharing/paths.ts';
import { accessOfAudience, expandGroup, isWithin, type Revocation } from '../sharing/revocation.ts';
import { inspectOther } from './context.ts';
import { allowsEffect } from './effects.ts';
import { CHECKS_A_TURN } from './moves.ts';
import type { ObjectContext } from './objects.ts';
import { takeTurn } from './pacing.ts';
import { readSharedPaths } from './shared-paths.ts';
import { ObjectError } from './types.ts';

const ALL_NAMES = { marker: '', delimiter: '', endMarker: '', reverse: false };
const CHANGING: readonly ReaderRight[] = ['write', 'delete'];
const REACHING: readonly ReaderRight[] = ['read', 'versions', ...CHANGING];

export class AccessRemains extends ObjectError {
  /** Empty if a policy keeps the client from seeing them. */
  readonly readers: readonly ListedReader[];

  constructor(readers: readonly ListedReader[]) {
    super('access-remains');
    this.readers = readers;
  }
}

/** Returns the shared paths above, at and below the context's path, among others. */
export const readPathsAround = ({ core, resource }: ObjectContext): Promise<Map<string, SharedPath>> =>
  readSharedPaths(core, resource, resource.name.split('/')[0]);

/** Yields the objects at and below the path that have a public ACL. No index has them, so this scans the folder. */
export async function* findPublicObjects(context: ObjectContext): AsyncGenerator<string[]> {
  const { core, resource } = context;
  const { account, container, name } = resource;
  if ((await core.index.look(resource)).object?.attributes?.isPublic) yield [name];
  const [root, prefix] = [`/${account}/${container}/`, folderPrefix(name)];
  const start = objectKey({ ...resource, name: prefix });
  for (let from: string | null = Buffer.from(start).toString('base64'); from !== null; ) {
    const { paths, next } = await core.index.publicObjects({ account, isOld: false, from });
    yield paths.flatMap((path) => (path.startsWith(root + prefix) ? path.slice(root.length) : []));
    from = next !== null && Buffer.compare(Buffer.from(next, 'base64'), prefixEnd(start)) < 0 ? next : null;
    if (from !== null) await takeTurn(context);
  }
}

/** Throws `AccessRemains`. Temporary URLs do not count: they are the account's own credentials. */
export async function refuseRemainingAccess(
  opened: ObjectContext,
  revocation: Revocation,
  publicNames: readonly string[],
): Promise<void> {
  const context = await inspectOther(opened, opened.resource);
  const remaining = new Map<string, ListedReader>();
  for await (const reader of listReaders(context, publicNames)) {
    const key = JSON.stringify([reader.kind, reader.name, reader.cause, reader.path, reader.group]);
    if (!remaining.has(key) && (await isRevoked(context, reader, revocation))) remaining.set(key, reader);
  }
  if (remaining.size > 0) throw new AccessRemains(allowsEffect(context, 'read-access') ? [...remaining.values()] : []);
}

async function* listReaders(context: ObjectContext, publicNames: readonly string[]): AsyncGenerator<ListedReader> {
  const { core, resource, found, wallMs } = context;
  const { account, container, name } = resource;
  const paths = await readPathsAround(context);
  if (awaitsShare(resource, [...paths.values()])) throw new ObjectError('move-unfinished');
  const bucket = {
    ...{ account, container, wallMs, policy: found.policy },
    accountHeaders: found.account?.headers ?? {},
    containerHeaders: found.container?.headers ?? {},
    find: (path: string) => paths.get(path),
    // `isRevoked` checks the role of each user.
    hasAdminShares: true,
  };
  const query = { ...ALL_NAMES, prefix: folderPrefix(name), limit: 1 };
  const isFolder = (await core.index.objects({ account, container, query })).names.length > 0;
  const hasFile = isFile(name, found.object);
  // An ACL or a policy opens nothing at a path without objects.
  const counts = ({ cause }: ListedReader) =>
    cause === 'share' || cause === 'link' || (cause !== 'temporary-url' && (isFolder || hasFile));
  if (hasFile) yield* readersOfObject(bucket, name, found.object?.attributes).filter(counts);
  if (isFolder || !hasFile) yield* readersOfFolder(bucket, query.prefix).filter(counts);
  for (const each of publicNames) yield* readersOfObject(bucket, each, { isPublic: true }).filter(counts);
  const inner = [...paths.keys()].filter((path) => path.startsWith(query.prefix));
  for (const [index, path] of inner.entries()) {
    const readers = [...readersOfObject(bucket, path), ...readersOfFolder(bucket, folderPrefix(path))];
    yield* readers.filter((reader) => reader.path === path);
    if (index % CHECKS_A_TURN === 0) await takeTurn(context);
  }
}

/** The share of a folder that is moving here from elsewhere is at its old path, and would undo the revocation. */
function awaitsShare({ container, name }: ObjectKey, paths: readonly SharedPath[]): boolean {
  const related = paths.filter((path) => isWithin(path.name, name) || isWithin(name, path.name));
  const reservations = related.flatMap(({ grants }) => grants.filter(isReservation));
  if (reservations.length === 0) return false;
  const inner = related.filter((path) => isWithin(path.name, name));
  const revoked = new Set(inner.map((path) => reservationFor(container, path.name).audience));
  return reservations.some(({ audience }) => !revoked.has(audience));
}

async function isRevoked(context: ObjectContext, reader: ListedReader, revocation: Revocation): Promise<boolean> {
  const { kind, name, cause, rights } = reader;
  const { read, write, endsLinks, hides, kept } = revocation;
  const headers = context.found.account?.headers ?? {};
  if (!rights.some((right) => REACHING.includes(right))) return false;
  if (kind === 'link') return endsLinks;
  if (kind === 'user' && (await identityOf(context, name)) === null) return false;
  if (read === 'all' || (endsLinks && kind === 'anyone') || (hides && cause !== 'share')) return true;
  const left = kind === 'anyone' ? null : accessOfAudience(kept, kind === 'users' ? EVERY_USER : name, headers);
  const losesWrite = left !== 'write' && rights.some((right) => CHANGING.includes(right));
  const revoked = [...(left === null ? read : []), ...(losesWrite ? write : [])].flatMap((audience) =>
    expandGroup(audience, headers),
  );
  for (const audience of revoked) if (await overlaps(context, reader, audience)) return true;
  return false;
}

/** Whether the reader includes a user of the audience. The audience `*` overlaps only a reader that is as wide. */
async function overlaps(context: ObjectContext, reader: ListedReader, audience: string): Promise<boolean> {
  const [account = '', user] = audience.split(':');
  if (audience === EVERY_USER) return includesParty(reader, { kind: 'users', name: '' });
  const excepted = (reader.limits ?? []).flatMap((limit) => (limit.kind === 'except' ? limit.names : []));
  if (excepted.includes(account) || excepted.includes(audience)) return false;
  const party: Party = { kind: user === undefined ? 'account' : 'user', name: audience };
  if (reader.kind === 'user-name') return (user ?? reader.name) === reader.name;
  if (reader.kind !== 'admins' || user === undefined)
    return includesParty(reader, party) || includesParty(party, reader);
  const identity = reader.name === account ? await identityOf(context, audience) : null;
  return identity !== null && !identity.needsOwnShare;
}

function identityOf({ core }: ObjectContext, name: string) {
  const [account = '', user = ''] = name.split(':');
  return core.authentication.identityOf(account, user);
}
