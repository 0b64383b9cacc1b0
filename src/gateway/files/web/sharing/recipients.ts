/** The names with which shares and groups refer to people. */
import { ArchipelagoError, SHARING_NAME } from '../../../../base/portable.ts';
import { type Group, listGroups } from '../../../../object-client/groups.ts';
import { listMembers } from '../../../../object-client/keys.ts';
import { fetchLabels, findAddress } from '../../../../object-client/people.ts';
import { ACCOUNT_PREFIX, type Session } from '../../../../object-client/protocol.ts';
import { fetchOpenPaths } from '../../../../object-client/reader-lists.ts';
import { GatewayError } from '../../../../object-client/responses.ts';
import { labelText, rememberLabel } from './labels.ts';

const NAME = /^[A-Za-z0-9][\w.-]{0,68}(:[A-Za-z0-9][\w.-]{0,63})?$/;
/** The name from a first sign-in, perhaps with a character too many or too few. */
const GENERATED_NAME = /^u-[0-9a-z]{13,15}(:|$)/;

/** The groups and members of the sharing account. */
export interface Directory {
  readonly account: string;
  readonly groups: readonly Group[];
  readonly members: readonly string[];
  /** An account in a share means its admins, instead of all its users. */
  readonly hasAdminShares?: boolean;
}

/** The groups lack the people who have been removed. */
export async function readDirectory(session: Session, account: string): Promise<Directory> {
  const hasMembers = account === session.account;
  const [open, members] = await Promise.all([
    fetchOpenPaths(session, 'groups', account),
    hasMembers ? listMembers(session) : [],
  ]);
  const { groups, hasAdminShares } = open ?? { groups: await listGroups(session, account), hasAdminShares: false };
  return { account, groups, members: members.map(({ name }) => name), hasAdminShares };
}

const groupPrefix = (account: string) => `${ACCOUNT_PREFIX}${account}:`;

export const sharesByAddress = ({ info }: Session): boolean => Object(info.files?.['oidc']).share_by_address === true;

/** All spellings of an entry have the same result. */
export function identifyRecipient(account: string, entry: string) {
  if (entry === '*') return { kind: 'all', name: 'Everyone with an account' } as const;
  if (entry.startsWith(groupPrefix(account)))
    return { kind: 'group', name: entry.slice(groupPrefix(account).length).toLowerCase() } as const;
  const name = entry.startsWith(ACCOUNT_PREFIX) ? entry.slice(ACCOUNT_PREFIX.length) : entry;
  return { kind: name.includes(':') ? 'user' : 'account', name } as const;
}

/** Like `identifyRecipient`, but the name is only for display. A view that calls it gets the person's label. */
export function describeRecipient(account: string, entry: string) {
  const { kind, name } = identifyRecipient(account, entry);
  return { kind, name: kind === 'user' || kind === 'account' ? labelText(name) : name };
}

/** Returns what the user has typed, with each address replaced by its user. It refuses a mistyped generated name. */
export async function resolvePeople(session: Session, text: string): Promise<string> {
  const names: string[] = [];
  // Mail programs copy `Name <address>`, and quote a name that has a comma.
  const withoutNames = text.replace(/(?:"[^"]*"|[^,<"])*<([^<>,]*@[^<>,]*)>/g, '$1');
  for (const typed of withoutNames.split(',').map((each) => each.trim())) {
    const found = typed.includes('@') && sharesByAddress(session) ? await findAddress(session, typed) : null;
    if (found !== null) rememberLabel(found.user, found);
    else if (GENERATED_NAME.test(typed) && SHARING_NAME.test(typed)) {
      const account = typed.split(':')[0]!;
      const known = await fetchLabels(session, [account, `${account}:admin`, typed]);
      if (known?.size === 0)
        throw new ArchipelagoError('not-found', `there is no user “${typed}”`, { hint: 'check its spelling' });
    }
    names.push(found?.user ?? typed);
  }
  return names.join(',');
}

/** Returns the entries for what the user has typed. A group or a member wins over an account of the same name. */
export function parseRecipients({ account, groups, members }: Directory, text: string): string[] {
  const isGroup = (name: string) => groups.some((group) => group.name === name.toLowerCase());
  // Spaces do not separate, because "Anna Smith" would share with two unknown accounts.
  const names = text.split(',').flatMap((each) => each.trim() || []);
  if (names.length === 0) throw new ArchipelagoError('invalid-argument', 'enter a sharing name');
  return names.map((name) => {
    if (!NAME.test(name))
      throw new ArchipelagoError('invalid-argument', `“${name}” is not a sharing name`, {
        hint: 'ask the person for the name on their “Shared with me” page',
      });
    if (isGroup(name)) return groupPrefix(account) + name.toLowerCase();
    // The gateway would take this entry for the group.
    if (name.startsWith(`${account}:`) && isGroup(name.slice(account.length + 1)))
      throw new ArchipelagoError('invalid-argument', `“${name}” is also the name of a group`, {
        hint: `leave out “${account}:” for the group, or give the group another name`,
      });
    return members.includes(name) ? `${account}:${name}` : name;
  });
}

/** Throws the gateway's refusal of a name without the path of the item, which is not at fault. */
export function blameName(error: unknown): never {
  const parts = error instanceof GatewayError && error.status === 400 ? error.lines[0]! : [];
  const refusal = parts.find((part) => typeof part === 'object' && 'text' in part);
  throw refusal === undefined ? error : new Error(refusal.text, { cause: error });
}

export function parseGroupMembers(directory: Directory, text: string): string[] {
  const entries = parseRecipients({ ...directory, groups: [] }, text);
  const nested = directory.groups.find(({ name }) => entries.some((entry) => entry.toLowerCase() === name));
  if (nested === undefined) return entries;
  throw new ArchipelagoError('invalid-argument', `“${nested.name}” is a group, and a group can only contain people`);
}
