/** How the `account` commands name a user. */
import { Option } from 'commander';
import type { UserView } from '../../../api/admin.ts';
import { ArchipelagoError, foldAddress } from '../../../base/index.ts';

export const USER_SYNTAX = 'Specify the user as ACCOUNT:USER, or as ACCOUNT or USER alone if that is unambiguous.';

export const userOption = () => new Option('--user <name>', 'user name, if the argument is an account');

/**
 * Resolves a name to a user. A single word is an account or a user, and must not mean a different user as each.
 * `defaultUser` applies to an account with several users.
 */
export function findUser(
  users: readonly UserView[],
  named: string,
  option: string | undefined,
  defaultUser: string | null,
): Pick<UserView, 'account' | 'user'> {
  if (option !== undefined) return { account: named, user: option };
  const ofAccount = users.filter(({ account }) => account === named);
  const matching =
    ofAccount.length > 0 ? ofAccount : users.filter((each) => each.user === named || fullName(each) === named);
  const selected = matching.length === 1 ? matching[0] : ofAccount.find(({ user }) => user === defaultUser);
  const namesake = selected && users.find((each) => each.user === named && each !== selected);
  if (namesake !== undefined)
    throw new ArchipelagoError('conflict', `'${named}' is ambiguous: it is both an account and a user`, {
      hint: `specify one as ACCOUNT:USER, for example ${fullName(selected!)} or ${fullName(namesake)}`,
    });
  if (selected !== undefined) return { account: selected.account, user: selected.user };
  if (matching.length === 0)
    throw new ArchipelagoError('not-found', `there is no account or user '${named}'`, {
      hint: `list them with \`archipelago account ${named.includes('@') ? 'sso ls' : 'ls'}\``,
    });
  throw new ArchipelagoError('conflict', `'${named}' is ambiguous: it matches ${matching.length} users`, {
    hint: `specify one as ACCOUNT:USER, for example ${fullName(matching[0]!)}`,
  });
}

/** An address may be unverified, so only a command that takes access away accepts one. */
export function findUserByAddress(users: readonly UserView[], address: string): Pick<UserView, 'account' | 'user'> {
  const matching = users.filter(({ sso }) =>
    [sso?.profile?.address, sso?.displayName].some((each) => each && foldAddress(each) === foldAddress(address)),
  );
  if (matching.length > 1)
    throw new ArchipelagoError(
      'conflict',
      `'${address}' is ambiguous: it matches ${matching.map(fullName).join(', ')}`,
      {
        hint: 'specify one as ACCOUNT:USER; `archipelago account sso ls` shows their subjects',
      },
    );
  return findUser(matching, matching[0] ? fullName(matching[0]) : address, undefined, null);
}

export const fullName = ({ account, user }: UserView) => `${account}:${user}`;
