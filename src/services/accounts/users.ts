/** The handlers for the users of the object store. */
import { randomBytes } from 'node:crypto';
import type { KeyView, S3KeysView, UserView } from '../../api/admin.ts';
import type { AdminHandlers } from '../../api/handlers.ts';
import type { GatewayProbe } from '../../api/probes.ts';
import { gatewayWarning } from '../../api/text/gateway-warning.ts';
import { ArchipelagoError, pause, supports } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import { confirmRevocation, type RevocationOptions } from '../../cluster/revocations.ts';
import { filesUrl, gatewayUrl } from '../../daemon/announced.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import {
  type CredentialService,
  describeKeys,
  findKey,
  hashGeneratedKey,
  hashKey,
  newKey,
  REVOCATION_MS,
  s3KeysOf,
} from '../../objects/control-process.ts';
import { beforeUserRemoval } from '../../recovery/adoption/lost-users.ts';
import { accountExists, type User } from '../../registry/index.ts';
import type { AccountRemoval } from './removal.ts';

const SECRET_BYTES = 32;
/** The default of most clients. */
const S3_REGION = 'us-east-1';
/** A header cannot carry C0 control characters or outer white space, and the CLI cannot print C1 characters. */
const UNUSABLE_KEY = /(?!\t)[^ -~\u00a0-\uffff]|^[ \t]|[ \t]$/;

interface AccessEndOptions extends RevocationOptions {
  /** Set in a simulation whose gateways do not look up the registry's users. */
  readonly hasNoKeyCaches?: true;
}

export interface UserOptions extends AccessEndOptions {
  readonly config: NodeConfig;
  readonly gatewayStarted?: () => Promise<void>;
  readonly gatewayProbe?: () => GatewayProbe | undefined;
}

export function userHandlers(
  cluster: ClusterAccess,
  options: UserOptions,
  removal: AccountRemoval,
  credentials: Pick<CredentialService, 'reset'>,
) {
  const { config, gatewayStarted, gatewayProbe } = options;
  const { registry, clock } = cluster;
  const now = () => Math.floor(clock.wallMs());
  const endpoint = () => gatewayUrl(config.objects);
  const urls = () => {
    const page = filesUrl(config);
    return { authUrl: endpoint() === null ? null : `${endpoint()}/auth/v1.0`, ...(page && { filesUrl: page }) };
  };
  const s3View = (secret: string, user: User): S3KeysView => ({
    endpoint: endpoint(),
    region: S3_REGION,
    ...s3KeysOf(secret, user),
  });
  /** Nothing that can fail follows `commit`, because the key cannot be shown again. */
  async function issueKey(key: string, commit: () => Promise<User>): Promise<KeyView> {
    await cluster.barrier();
    const secret = await ensureS3Secret(cluster);
    const user = await commit();
    return { ...userView(user), key, ...urls(), s3: s3View(secret, user) };
  }
  async function finishRotation({ rotated }: { rotated: boolean }) {
    if (!rotated) return { rotated };
    // The object gateways cache verified tokens and secret keys.
    await pause(clock, REVOCATION_MS);
    return confirmRevocation(cluster, options, { rotated });
  }
  return {
    async listUsers() {
      await cluster.barrier();
      return registry.users().map(userView);
    },
    async addUser({ body }) {
      const { account, user: name, operator, member, newAccount } = body;
      if (operator && member)
        throw new ArchipelagoError('invalid-argument', 'a user cannot be both an operator and a member');
      const role = operator ? 'operator' : member ? 'member' : 'owner';
      const { key, keyHash } = await prepareKey(body.key);
      let accountExisted = false;
      const view = await issueKey(key, async () => {
        accountExisted = registry.usersOf(account).length > 0;
        if (newAccount && accountExisted) throw accountExists(account);
        const identity = registry.account(account);
        if (!accountExisted && !body.reuse) refusePrefix(account);
        // Without `reuse`, the registry refuses the user of a reserved account.
        if (!identity?.reserved) await removal.prepareForUser(account, name, body.reuse);
        const user = { account, name, role, keyHash, changedAtMs: now() } as const;
        if (identity?.reserved && body.reuse) return addToRestored(cluster, identity.accountId, user);
        const isFirst = newAccount && supports(registry.level, 'firstUsers');
        return cluster.propose({ type: 'addUser', user, tokenSecret: newSecret(), ...(isFirst && { isFirst }) });
      });
      // The caller may use the URL in the response at once.
      await gatewayStarted?.();
      const probe = gatewayProbe?.();
      const warning = probe && gatewayWarning(config.name, probe);
      return { ...view, ...(accountExisted ? { accountExisted } : {}), ...(warning && { warnings: [warning] }) };
    },
    async changeKey({ account, user: name, body }) {
      const { key, keyHash } = await prepareKey(body.key);
      const commit = () => cluster.propose({ type: 'changeKey', account, name, keyHash, changedAtMs: now() });
      return endAccess(cluster, options, await issueKey(key, commit));
    },
    async getUser({ account, user: name }) {
      const user = await findUser(cluster, account, name);
      return { ...userView(user), keys: describeKeys(user, now()) };
    },
    async resetAccount({ account, body }) {
      await cluster.barrier();
      const admin = findAdmin(registry.usersOf(account), account, body.user);
      const reset = await credentials.reset({ account, name: admin.name, by: null, key: null });
      const { key, createdAt, ended, review, unlisted, unfinished, warnings } = reset;
      const s3 = { endpoint: endpoint(), region: S3_REGION, ...reset.s3 };
      const report = { ended, review, unlisted, unfinished, ...(warnings && { warnings: [...warnings] }) };
      return { ...userView(admin), keyChangedAt: createdAt, key, ...urls(), s3, ...report };
    },
    async issueS3Keys({ account, user: name }) {
      const user = requireDefaultKey(await findUser(cluster, account, name));
      return { ...userView(user), s3: s3View(await ensureS3Secret(cluster), user) };
    },
    async removeUser({ account, user: name }) {
      await beforeUserRemoval(cluster.raft, registry);
      await removal.prepareForRemoval(account, name);
      const removed = await cluster.propose({ type: 'removeUser', account, name });
      const [view] = await Promise.all([
        endAccess(cluster, options, userView(removed)),
        removal.finishRemoval(account),
      ]);
      return view;
    },
    rotateSecret: () => cluster.propose({ type: 'rotateSecret', tokenSecret: newSecret() }).then(finishRotation),
    rotateS3Secret: () => setS3Secret(cluster, true).then(finishRotation),
  } satisfies Partial<AdminHandlers>;
}

/**
 * Resolves once the registry backup has a committed revocation, and no gateway honors the key. A gateway admits
 * requests from its cache for `REVOCATION_MS`, and does not check an upload again that ends within as long.
 */
export async function endAccess<View extends object>(cluster: ClusterAccess, options: AccessEndOptions, view: View) {
  if (options.hasNoKeyCaches) return confirmRevocation(cluster, options, view);
  const cachesExpired = pause(cluster.clock, 2 * REVOCATION_MS);
  return (await Promise.all([confirmRevocation(cluster, options, view), cachesExpired]))[0];
}

export async function findUser(cluster: ClusterAccess, account: string, name: string): Promise<User> {
  await cluster.barrier();
  const user = cluster.registry.user(account, name);
  if (user !== null) return user;
  const hint = 'list them with `archipelago account ls`';
  throw new ArchipelagoError('not-found', `there is no user '${name}' in account '${account}'`, { hint });
}

/** In a share, `AUTH_lab` means the account `lab`. */
function refusePrefix(account: string): void {
  if (!account.startsWith('AUTH_')) return;
  const message = `account name '${account}' begins with AUTH_, which URLs and shares put before every account name`;
  throw new ArchipelagoError('invalid-argument', message, { hint: 'leave out that prefix' });
}

function requireDefaultKey(user: User): User {
  if (findKey(user) !== undefined) return user;
  throw new ArchipelagoError(
    'conflict',
    `the default key of ${user.account}:${user.name} has been revoked, or was never issued`,
    {
      hint: 'the user gets S3 keys with `archipelago key create`; `archipelago account key` replaces all keys',
    },
  );
}

function findAdmin(users: readonly User[], account: string, wanted: string | undefined): User {
  const admins = users.filter(({ role }) => role === 'owner');
  const admin =
    wanted === undefined && admins.length === 1 ? admins[0] : admins.find(({ name }) => name === (wanted ?? 'admin'));
  if (admin !== undefined) return admin;
  const hint =
    admins.length === 0
      ? 'list the accounts with `archipelago account ls`'
      : `choose one with --user, such as ${admins[0]!.name}`;
  throw new ArchipelagoError('not-found', `there is no account admin '${account}:${wanted ?? 'admin'}'`, { hint });
}

async function setS3Secret(cluster: ClusterAccess, replace: boolean) {
  await cluster.barrier();
  return cluster.propose({ type: 'setS3Secret', secret: newSecret(), replace });
}

/** The secret is created with the first S3 keys, which also covers the users of an upgraded cluster. */
export async function ensureS3Secret(cluster: ClusterAccess): Promise<string> {
  return cluster.registry.s3Secret ?? (await setS3Secret(cluster, false)).secret;
}

/** Opens an account that was restored without its users. It keeps its identity, and thus its shares. */
async function addToRestored(cluster: ClusterAccess, accountId: string, user: User): Promise<User> {
  const fields = { name: user.account, accountId, users: [user], tokenSecret: newSecret(), isLast: true };
  const [added] = await cluster.propose({ type: 'addRestoredUsers', ...fields });
  if (added !== undefined) return added;
  throw new ArchipelagoError('exists', `there is a user '${user.name}' in account '${user.account}'`);
}

/** Validates and hashes a key. Generates one if `supplied` is null. */
export async function prepareKey(supplied: string | null): Promise<{ key: string; keyHash: string }> {
  if (supplied !== null && UNUSABLE_KEY.test(supplied)) {
    const message = 'the key has a line break, a control character or outer white space, which X-Auth-Key cannot carry';
    const hint = 'use one line of text without white space at its ends';
    throw new ArchipelagoError('invalid-argument', message, { hint });
  }
  const key = supplied ?? newKey();
  return { key, keyHash: supplied === null ? hashGeneratedKey(key) : await hashKey(key) };
}

export const newSecret = () => randomBytes(SECRET_BYTES).toString('hex');

export function userView({ account, name, role, changedAtMs, suspension, sso }: User): UserView {
  return {
    account,
    user: name,
    operator: role === 'operator',
    member: role === 'member',
    keyChangedAt: new Date(changedAtMs).toISOString(),
    ...(suspension?.isActive && { suspendedAt: new Date(suspension.changedAtMs).toISOString() }),
    ...(sso && {
      sso: {
        issuer: sso.issuer,
        subject: sso.subject,
        displayName: sso.displayName,
        linkedAt: new Date(sso.linkedAtMs).toISOString(),
        ...(sso.profile && { profile: { name: sso.profile.name, address: sso.profile.address } }),
      },
    }),
  };
}
