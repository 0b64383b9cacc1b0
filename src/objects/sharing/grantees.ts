/**
 * Decides whether a new entry of a share or a group has exactly one meaning. The refusal of an unknown name discloses
 * no more than S3's errors for access keys do. See ADR 78.
 */
import { parseEntry } from './grants.ts';

export interface GranteeQuery {
  /** The sharing account, and its groups. */
  readonly account: string;
  readonly groups: readonly string[];
  readonly shareEntries: readonly string[];
  readonly groupMembers: readonly string[];
  readonly newGroups: readonly string[];
}

/** Returns the names of an account's users. An account without users does not exist. */
type UsersOf = (account: string) => readonly string[];

/** Group names have no case, and people overlook it in other names. */
const findIgnoringCase = (names: readonly string[], name: string): string | undefined =>
  names.find((each) => each.toLowerCase() === name.toLowerCase());

/** Returns a message for the client, or undefined. */
export function findGranteeProblem(query: GranteeQuery, usersOf: UsersOf): string | undefined {
  const taken = query.newGroups.find((group) => findIgnoringCase(usersOf(query.account), group));
  if (taken !== undefined) return `The account has a user '${taken}'. Choose another name for the group.`;
  return [
    ...query.shareEntries.map((text) => problemOfGroup(text, query, usersOf)),
    ...query.groupMembers.map((text) => problemOfUser(text, query, usersOf)),
  ].find((problem) => problem !== undefined);
}

/** Only a share can name a group. */
function problemOfGroup(text: string, query: GranteeQuery, usersOf: UsersOf): string | undefined {
  const entry = parseEntry(text);
  if (entry?.account !== query.account || entry.name === undefined) return problemOfUser(text, query, usersOf);
  const { account, name, hasPrefix } = entry;
  const isGroup = query.groups.includes(name.toLowerCase());
  if (hasPrefix) return isGroup ? undefined : `There is no group '${name}'. For a user, write ${account}:${name}.`;
  if (!isGroup) return problemOfUser(text, query, usersOf);
  if (!usersOf(account).includes(name)) return undefined;
  return `'${text}' is both a user and a group. Write AUTH_${text} for the group, or give the group another name.`;
}

function problemOfUser(text: string, query: GranteeQuery, usersOf: UsersOf): string | undefined {
  const entry = parseEntry(text);
  // `*` and `.none` are no names.
  if (entry === null) return undefined;
  const { account, name, hasPrefix } = entry;
  if (name !== undefined)
    return usersOf(account).includes(name) ? undefined : `There is no user '${account}:${name}'. Check its spelling.`;
  if (hasPrefix && usersOf(text).length > 0)
    return `'${text}' can mean two accounts. Write ${account} for the one, and AUTH_${text} for the other.`;
  const exists = usersOf(account).length > 0;
  const other = exists ? `, or AUTH_${account} for the account of that name` : '';
  const user = hasPrefix ? undefined : findIgnoringCase(usersOf(query.account), text);
  if (user !== undefined) return `'${text}' names an account. Write ${query.account}:${user} for your user${other}.`;
  const group = hasPrefix ? undefined : findIgnoringCase(query.groups, text);
  if (group !== undefined)
    return `'${text}' names an account. In a share, write AUTH_${query.account}:${group} for your group${other}.`;
  return exists ? undefined : `There is no account, member or group '${account}'. Check its spelling.`;
}
