/** `archipelago account …`: object storage accounts and their users. */
import { isUtf8 } from 'node:buffer';
import { type Command, Option } from 'commander';
import type { AccountView, Contract, UserView } from '../../../api/admin.ts';
import type { AdminRequest } from '../../../api/client/client.ts';
import { type ClientInput, violatesSchema } from '../../../api/operation.ts';
import { ArchipelagoError, readSmallInput } from '../../../base/index.ts';
import { type Result, sheet, table, warn } from '../../../terminal/output.ts';
import { formatSize } from '../../../terminal/sizes.ts';
import { visible } from '../../../terminal/text.ts';
import { displayTime } from '../../../terminal/times.ts';
import { keySheet, keyTable, NO_GATEWAY, s3Rows, s3Settings } from '../key-sheets.ts';
import { addGroup, addLeaf, type CliSession, type CommandContext } from '../leaf.ts';
import { progressOf } from '../progress.ts';
import { removeEach, revokeEach } from '../removals.ts';
import { addQuotaCommand, describeQuota } from './quota.ts';
import { addResetCommand } from './reset.ts';
import { addSsoCommands } from './sso.ts';
import { addSuspensionCommands } from './suspend.ts';
import { findUser, fullName, USER_SYNTAX, userOption } from './user-names.ts';

const FIRST_USER = 'admin';

const keyOption = () =>
  new Option('--key-file <file>', 'read the key from a file (- for standard input) instead of generating one');

export function addAccountCommands(program: Command, session: CliSession): void {
  const account = addGroup(program, 'account', 'Manage object storage accounts and users');
  addLeaf<{ user?: string; operator?: true; member?: true; reuse?: true; keyFile?: string }>(account, session, {
    usage: 'create <account>',
    summary: 'Create an account, or add a user to one, and print the key',
    details:
      'Without --user, the account must be new. ' +
      'The key is shown only once; `account s3` prints the S3 keys again. ' +
      'By default the user is an account admin, with full access to the account. ' +
      'The command waits up to 30 s for the object gateway, and warns if its URLs do not respond.',
    options: [
      new Option('--user <name>', `user name, also for an existing account (default: ${FIRST_USER})`),
      new Option('--operator', 'create a superuser, with access to all accounts and snapshots'),
      new Option(
        '--member',
        'create a restricted user, limited to what ACLs, bucket policies and shares grant',
      ).conflicts('operator'),
      new Option(
        '--reuse',
        'take over the objects, metadata and volumes of an account that has no user; ' +
          'its temporary URL keys are deleted. The ACLs and policies that name the new account or user apply to it',
      ),
      keyOption(),
    ],
    examples: ['account create demo', 'account create demo --user anna --json'],
    async run({ args, options, api }) {
      const body = {
        account: args[0]!,
        user: options.user ?? FIRST_USER,
        operator: options.operator === true,
        member: options.member === true,
        key: await keyFrom(options.keyFile),
        reuse: options.reuse,
      };
      const view = await (options.user === undefined ? createAccount(api, body) : api('addUser', { body }));
      warn(view.warnings);
      const notice = view.accountExisted ? `Added user ${view.user} to the existing account ${view.account}.\n\n` : '';
      return { json: view, text: notice + keySheet(view) };
    },
  });
  addLeaf<{ all?: true }>(account, session, {
    usage: 'ls',
    summary: 'List accounts with their users, space usage and quota',
    details:
      'ROLE is admin for an account admin, operator for a superuser, and member for a restricted user. ' +
      'UNPACKED is the space of images that were unpacked for clones, and VERSIONS that of old object versions. ' +
      'A count is shown as ? while the object index is unavailable.',
    options: [new Option('--all', 'with --json, include accounts without users, as the table does')],
    examples: ['account ls', 'account ls --json --all'],
    async run({ options, api }) {
      const rows = await accountRows(api);
      return { json: rows.filter(({ user }) => options.all || user !== null), text: accountTable(rows) };
    },
  });
  addQuotaCommand(account, session);
  addLeaf<{ user?: string; keyFile?: string }>(account, session, {
    usage: 'key <user>',
    summary: 'Replace all keys of a user by a new one, and print it',
    details:
      `${USER_SYNTAX} For an account with several users, the default is ${FIRST_USER}. ` +
      'The old key and all named keys become invalid, with their tokens, S3 secret keys and presigned URLs.',
    options: [userOption(), keyOption()],
    examples: ['account key demo:anna', 'account key demo --user anna'],
    async run({ args, options, api }) {
      const user = findUser(await api('listUsers'), args[0]!, options.user, FIRST_USER);
      const view = await api('changeKey', { ...user, body: { key: await keyFrom(options.keyFile) } });
      warn(view.warnings);
      const notice = `Replaced the key of ${fullName(view)}. All earlier keys of this user no longer work.`;
      return { json: view, text: [notice, ...accessNotes(view), '', keySheet(view)].join('\n') };
    },
  });
  addInfoCommand(account, session);
  addResetCommand(account, session);
  addS3Command(account, session);
  addSuspensionCommands(account, session);
  addSsoCommands(account, session);
  addRemoveCommand(account, session);
}

/** During a rolling upgrade, a node of version 0.7.0 refuses the field `newAccount`. */
function createAccount(api: AdminRequest, body: ClientInput<Contract['addUser']>['body']) {
  return api('addUser', { body: { ...body, newAccount: true } }).catch(async (error: unknown) => {
    if (!(error instanceof ArchipelagoError && violatesSchema(error))) throw error;
    if ((await api('listUsers')).some(({ account }) => account === body.account))
      throw new ArchipelagoError('exists', `account "${body.account}" already exists`, {
        hint: 'choose another account name; to give another user access to its data, add --user NAME',
      });
    return api('addUser', { body });
  });
}

function addRemoveCommand(account: Command, session: CliSession): void {
  addLeaf<{ user?: string; purge?: true }>(account, session, {
    usage: 'rm <user...>',
    summary: 'Remove users, or purge accounts',
    details:
      `${USER_SYNTAX} An account without users keeps its objects and volumes, and only superusers can access it. ` +
      "Removing a suspended admin deletes the account's temporary URL keys. " +
      '--purge takes only account names; it is safe to interrupt and repeat.',
    options: [
      userOption(),
      new Option(
        '--purge',
        "delete the account's users, keys, objects and metadata; its volumes are kept, without the account label",
      ).conflicts('user'),
    ],
    examples: ['account rm demo:anna', 'account rm demo --purge'],
    async run(call) {
      const { rest, options, api } = call;
      if (options.purge) {
        await refuseUsers(api, rest);
        return removeEach(call, (name) => purge(name, call));
      }
      // One list serves all names, so that a removal cannot make a later, ambiguous name match another user.
      const users = await api('listUsers');
      return revokeEach(call, async (name) => {
        const view = await api('removeUser', findUser(users, name, options.user, null));
        // A later name may fail, and standard error must then have only the JSON error.
        if (!call.asJson) warn(view.warnings);
        return { json: view, text: `Removed user ${view.user} of account ${view.account}.` };
      });
    },
  });
}

function addInfoCommand(account: Command, session: CliSession): void {
  addLeaf<{ user?: string }>(account, session, {
    usage: 'info <user>',
    summary: "List a user's keys, without their secrets",
    details: `${USER_SYNTAX} For an account with several users, the default is ${FIRST_USER}.`,
    options: [userOption()],
    examples: ['account info demo:anna'],
    async run({ args, options, api }) {
      const view = await api('getUser', findUser(await api('listUsers'), args[0]!, options.user, FIRST_USER));
      const name = fullName(view);
      const none = `User ${name} has no key. Issue one with \`archipelago account key ${name}\`.`;
      const keys = view.keys.length === 0 ? none : `Keys of ${name}:\n${keyTable(view.keys)}`;
      return { json: view, text: [...accessNotes(view), keys].join('\n') };
    },
  });
}

function addS3Command(account: Command, session: CliSession): void {
  addLeaf<{ user?: string }>(account, session, {
    usage: 's3 <user>',
    summary: "Print a user's S3 keys and client settings",
    details:
      `${USER_SYNTAX} For an account with several users, the default is ${FIRST_USER}. ` +
      'The secret key changes only with `account key` and `cluster rotate-secret --s3`.',
    options: [userOption()],
    examples: ['account s3 demo:anna', 'account s3 demo --json'],
    async run({ args, options, api }) {
      const view = await api('issueS3Keys', findUser(await api('listUsers'), args[0]!, options.user, FIRST_USER));
      const rows = sheet([
        ['user', fullName(view)],
        ...s3Rows(view.s3),
        ['S3 endpoint', view.s3.endpoint ?? NO_GATEWAY],
      ]);
      return { json: view, text: [rows, ...s3Settings(view.s3)].join('\n\n') };
    },
  });
}

/** `rm demo anna --purge` may be meant for one user, and must not purge the account. */
async function refuseUsers(api: AdminRequest, names: readonly string[]): Promise<void> {
  const users = names.length > 1 ? await api('listUsers') : [];
  const isUser = (name: string) =>
    users.some(({ user }) => user === name) && !users.some(({ account }) => account === name);
  const named = names.find((name) => name.includes(':') || isUser(name));
  if (named === undefined) return;
  throw new ArchipelagoError('invalid-argument', `--purge takes an account name, and '${named}' names a user`, {
    hint: 'to remove only this user, omit --purge',
  });
}

async function purge(
  account: string,
  { api, clock, asJson }: Pick<CommandContext<unknown>, 'api' | 'clock' | 'asJson'>,
): Promise<Result> {
  const total = { users: 0, volumes: 0, containers: 0, objects: 0, bytes: 0 };
  let warnings: string[] | undefined;
  const progress = progressOf(`Purging ${account}`, clock, asJson ? 'none' : 'bar');
  try {
    for (let resume = false, done = false; !done; resume = true) {
      const step = await api('purgeAccount', { account, body: { resume } });
      for (const count of Object.keys(total) as (keyof typeof total)[]) total[count] += step[count];
      progress.update(total.bytes, total.bytes + step.remainingBytes);
      ({ done, warnings } = step);
    }
  } finally {
    progress.stop();
  }
  if (!asJson) warn(warnings);
  const counts = sheet([
    ['users removed', String(total.users)],
    ['objects deleted', `${total.objects} (${formatSize(total.bytes)})`],
    ['containers deleted', String(total.containers)],
    ['volumes unlabelled', String(total.volumes)],
  ]);
  return { json: { account, ...total, warnings }, text: `Purged account ${account}.\n${counts}` };
}

/** Reads a key from a file. Keys are never arguments, because every local user can read the command line. */
async function keyFrom(file: string | undefined): Promise<string | null> {
  if (file === undefined) return null;
  const source = file === '-' ? 'standard input' : file;
  let bytes: Buffer;
  try {
    bytes = await readSmallInput(file === '-' ? process.stdin : file, { what: `the key in ${source}` });
  } catch (error) {
    if (error instanceof ArchipelagoError) throw error;
    throw new ArchipelagoError('invalid-argument', `cannot read the key from ${source}: ${(error as Error).message}`, {
      cause: error,
    });
  }
  // UTF-16 without a byte order mark is valid UTF-8 with NUL bytes.
  if (!isUtf8(bytes) || bytes.includes(0)) {
    throw new ArchipelagoError('invalid-argument', `the key in ${source} is not UTF-8 text`, {
      hint: 'save it as one line in UTF-8',
    });
  }
  const key = bytes.toString('utf8').trim();
  if (key !== '') return key;
  throw new ArchipelagoError('invalid-argument', `there is no key in ${source}`);
}

/** A user with the usage of the whole account, or an account without users. */
type AccountRow = (UserView | { account: string; user: null }) & Partial<Omit<AccountView, 'account' | 'users'>>;

async function accountRows(api: AdminRequest): Promise<AccountRow[]> {
  const users = await api('listUsers');
  const accounts = await api('listAccounts');
  const usersByAccount = Map.groupBy(users, ({ account }) => account);
  return accounts.flatMap(({ users: _, ...usage }) =>
    (usersByAccount.get(usage.account) ?? [{ account: usage.account, user: null }]).map((user) => ({
      ...user,
      ...usage,
    })),
  );
}

const describeRole = ({ operator, member, suspendedAt }: UserView) =>
  `${operator ? 'operator' : member ? 'member' : 'admin'}${suspendedAt ? ',suspended' : ''}`;

/** What decides a user's access, besides the keys. */
function accessNotes(user: UserView): string[] {
  const { suspendedAt, sso } = user;
  const resume = `archipelago account resume ${fullName(user)}`;
  return [
    ...(suspendedAt
      ? [`The user was suspended at ${displayTime(suspendedAt)}. No key works until \`${resume}\`.`]
      : []),
    ...(sso ? [`The user has single sign-on, as subject ${visible(sso.subject)} of ${visible(sso.issuer)}.`] : []),
  ];
}

function accountTable(rows: readonly AccountRow[]): string {
  if (rows.length === 0) return 'No accounts. Create one with `archipelago account create NAME`.';
  const shown = (value: number | null | undefined, format: (value: number) => string) =>
    typeof value === 'number' ? format(value) : '?';
  const cells = rows.map((row, place) => {
    const user = row.user === null ? ['-', '-', '-'] : [row.user, describeRole(row), displayTime(row.keyChangedAt)];
    const usage = [
      shown(row.objects, String),
      shown(row.bytes, formatSize),
      shown(row.unpackedBytes, formatSize),
      shown(row.volumes, String),
      shown(row.versionBytes, formatSize),
      describeQuota(row),
    ];
    return [row.account, ...user, ...(rows[place - 1]?.account === row.account ? usage.map(() => '') : usage)];
  });
  const usageColumns = ['OBJECTS', 'SIZE', 'UNPACKED', 'VOLUMES', 'VERSIONS'];
  const optional = ['SIZE', 'OBJECTS', 'QUOTA', 'VOLUMES', 'VERSIONS', 'UNPACKED', 'KEY CHANGED'];
  return table(['ACCOUNT', 'USER', 'ROLE', 'KEY CHANGED', ...usageColumns, 'QUOTA'], cells, usageColumns, optional);
}
