/** `archipelago key` and `archipelago member`: what a tenant manages without the operator. */
import { type Command, Option } from 'commander';
import { isNoLimit } from '../../../api/text/quantities.ts';
import { type Clock, DEFAULT_KEY, type IssuedKey } from '../../../base/index.ts';
import type { ClientSession } from '../../../object-client/session.ts';
import { type Result, sheet, table, warn } from '../../../terminal/output.ts';
import { keySheet, keyTable, restrictionRows } from '../key-sheets.ts';
import { addGroup, addLeaf, type CliSession } from '../leaf.ts';
import { parseDuration } from '../options/durations.ts';
import { revokeEach } from '../removals.ts';
import { CREDENTIALS, connected } from './session.ts';

const ROLE_NAMES = { owner: 'account admin', operator: 'superuser', member: 'restricted user' } as const;
const loadClient = () => import('../../../object-client/keys.ts');

async function withClient<Value>(
  clock: Clock,
  work: (client: Awaited<ReturnType<typeof loadClient>>, session: ClientSession) => Promise<Value>,
): Promise<Value> {
  const client = await loadClient();
  return connected(clock, (session) => work(client, session));
}

export function addKeyCommands(program: Command, cli: CliSession): void {
  const key = addGroup(program, 'key', 'Manage your own keys for Swift and S3');
  addLeaf<{ readOnly?: true; bucket?: string; expires?: string }>(key, cli, {
    usage: 'create <name>',
    summary: 'Create a key, and print it',
    details:
      'The key is shown only once. With any of the options, it cannot manage keys, members, shares or links. ' +
      CREDENTIALS,
    options: [
      new Option('--read-only', 'allow only reading'),
      new Option('--bucket <bucket>', 'allow only this bucket of your account'),
      new Option('--expires <duration>', 'end the key after this time, such as 12h or 90d (default: never)'),
    ],
    examples: ['key create laptop', 'key create gallery --read-only --bucket photos --expires 90d'],
    local: true,
    run({ args, options: { readOnly = false, bucket = null, expires }, clock }) {
      const isPermanent = expires === undefined || expires === 'never' || isNoLimit(expires);
      const expiresInSeconds = isPermanent ? null : Math.ceil(parseDuration(expires, '--expires') / 1000);
      return withClient(clock, async (client, session) =>
        issuedKeyResult(session, await client.createKey(session, args[0]!, { readOnly, bucket, expiresInSeconds })),
      );
    },
  });
  addLeaf(key, cli, {
    usage: 'ls',
    summary: 'List your keys',
    details: `The key that you got with your user is called default. ${CREDENTIALS}`,
    examples: ['key ls', 'key ls --json'],
    local: true,
    run: ({ clock }) =>
      withClient(clock, async (client, session) => {
        const keys = (await client.listKeys(session)).map((each) => ({
          ...each,
          current: each.name === session.keyName,
        }));
        return { json: keys, text: keyTable(keys) };
      }),
  });
  addLeaf(key, cli, {
    usage: 'rm <name...>',
    summary: 'Revoke keys, with their tokens and presigned URLs',
    details: `When it returns, no node accepts the key. Your last unrestricted key cannot be revoked. ${CREDENTIALS}`,
    examples: ['key rm laptop', 'key rm default'],
    local: true,
    run: (call) =>
      withClient(call.clock, (client, session) => {
        const revoke = async (name: string) => {
          const view = await client.revokeKey(session, name);
          if (!call.asJson) warn(view.warnings);
          const advice = name === session.keyName ? ' It was in use here: export another key, or log in with one.' : '';
          return { json: view, text: `Revoked key '${name}'.${advice}` };
        };
        // The key of the session goes last, because the other revocations need it.
        return revokeEach(call, revoke, session.keyName);
      }),
  });
  addMemberCommands(addGroup(program, 'member', 'Manage the restricted users of your account'), cli);
}

function addMemberCommands(member: Command, cli: CliSession): void {
  addLeaf(member, cli, {
    usage: 'add <name>',
    summary: "Add a restricted user to your account, and print that user's key",
    details: `The member can use only what shares, ACLs and bucket policies grant. ${CREDENTIALS}`,
    examples: ['member add carl'],
    local: true,
    run: ({ args, clock }) =>
      withClient(clock, async (client, session) => issuedKeyResult(session, await client.addMember(session, args[0]!))),
  });
  addLeaf(member, cli, {
    usage: 'ls',
    summary: 'List the members and their valid keys',
    details: CREDENTIALS,
    examples: ['member ls', 'member ls --json'],
    local: true,
    async run({ clock }) {
      const members = await withClient(clock, (client, session) => client.listMembers(session));
      const rows = members.map(({ name, keys }) => [
        name,
        keys.flatMap((key) => (key.expired ? [] : key.name)).join(', ') || '-',
      ]);
      const none = 'No members. Add one with `archipelago member add NAME`.';
      return { json: members, text: rows.length === 0 ? none : table(['MEMBER', 'KEYS'], rows) };
    },
  });
  addLeaf(member, cli, {
    usage: 'rekey <name>',
    summary: 'Revoke all keys of a member, and print a new one',
    details: `The member's shares stay. ${CREDENTIALS}`,
    examples: ['member rekey carl'],
    local: true,
    run: ({ args, clock }) =>
      withClient(clock, async (client, session) => {
        const issued = await client.rekeyMember(session, args[0]!);
        warn(issued.warnings);
        const { json, text } = issuedKeyResult(session, issued);
        return { json, text: `Replaced all keys of ${issued.account}:${issued.user} by this one.\n\n${text}` };
      }),
  });
  addLeaf(member, cli, {
    usage: 'rm <name...>',
    summary: 'Remove members, and revoke their keys',
    details: `The objects that they have uploaded stay. ${CREDENTIALS}`,
    examples: ['member rm carl'],
    local: true,
    run: (call) =>
      withClient(call.clock, (client, session) =>
        revokeEach(call, async (name) => {
          const view = await client.removeMember(session, name);
          if (!call.asJson) warn(view.warnings);
          return { json: view, text: `Removed member '${name}'.` };
        }),
      ),
  });
}

/** The result has the fields of `account create`, with the URL that the session has used. */
export function issuedKeyResult({ authUrl: url }: ClientSession, issued: IssuedKey): Result {
  const authUrl = `${url.origin}${url.pathname}`;
  const s3 = { endpoint: authUrl.replace(/\/auth\/[^/]+\/?$/, ''), region: 'us-east-1', ...issued.s3 };
  const view = { ...issued, authUrl, s3 };
  return { json: view, text: keySheet(view, issued.name === DEFAULT_KEY ? [] : restrictionRows(issued)) };
}

/** The result of `whoami` for a tenant. */
export function describeTenant(clock: Clock): Promise<Result> {
  return withClient(clock, async (client, session) => {
    const { user, authUrl } = session;
    const caller = await client.describeCaller(session);
    const rows: [string, string][] = [['role', ROLE_NAMES[caller.role]], ...restrictionRows(caller.key)];
    const json = { ...caller, gateway: authUrl.origin };
    return { json, text: sheet([['user', user], ...rows, ['gateway', authUrl.origin]]) };
  });
}
