/** `archipelago token` and `archipelago whoami`. */
import { type Command, Option } from 'commander';
import type { TokenView } from '../../../api/admin.ts';
import type { RecoveredTokens } from '../../../api/host/recovery.ts';
import { type BucketRights, ROLES, type Role } from '../../../api/roles.ts';
import { isNoLimit } from '../../../api/text/quantities.ts';
import { hasReason } from '../../../base/index.ts';
import { sheet, table } from '../../../terminal/output.ts';
import { displayTime } from '../../../terminal/times.ts';
import { addGroup, addLeaf, type CliSession } from '../leaf.ts';
import { describeTenant } from '../objects/keys.ts';
import { hasTenantCredentials } from '../objects/session.ts';
import { parseDuration } from '../options/durations.ts';
import { repeatable } from '../options/repeated-options.ts';
import { removeEach } from '../removals.ts';

const NOT_BACKED_UP =
  'Warning: the registry backup in the store could not be updated, for example because the store is full. ' +
  'Until it is, a disaster recovery would restore this token.\n';

export function addTokenCommands(program: Command, session: CliSession): void {
  const token = addGroup(program, 'token', 'Manage the tokens of the admin API');
  addLeaf<{ role: Role; expires?: string; bucket?: string[]; publish?: true }>(token, session, {
    usage: 'create <name>',
    summary: 'Create a token with a role',
    details:
      'The `reader` role sees the status, lists and metrics. The `operator` role also manages volumes, ' +
      'and clones the objects of the buckets that --bucket lists. ' +
      'That list cannot be changed later. ' +
      'The `admin` role can do everything. ' +
      'The token is printed once, and works on every node that has http.listen.',
    options: [
      new Option('--role <role>', 'what the token may do').choices(ROLES).makeOptionMandatory(),
      new Option('--expires <time>', 'token lifetime, such as 12h or 4w (default: never expires)'),
      repeatable('--bucket <path>', 'let an operator clone from the bucket /ACCOUNT/BUCKET'),
      new Option(
        '--publish',
        'also let it publish snapshots in those buckets, including all that never had an account',
      ),
    ],
    examples: [
      'token create prometheus --role reader',
      'token create anna --role operator --expires 30d --json',
      'token create cinder --role operator --bucket /glance/images --publish',
    ],
    async run({ args, options, api, asJson }) {
      const { role, expires = 'never', bucket: buckets, publish: mayPublish } = options;
      // 0 stays an error: a computed lifetime that has run out must not yield a permanent token.
      const expiresInMs = expires === 'never' || isNoLimit(expires) ? null : parseDuration(expires, '--expires');
      const view = await api('createToken', { body: { name: args[0]!, role, expiresInMs, buckets, mayPublish } });
      // Standard output has only the token, so that it can be redirected to a file.
      if (!asJson) {
        const lifetime = view.expiresAt === null ? 'does not expire' : `expires at ${displayTime(view.expiresAt)}`;
        process.stderr.write(
          `Token '${view.name}' has the role ${view.role} and ${lifetime}. It is shown only once:\n`,
        );
      }
      return { json: view, text: view.token };
    },
  });
  addLeaf(token, session, {
    usage: 'ls',
    summary: 'List tokens, without their secrets',
    examples: ['token ls', 'token ls --json'],
    async run({ api }) {
      const tokens = await api('listTokens');
      const hasBuckets = tokens.some(({ buckets }) => buckets !== undefined);
      const header = ['NAME', 'ROLE', 'CREATED', 'EXPIRES', ...(hasBuckets ? ['BUCKETS'] : [])];
      const rows = tokens.map((view) =>
        [view.name, view.role, displayTime(view.createdAt), expiry(view), bucketList(view)].slice(0, header.length),
      );
      return {
        json: tokens,
        text: rows.length === 0 ? 'No tokens.' : table(header, rows, [], ['CREATED']),
      };
    },
  });
  addLeaf(token, session, {
    usage: 'rm <name...>',
    aliases: ['revoke'],
    summary: 'Revoke tokens',
    details: 'Their dashboard sessions, event streams, imports and exports end too.',
    examples: ['token rm anna'],
    run: (call) =>
      removeEach(call, async (name) => {
        const view = await call.api('removeToken', { name });
        if (!view.backedUp && !call.asJson) process.stderr.write(NOT_BACKED_UP);
        return { json: view, text: `Revoked token '${view.name}'.` };
      }),
  });
  addWhoAmICommand(program, session);
}

function addWhoAmICommand(program: Command, session: CliSession): void {
  addLeaf<{ objects?: true }>(program, session, {
    usage: 'whoami',
    summary: 'Show the name and the role with which a node accepts your requests',
    details: 'Without a node to connect to, it shows your user and key at the object gateway.',
    options: [new Option('--objects', 'ask the object gateway, even if there is a node')],
    examples: ['whoami', 'whoami --json'],
    async run({ api, options, clock }) {
      if (options.objects) return describeTenant(clock);
      const view = await api('whoAmI').catch((error) => {
        if (hasReason(error, 'no-node') && hasTenantCredentials()) return null;
        throw error;
      });
      if (view === null) return describeTenant(clock);
      const text = sheet([
        ['name', view.name],
        ['role', view.role],
        ...(view.buckets === undefined ? [] : [['buckets', bucketList(view)] as [string, string]]),
        ['expires', displayTime(view.expiresAt ?? 'never')],
        ['node', view.node],
        ['cluster', view.clusterId],
      ]);
      return { json: view, text };
    },
  });
}

function bucketList({ buckets = [], endedBuckets = [], mayPublish }: Pick<TokenView, keyof BucketRights>): string {
  const usable = buckets.map((path) => (mayPublish ? `${path} (publish)` : path));
  return [...usable, ...endedBuckets.map((path) => `${path} (ended)`)].join(', ') || '-';
}

function expiry({ expiresAt, expired }: TokenView): string {
  return displayTime(expiresAt ?? 'never') + (expired ? ' (expired)' : '');
}

/** Returns the lines about tokens in the report of a recovery. */
export function recoveredTokenLines({ kept, revoked }: RecoveredTokens = { kept: [], revoked: [] }): string[] {
  const lines: string[] = [];
  if (kept.length > 0) lines.push('', `These tokens remain valid: ${kept.join(', ')}.`);
  if (revoked.length > 0) {
    lines.push(
      '',
      `These tokens are revoked, because no registry backup in the store confirms them: ${revoked.join(', ')}.`,
      'Replace those that you need with `archipelago token create`.',
    );
  }
  return lines;
}
