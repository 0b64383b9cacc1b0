/** The syntax of shares and groups, and the audiences that they name. */
import { ArchipelagoError } from '../../base/index.ts';
import type { Identity } from '../core/identity.ts';
import type { Headers } from '../core/records.ts';

export const SHARING_LIMITS = {
  /** Shared or published paths in one container. */
  paths: 2000,
  /** During the move of a folder, each of its shares can have two paths. */
  pathsInFlight: 4000,
  /** The parts of a path between its slashes. */
  depth: 32,
  /** Entries of one share, and the length of their text. */
  grants: 64,
  grantBytes: 2048,
  /** Groups of one account, and the length of all their headers. They are part of the account's record. */
  groups: 32,
  groupBytes: 4096,
} as const;

/** A group is account metadata with this prefix. Version 0.3.0 stored only names that begin with `x-account-meta-`. */
export const GROUP_HEADER = 'x-account-group-';

/** An audience is `ACCOUNT` for its admins, `ACCOUNT:USER`, `@GROUP` for a group of the sharer, or one of these. */
export const EVERY_USER = '*';
const NO_USER = '.none';

const NAME = '[A-Za-z0-9][\\w.-]{0,63}';
const ENTRY = new RegExp(`^(AUTH_)?(${NAME})(?::(${NAME}))?$`);
const ONE_NAME = new RegExp(`^${NAME}$`);

/** Whether this can be the name of an account, a user or a group. */
export const isName = (text: string): boolean => ONE_NAME.test(text);

/** Splits `[AUTH_]ACCOUNT[:NAME]`. */
export function parseEntry(text: string) {
  const [, prefix, account, name] = ENTRY.exec(text) ?? [];
  return account === undefined ? null : { hasPrefix: prefix !== undefined, account, name };
}

export type Access = 'read' | 'write';
export type Reader = Pick<Identity, 'account' | 'user' | 'needsOwnShare'>;

/** Returns the part of an identity that the index needs. */
export const readerOf = ({ account, user, needsOwnShare }: Reader): Reader =>
  needsOwnShare ? { account, user, needsOwnShare } : { account, user };

export interface RequestedGrant {
  readonly access: Access;
  /** The entry as the client wrote it. */
  readonly text: string;
}

export interface Grant extends RequestedGrant {
  readonly audience: string;
}

export const NO_GRANT: Grant = { access: 'read', text: NO_USER, audience: NO_USER };

/** The entries that a move sets are shown as `.none`, and have a longer audience. See `exposure.ts`. */
export const admitsUsers = ({ audience }: Pick<Grant, 'audience'>): boolean => !audience.startsWith(NO_USER);

export const RESERVED = `${NO_USER}:moving:`;

/** Whether the entry holds the new path of a share until the objects have arrived. */
export const isReservation = ({ audience }: Grant): boolean => audience.startsWith(RESERVED);

/** Parses `read=A,B;write=C`. An empty result removes the share. */
export function parseGrants(value: string): RequestedGrant[] {
  const grants = listOf(value, ';').flatMap((part): RequestedGrant[] => {
    const [, access, entries = ''] = /^(read|write)\s*=(.*)$/.exec(part) ?? [];
    if (access !== 'read' && access !== 'write') throw invalid('A share must have the form read=A,B;write=C.');
    return listOf(entries, ',').map((text) => ({ access, text }));
  });
  if (grants.length > SHARING_LIMITS.grants || value.length > SHARING_LIMITS.grantBytes)
    throw invalid(`A share is limited to ${SHARING_LIMITS.grants} entries and ${SHARING_LIMITS.grantBytes} bytes.`);
  if (!grants.every(({ text }) => text === EVERY_USER || text === NO_USER || ENTRY.test(text)))
    throw invalid('An entry of a share must be ACCOUNT, ACCOUNT:USER, AUTH_ACCOUNT:GROUP, * or .none.');
  return grants;
}

export function formatGrants(grants: readonly RequestedGrant[]): string {
  const parts = (['read', 'write'] as const).flatMap((access) => {
    const entries = new Set(grants.flatMap((grant) => (grant.access === access ? grant.text : [])));
    return entries.size === 0 ? [] : `${access}=${[...entries].join(',')}`;
  });
  return parts.join(';');
}

/**
 * `OWNER:X` can name a user or a group. It is resolved once, and keeps its meaning while it stays in the share, so that
 * neither a later group nor a later user gains the access.
 */
export function resolveGrants(
  requested: readonly RequestedGrant[],
  owner: { readonly account: string; readonly headers: Headers },
  previous: readonly Grant[],
): Grant[] {
  return requested.map(({ access, text }) => {
    const entry = parseEntry(text);
    const group = entry?.account === owner.account ? entry.name?.toLowerCase() : undefined;
    const isGroup = group !== undefined && (entry?.hasPrefix || GROUP_HEADER + group in owner.headers);
    const known = previous.find((grant) => grant.text === text);
    return { access, text, audience: known?.audience ?? (isGroup ? `@${group}` : audienceOf(text)) };
  });
}

/** Returns the members of a group in their stored form. */
export function normalizeGroup(header: string, value: string): string {
  if (!isName(header.slice(GROUP_HEADER.length)))
    throw invalid('A group name must have 1 to 64 letters, digits, dots, dashes or underscores.');
  const members = [...new Set(listOf(value, ','))];
  if (!members.every((member) => ENTRY.test(member)))
    throw invalid('A member of a group must be ACCOUNT or ACCOUNT:USER.');
  return members.join(',');
}

export const groupsOf = (headers: Headers): [header: string, members: string][] =>
  Object.entries(headers).filter(([name]) => name.startsWith(GROUP_HEADER));

export const groupNamesOf = (headers: Headers): string[] =>
  groupsOf(headers).map(([header]) => header.slice(GROUP_HEADER.length));

export function exceedsGroupLimits(headers: Headers): boolean {
  const groups = groupsOf(headers);
  return groups.length > SHARING_LIMITS.groups || groups.flat().join('').length > SHARING_LIMITS.groupBytes;
}

/** Returns the audiences of a group's members. */
const membersOf = (members: string): string[] => listOf(members, ',').map(audienceOf);

export const allMembersOf = (headers: Headers): Set<string> =>
  new Set(groupsOf(headers).flatMap(([, members]) => membersOf(members)));

/** Returns every audience that includes the reader. `ownerHeaders` is the metadata of the sharing account. */
export function audiencesOf({ account, user, needsOwnShare }: Reader, ownerHeaders: Headers): string[] {
  const own = needsOwnShare ? [`${account}:${user}`] : [account, `${account}:${user}`];
  const groups = groupsOf(ownerHeaders).filter(([, members]) => membersOf(members).some((each) => own.includes(each)));
  return [EVERY_USER, ...own, ...groups.map(([header]) => `@${header.slice(GROUP_HEADER.length)}`)];
}

/** Write access includes read access. */
export function accessOf(grants: readonly Grant[], audiences: readonly string[]): Access | null {
  const matching = grants.filter(({ audience }) => audiences.includes(audience));
  return matching.length === 0 ? null : matching.some(({ access }) => access === 'write') ? 'write' : 'read';
}

export function audienceOf(text: string): string {
  const [, prefix = ''] = ENTRY.exec(text) ?? [];
  return text.slice(prefix.length);
}

function listOf(text: string, separator: string): string[] {
  return text.split(separator).flatMap((entry) => entry.trim() || []);
}

function invalid(message: string): ArchipelagoError {
  return new ArchipelagoError('invalid-argument', message);
}
