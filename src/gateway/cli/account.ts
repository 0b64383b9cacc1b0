/** `archipelago account …`: who may use files. */
import { readFileSync } from 'node:fs';
import { type Command, Option } from 'commander';
import { ArchipelagoError } from '../../base/index.ts';
import type { KeyView, UserView } from '../admin.ts';
import { addLeaf, type Call, type CliSession } from './leaf.ts';
import { sheet, table } from './output.ts';

const FIRST_USER = 'admin';
const NAMING = 'A user is ACCOUNT:USER, or either of both where that leaves no doubt.';

const userOption = () => new Option('--user <name>', 'the user, where the argument is an account');
const keyOption = () => new Option('--key-file <file>', 'take the key from a file, or from standard input with -, and make none');

export function addAccountCommands(account: Command, session: CliSession): void {
  addLeaf<{ user: string; operator?: true; member?: true; keyFile?: string }>(account, session, {
    usage: 'create <account>',
    summary: 'Make an account, or another user of one, and print the key',
    details: 'The key is shown this once. A user may do everything in the account, unless an option says otherwise.',
    options: [
      new Option('--user <name>', 'the user').default(FIRST_USER),
      new Option('--operator', 'of the cluster: may use every account, and sees all snapshots'),
      new Option('--member', 'may do only what the ACLs of containers allow').conflicts('operator'),
      keyOption(),
    ],
    examples: ['account create demo', 'account create demo --user anna --json'],
    async run({ args, options, ask }) {
      const body = {
        account: args[0]!,
        user: options.user,
        operator: options.operator === true,
        member: options.member === true,
        key: keyFrom(options.keyFile),
      };
      const view = await ask<KeyView>('POST', '/v1/users', body);
      return { json: view, text: keySheet(view) };
    },
  });
  addLeaf(account, session, {
    usage: 'ls',
    summary: 'List accounts and their users',
    examples: ['account ls', 'account ls --json'],
    async run({ ask }) {
      const users = await ask<UserView[]>('GET', '/v1/users');
      return { json: users, text: userTable(users) };
    },
  });
  addLeaf<{ user?: string; keyFile?: string }>(account, session, {
    usage: 'key <user>',
    summary: 'Give a user another key, and print it',
    details: `${NAMING} Of an account with several users, ${FIRST_USER} is meant. The key before, and all that was signed in with it, is worth nothing from then on.`,
    options: [userOption(), keyOption()],
    examples: ['account key demo:anna', 'account key demo --user anna'],
    async run({ args, options, ask }) {
      const path = await userPath(ask, args[0]!, options.user, FIRST_USER);
      const view = await ask<KeyView>('POST', `${path}/key`, { key: keyFrom(options.keyFile) });
      return { json: view, text: keySheet(view) };
    },
  });
  addLeaf<{ user?: string }>(account, session, {
    usage: 'rm <user>',
    summary: 'Remove a user of an account',
    details: `${NAMING} What the account has stays. An account without users is not listed.`,
    options: [userOption()],
    examples: ['account rm demo:anna'],
    async run({ args, options, ask }) {
      const view = await ask<UserView>('DELETE', await userPath(ask, args[0]!, options.user, null));
      return { json: view, text: `Removed user ${view.user} of account ${view.account}.` };
    },
  });
}

/** A single word is an account where there is one of that name, else a user. `usual` is who is meant of an account with several. */
async function userPath(ask: Call<unknown>['ask'], named: string, option: string | undefined, usual: string | null): Promise<string> {
  const pathOf = (account: string, user: string) => `/v1/users/${encodeURIComponent(account)}/${encodeURIComponent(user)}`;
  if (option !== undefined) return pathOf(named, option);
  const users = await ask<UserView[]>('GET', '/v1/users');
  const ofAccount = users.filter(({ account }) => account === named);
  const fitting = ofAccount.length > 0 ? ofAccount : users.filter((each) => each.user === named || fullName(each) === named);
  const meant = fitting.length === 1 ? fitting[0] : ofAccount.find(({ user }) => user === usual);
  if (meant !== undefined) return pathOf(meant.account, meant.user);
  if (fitting.length === 0)
    throw new ArchipelagoError('not-found', `there is no account or user '${named}'`, { hint: 'list them with `archipelago account ls`' });
  throw new ArchipelagoError('conflict', `'${named}' may be ${fitting.length} users`, { hint: `name one, as ${fullName(fitting[0]!)}` });
}

const fullName = ({ account, user }: UserView) => `${account}:${user}`;

/** Not from the command line, which every user of the host can read. */
function keyFrom(file: string | undefined): string | null {
  if (file === undefined) return null;
  const key = readFileSync(file === '-' ? 0 : file, 'utf8').trim();
  if (key !== '') return key;
  throw new ArchipelagoError('invalid-argument', `there is no key in ${file === '-' ? 'standard input' : file}`);
}

function keySheet({ account, user, key, authUrl }: KeyView): string {
  return sheet([
    ['user', `${account}:${user}`],
    ['key', key],
    ['sign in at', authUrl ?? 'no address: this node has no objects.listen in node.toml'],
  ]);
}

function userTable(users: readonly UserView[]): string {
  if (users.length === 0) return 'No accounts. Make one with `archipelago account create NAME`.';
  const rows = users.map(({ account, user, operator, member, keyChangedAt }) => [
    account,
    user,
    operator ? 'operator' : member ? 'member' : 'owner',
    keyChangedAt,
  ]);
  return table(['ACCOUNT', 'USER', 'ROLE', 'KEY OF'], rows);
}
