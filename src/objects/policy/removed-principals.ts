/** Removes the name of an account or a user from ACLs and policies. */
import { type Json, listOf, membersOf, parseDocument } from './document.ts';
import { parsePrincipals } from './parse.ts';

/** A user, or with null an account and all its users. */
export interface TenantName {
  readonly account: string;
  readonly user: string | null;
}

/** `entry` is `ACCOUNT` or `ACCOUNT:USER`. */
function isOf({ account, user }: TenantName, entry: string): boolean {
  return user === null ? entry.split(':')[0] === account : entry === `${account}:${user}`;
}

export const withoutAclEntries = (entries: readonly string[], name: TenantName): string[] =>
  entries.filter((entry) => !isOf(name, entry));

/**
 * Returns `text` itself if no Allow has the name, and null if no statement remains. A Deny stays, because its removal
 * could open the bucket.
 */
export function withoutPrincipals(text: string, name: TenantName): string | null {
  const document = Object.fromEntries(membersOf(parseDocument(text), 'The policy'));
  const before = listOf(document['Statement'], 'Statement');
  const after = before.flatMap((statement) => reduceStatement(statement, name));
  if (before.every((statement, place) => statement === after[place])) return text;
  return after.length === 0 ? null : JSON.stringify({ ...document, Statement: after });
}

function reduceStatement(statement: Json, name: TenantName): Json[] {
  const members = membersOf(statement, 'A statement');
  const principals = parsePrincipals(members.get('Principal'));
  if (members.get('Effect') !== 'Allow' || !principals.some((each) => isOf(name, each))) return [statement];
  const written = listOf(membersOf(members.get('Principal'), 'Principal').get('AWS'), 'Principal');
  const AWS = written.filter((_, place) => !isOf(name, principals[place]!));
  return AWS.length === 0 ? [] : [{ ...Object.fromEntries(members), Principal: { AWS } }];
}
