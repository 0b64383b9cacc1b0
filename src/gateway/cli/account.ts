/** `archipelago account …`: who may use files. */
import { readFileSync } from 'node:fs';
import { type Command, Option } from 'commander';
import { ArchipelagoError } from '../../base/index.ts';
import type { KeyView, UserView } from '../admin.ts';
import { addLeaf, type CliSession } from './leaf.ts';
import { sheet, table } from './output.ts';

const userOption = () => new Option('--user <name>', 'the user').default('admin');
const keyOption = () => new Option('--key-file <file>', 'take the key from a file, or from standard input with -, and make none');

export function addAccountCommands(account: Command, session: CliSession): void {
  addLeaf<{ user: string; operator?: true; keyFile?: string }>(account, session, {
    usage: 'create <account>',
    summary: 'Make an account, or another user of one, and print the key',
    details: 'The key is shown this once. Each user may do everything in the account.',
    options: [userOption(), new Option('--operator', 'of the cluster: may use every account, and sees all snapshots'), keyOption()],
    examples: ['account create demo', 'account create demo --user anna --json'],
    async run({ args, options, ask }) {
      const body = { account: args[0]!, user: options.user, operator: options.operator === true, key: keyFrom(options.keyFile) };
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
  addLeaf<{ user: string; keyFile?: string }>(account, session, {
    usage: 'key <account>',
    summary: 'Give a user another key, and print it',
    details: 'The one before, and all that was signed in with it, is worth nothing from then on.',
    options: [userOption(), keyOption()],
    examples: ['account key demo --user anna'],
    async run({ args, options, ask }) {
      const view = await ask<KeyView>('POST', `${userPath(args[0]!, options.user)}/key`, { key: keyFrom(options.keyFile) });
      return { json: view, text: keySheet(view) };
    },
  });
  addLeaf<{ user: string }>(account, session, {
    usage: 'rm <account>',
    summary: 'Remove a user of an account',
    details: 'What the account has stays. An account without users is not listed.',
    options: [new Option('--user <name>', 'the user').makeOptionMandatory()],
    examples: ['account rm demo --user anna'],
    async run({ args, options, ask }) {
      const view = await ask<UserView>('DELETE', userPath(args[0]!, options.user));
      return { json: view, text: `Removed user ${view.user} of account ${view.account}.` };
    },
  });
}

function userPath(account: string, user: string): string {
  return `/v1/users/${encodeURIComponent(account)}/${encodeURIComponent(user)}`;
}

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
  const rows = users.map(({ account, user, operator, keyChangedAt }) => [account, user, operator ? 'operator' : 'owner', keyChangedAt]);
  return table(['ACCOUNT', 'USER', 'ROLE', 'KEY OF'], rows);
}
