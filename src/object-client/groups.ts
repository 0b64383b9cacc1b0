/** The groups of an account, and the names by which shares and groups refer to users. */
import { ArchipelagoError } from '../base/portable.ts';
import { ignoreCodes } from './failures.ts';
import { listMembers } from './keys.ts';
import { ACCOUNT_PREFIX, fromHeader, type Session, toHeader } from './protocol.ts';
import { expectStatus, GatewayError } from './responses.ts';

const GROUP_HEADER = 'x-account-group-';
/** Each failed attempt means that another client has succeeded, so this many clients can change one value at once. */
const MAX_ATTEMPTS = 100;

export interface Group {
  readonly name: string;
  readonly members: readonly string[];
}

/** Fails unless the user is an owner of the account. */
export async function listGroups(session: Session, account = session.account): Promise<Group[]> {
  const response = await session.send({ method: 'HEAD', resource: [account] });
  if (response.status === 403 || response.headers['x-listing-filtered'] === 'true')
    throw new ArchipelagoError('forbidden', `only an owner of the account '${account}' manages its shares and groups`);
  return Object.entries(expectStatus(`the account '${account}'`, response, 200, 204).headers)
    .filter(([header]) => header.startsWith(GROUP_HEADER))
    .map(([header, value]) => ({
      name: header.slice(GROUP_HEADER.length),
      members: parseGrantees(fromHeader(String(value))),
    }));
}

/** Adds members or removes them. Revoking without members removes all, and a group without members ceases to exist. */
export async function changeGroup(
  session: Session,
  givenName: string,
  given: readonly string[],
  revokes: boolean,
): Promise<Group> {
  // The name is a part of a header name, which has no case.
  const name = givenName.toLowerCase();
  if (!/^[\w.-]+$/.test(name))
    throw new ArchipelagoError('invalid-argument', `'${givenName}' is not a group name`, {
      hint: 'use letters, digits, dots, hyphens and underscores',
    });
  const named = checkGrantees(given);
  return retryUnmet(() => updateGroup(session, name, named, revokes));
}

async function updateGroup(session: Session, name: string, named: string[], revokes: boolean): Promise<Group> {
  const before = (await listGroups(session)).find((group) => group.name === name);
  if (before === undefined && (revokes || named.length === 0))
    throw new ArchipelagoError('not-found', `the account '${session.account}' has no group '${name}'`);
  const present = before?.members ?? [];
  if (named.length === 0 && !revokes) return { name, members: present };
  if (revokes) await refuseMemberNames(session, session.account, withoutGrantees(named, present));
  else await checkNewNames(session, session.account, named);
  const members = revokes ? withoutGrantees(present, named.length > 0 ? named : present) : withGrantees(present, named);
  const headers = {
    [GROUP_HEADER + name]: toHeader(members.join(',')),
    'x-if-group': toHeader(`${name}=${present.join(',')}`),
  };
  const response = await session.send({ method: 'POST', resource: [session.account], query: { update: '' }, headers });
  expectStatus(`the group '${name}'`, response, 202, 204);
  return { name, members };
}

/** A gateway of version 0.7.0 takes a member's plain name for another tenant's account. */
export async function checkNewNames(session: Session, account: string, entries: readonly string[]): Promise<void> {
  if (session.info['sharing']?.['checks_names'] !== true) await refuseMemberNames(session, account, entries);
}

/** Also guards the entries of a revocation that have matched nothing, since the member would keep its access. */
export async function refuseMemberNames(session: Session, account: string, entries: readonly string[]): Promise<void> {
  const names = entries.filter((entry) => /^\w[^:]*$/.test(entry)).map((entry) => entry.toLowerCase());
  if (names.length === 0 || account !== session.account) return;
  const members = await listMembers(session).catch(ignoreCodes('forbidden'));
  const member = members?.find(({ name }) => names.includes(name.toLowerCase()));
  if (member === undefined) return;
  throw new ArchipelagoError('invalid-argument', `'${member.name}' alone names an account, and not your member`, {
    hint: `write ${account}:${member.name} for the member, or ${ACCOUNT_PREFIX}${member.name} for the account`,
  });
}

/** Repeats a read and its conditional write while other clients change the value between them. */
export async function retryUnmet<Result>(attempt: () => Promise<Result>): Promise<Result> {
  for (let attempts = 1; ; attempts++) {
    try {
      return await attempt();
    } catch (error) {
      if (!(error instanceof GatewayError && error.status === 412) || attempts === MAX_ATTEMPTS) throw error;
    }
  }
}

export function parseGrantees(list: string): string[] {
  return list.split(',').flatMap((each) => each.trim() || []);
}

/** Splits comma-separated arguments, and rejects what would change the meaning of a header. */
export function checkGrantees(given: readonly string[]): string[] {
  const grantees = given.flatMap((each) => each.split(',')).map((each) => each.trim());
  const invalid = grantees.find((each) => !/^[^;=\p{Cc}]+$/u.test(each));
  if (invalid === undefined) return grantees;
  throw new ArchipelagoError('invalid-argument', `'${invalid}' is not an account, a user or a group`, {
    hint: 'use ACCOUNT, ACCOUNT:USER, or the name of a group',
  });
}

/** The prefix of an account is optional. */
export const keyOfGrantee = (grantee: string): string =>
  grantee.startsWith(ACCOUNT_PREFIX) ? grantee.slice(ACCOUNT_PREFIX.length) : grantee;

export function withGrantees(list: readonly string[], added: readonly string[]): string[] {
  return [...new Map([...list, ...added].map((each) => [keyOfGrantee(each), each])).values()];
}

function withoutGrantees(list: readonly string[], removed: readonly string[]): string[] {
  const keys = new Set(removed.map(keyOfGrantee));
  return list.filter((each) => !keys.has(keyOfGrantee(each)));
}
