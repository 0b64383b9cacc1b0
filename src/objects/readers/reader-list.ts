/**
 * Lists who can reach an object or a folder, and why. It is the inverse of `authorize` and `decide`, which judge one
 * request. See ADR 77.
 *
 * Each source of access yields its readers, and the Deny statements then remove or limit their rights. The admins of
 * the account and superusers are not listed. Invariant: the list may name too many, with a limit, but never too few.
 */
import type { ListedReader, Party, ReaderLimit, ReaderRight } from '../../base/index.ts';
import { allowsReferrer, temporaryUrlKeys } from '../auth/acl.ts';
import type { ObjectAttributes } from '../core/attributes.ts';
import { aclOf } from '../core/headers.ts';
import type { Headers } from '../core/records.ts';
import { CANNED_ACL_HEADER } from '../policy/canned-acls.ts';
import { type BucketPermission, PERMISSIONS } from '../policy/permissions.ts';
import { ANYONE, type Policy } from '../policy/policy.ts';
import { type PolicyTarget, type Reach, statementsReaching } from '../policy/reach.ts';
import { admitsUsers, audienceOf, EVERY_USER, GROUP_HEADER, isName } from '../sharing/grants.ts';
import { activeLink, isFolderLink, isMovingLink, setMoving } from '../sharing/links.ts';
import { linkedFoldersOf, nearestShare, type SharedPath } from '../sharing/paths.ts';

/** Everything that decides about the access to a bucket's objects. */
export interface BucketAccess {
  readonly account: string;
  readonly container: string;
  /** With the groups and the account's temporary URL keys. */
  readonly accountHeaders: Headers;
  /** With the ACLs and the bucket's temporary URL keys. */
  readonly containerHeaders: Headers;
  readonly policy: Policy | undefined;
  /** Is called only for the `pathsAbove` of the name. */
  readonly find: (path: string) => SharedPath | null | undefined;
  readonly wallMs: number;
  /** The feature `adminShares`: an account in a share or group means its admins. */
  readonly hasAdminShares: boolean;
}

type Reaching = ReadonlyMap<ReaderRight, readonly Reach[]>;

const NAMED_RIGHTS = {
  read: 's3:GetObject',
  versions: 's3:GetObjectVersion',
  list: 's3:ListBucket',
  write: 's3:PutObject',
  delete: 's3:DeleteObject',
} as const;
const OTHER_PERMISSIONS = (Object.keys(PERMISSIONS) as BucketPermission[]).filter(
  (permission) => !Object.values<string>(NAMED_RIGHTS).includes(permission),
);
const RIGHTS = [...Object.keys(NAMED_RIGHTS), 'other'] as ReaderRight[];
const CHANGING = ['write', 'delete'] as const;
const ANY_CLIENT: Party = { kind: 'anyone', name: '' };
const ANY_USER: Party = { kind: 'users', name: '' };

/** `attributes` are those of the object's version, with its ACL and tags. */
export function readersOfObject(bucket: BucketAccess, name: string, attributes?: ObjectAttributes): ListedReader[] {
  return listReaders(bucket, objectTarget(name, attributes)).readers;
}

/** Returns the readers of the objects below `prefix` that have no share, link or ACL of their own. */
export function readersOfFolder(bucket: BucketAccess, prefix: string): ListedReader[] {
  return listReaders(bucket, folderTarget(prefix)).readers;
}

export interface ReaderTarget extends Omit<PolicyTarget, 'container'> {
  /** The object has a public ACL. */
  readonly isPublic: boolean;
}

export function objectTarget(name: string, attributes: ObjectAttributes | undefined): ReaderTarget {
  return { name, isFolder: false, tags: attributes?.tags ?? [], isPublic: attributes?.isPublic === true };
}

export const folderTarget = (name: string): ReaderTarget => ({ name, isFolder: true, tags: null, isPublic: false });

export function listReaders(bucket: BucketAccess, target: ReaderTarget) {
  const { account, container, containerHeaders, policy } = bucket;
  const { name, isPublic } = target;
  const reaching: Reaching = new Map(
    policy &&
      RIGHTS.map((right) => {
        const wanted = right === 'other' ? OTHER_PERMISSIONS : [NAMED_RIGHTS[right]];
        return [right, statementsReaching(policy, { ...target, container }, wanted)];
      }),
  );
  const granted: ListedReader[] = [
    ...(name === '' ? [] : [...shareReaders(bucket, name), ...linkReaders(bucket, target)]),
    ...(isPublic ? [{ ...ANY_CLIENT, rights: ['read'], cause: 'object-acl', path: name } as const] : []),
    ...swiftAclReaders(containerHeaders),
    ...cannedAclReaders(containerHeaders),
    ...joinRights(policyReaders(reaching)),
    ...temporaryUrlReaders(bucket),
  ].filter((reader) => reader.kind !== 'admins' || reader.name !== account);
  if (policy === undefined) return { readers: granted, denied: [] };
  const remaining = granted.map((reader) => joinRights(applyDenials(reader, reaching, account)));
  return { readers: remaining.flat(), denied: granted.filter((_, place) => remaining[place]!.length === 0) };
}

function shareReaders({ find, accountHeaders, hasAdminShares }: BucketAccess, name: string): ListedReader[] {
  const share = nearestShare(name, find);
  const partyOf = (audience: string): Party => {
    if (audience === EVERY_USER) return ANY_USER;
    return { kind: audience.includes(':') ? 'user' : hasAdminShares ? 'admins' : 'account', name: audience };
  };
  return (share?.grants ?? []).filter(admitsUsers).flatMap(({ access, audience, text: entry }) => {
    const rights: ReaderRight[] = access === 'write' ? ['read', ...CHANGING] : ['read'];
    const grant = { rights, cause: 'share', path: share!.name, entry } as const;
    if (!audience.startsWith('@')) return { ...partyOf(audience), ...grant };
    const group = audience.slice(1);
    const members = accountHeaders[GROUP_HEADER + group]?.split(',') ?? [];
    return members.map((member) => ({ ...partyOf(audienceOf(member)), ...grant, group }));
  });
}

function linkReaders({ find, wallMs }: BucketAccess, { name, isFolder }: ReaderTarget): ListedReader[] {
  const own = isFolder ? null : find(name);
  const linked = [...(own && !isFolderLink(own.link) ? [own] : []), ...linkedFoldersOf(name, find)];
  return linked.flatMap(({ name: path, link: stored }) => {
    const link = activeLink(setMoving(stored, false), wallMs);
    if (link === null) return [];
    return {
      ...({ kind: 'link', name: link.token, rights: ['read'], cause: 'link', path } as const),
      ...(link.expiresAtMs !== null && { expiresAt: new Date(link.expiresAtMs).toISOString() }),
      ...(isMovingLink(stored) && { limits: [{ kind: 'move' } as const] }),
    };
  });
}

function swiftAclReaders(headers: Headers): ListedReader[] {
  const read = aclOf(headers, 'read');
  const named = (entries: readonly string[], rights: readonly ReaderRight[]) =>
    entries.flatMap((entry) => {
      const party = partyOfAclEntry(entry);
      return party === null ? [] : ({ ...party, rights, cause: 'swift-acl', path: '', entry } as const);
    });
  const rights: ReaderRight[] = read.includes('.rlistings') ? ['read', 'list'] : ['read'];
  const referrers = allowsReferrer(read, undefined)
    ? ['.r:*']
    : read.slice(read.lastIndexOf('.r:-*') + 1).filter((entry) => /^\.r:[^-]/.test(entry));
  const anonymous = referrers.map((entry) => ({
    ...({ ...ANY_CLIENT, rights, cause: 'swift-acl', path: '', entry } as const),
    ...(entry !== '.r:*' && { limits: [{ kind: 'referrer', host: entry.slice('.r:'.length) } as const] }),
  }));
  return [...anonymous, ...named(read, ['read', 'list']), ...named(aclOf(headers, 'write'), CHANGING)];
}

/** Returns null for an entry that `namesUser` matches with no user. */
function partyOfAclEntry(entry: string): Party | null {
  const [account = '', user = null] = entry.split(':');
  if (account === '*' && user !== null) return user === '*' ? ANY_USER : { kind: 'user-name', name: user };
  if (!isName(account)) return null;
  return user === null || user === '*'
    ? { kind: 'account', name: account }
    : { kind: 'user', name: `${account}:${user}` };
}

function cannedAclReaders(headers: Headers): ListedReader[] {
  const entry = headers[CANNED_ACL_HEADER];
  if (entry === undefined) return [];
  const rights: ReaderRight[] = entry === 'public-read-write' ? ['list', ...CHANGING] : ['list'];
  return [
    { ...(entry === 'authenticated-read' ? ANY_USER : ANY_CLIENT), rights, cause: 'bucket-acl', path: '', entry },
  ];
}

function policyReaders(reaching: Reaching): ListedReader[] {
  const partyOf = (name: string): Party =>
    name === ANYONE ? ANY_CLIENT : { kind: name.includes(':') ? 'user' : 'admins', name };
  return [...reaching].flatMap(([right, statements]) =>
    statements
      .filter(({ effect }) => effect === 'Allow')
      .flatMap(({ principals, limits }) =>
        Array.from(principals, (name) =>
          withLimits({ ...partyOf(name), rights: [right], cause: 'policy', path: '' }, limits),
        ),
      ),
  );
}

function temporaryUrlReaders({ account, container, accountHeaders, containerHeaders }: BucketAccess): ListedReader[] {
  const scopes = [
    ...(temporaryUrlKeys(accountHeaders, 'account').length > 0 ? [account] : []),
    ...(temporaryUrlKeys(containerHeaders, 'container').length > 0 ? [`${account}/${container}`] : []),
  ];
  const rights = ['read', ...CHANGING] as const;
  return scopes.map((name) => ({ kind: 'temporary-url', name, rights, cause: 'temporary-url', path: '' }));
}

/** Returns the reader once for each right that remains. */
function applyDenials(reader: ListedReader, reaching: Reaching, account: string) {
  const own = principalsOf(reader, account);
  return reader.rights.flatMap((right) => {
    // A Deny of `s3:GetObject` covers versions too. `other` has many permissions, so one Deny does not end it.
    const denied: ReaderRight[] = right === 'versions' ? ['read', right] : right === 'other' ? [] : [right];
    const added: ReaderLimit[] = [];
    for (const { effect, principals, limits } of denied.flatMap((each) => reaching.get(each)!)) {
      if (effect !== 'Deny') continue;
      const isComplete = own.some((name) => principals.has(name));
      if (isComplete && limits.length === 0) return [];
      added.push(...(isComplete ? limits : limitsOfPart(reader, principals, limits)));
    }
    return withLimits({ ...reader, rights: [right] }, added);
  });
}

function limitsOfPart(party: Party, principals: ReadonlySet<string>, limits: readonly ReaderLimit[]): ReaderLimit[] {
  const names = [...principals].filter((name) => overlaps(party, name));
  if (names.length === 0) return [];
  return limits.length === 0 ? [{ kind: 'except', names }] : limits.map((limit) => ({ ...limit, principals: names }));
}

/** Returns the principals whose Deny covers the whole party. A link or a temporary URL acts for its account. */
function principalsOf({ kind, name }: Party, account: string): string[] {
  if (kind === 'link' || kind === 'temporary-url') return [ANYONE, account];
  return kind === 'account' || kind === 'admins' || kind === 'user' ? [ANYONE, name, name.split(':')[0]!] : [ANYONE];
}

/** Whether the principal of a Deny can be a part of the party. */
function overlaps({ kind, name }: Party, principal: string): boolean {
  const [account, user] = principal.split(':');
  if (kind === 'account' || kind === 'admins') return account === name;
  return kind === 'anyone' || kind === 'users' || (kind === 'user-name' && (user ?? name) === name);
}

function withLimits(reader: ListedReader, limits: readonly ReaderLimit[]): ListedReader {
  return limits.length === 0 ? reader : { ...reader, limits: [...(reader.limits ?? []), ...limits] };
}

function joinRights(readers: readonly ListedReader[]): ListedReader[] {
  const alike = Map.groupBy(readers, ({ rights: _, ...rest }) => JSON.stringify(rest));
  return Array.from(alike.values(), (each) => ({
    ...each[0]!,
    rights: RIGHTS.filter((right) => each.some(({ rights }) => rights.includes(right))),
  }));
}
