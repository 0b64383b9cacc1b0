/** The handlers for the users of the object store. */
import { randomBytes } from 'node:crypto';
import { hostname } from 'node:os';
import type { KeyView, UserView } from '../../../api/admin.ts';
import type { AdminHandlers } from '../../../api/handlers.ts';
import { ArchipelagoError, pause } from '../../../base/index.ts';
import { hashGeneratedKey, hashKey, newKey, REVOCATION_MS } from '../../../objects/index.ts';
import type { User } from '../../../registry/index.ts';
import type { NodeConfig } from '../../config.ts';
import { beforeUserRemoval } from '../../recovery/lost-users.ts';
import type { AccountRemoval } from './account-removal.ts';
import type { ClusterAccess } from './cluster-access.ts';

const SECRET_BYTES = 32;
/** Version 0.3.0 reads only scrypt hashes. */
const FAST_HASH_LEVEL = 4;
/** HTTP forbids control characters in a header value, and strips white space from its ends. */
const UNUSABLE_KEY = /(?!\t)[^ -~\u0080-\uffff]|^[ \t]|[ \t]$/;

export function userHandlers(cluster: ClusterAccess, config: NodeConfig, removal: AccountRemoval) {
  const { registry, clock } = cluster;
  const now = () => Math.floor(clock.wallMs());
  const keyView = (user: User, key: string): KeyView => ({ ...userView(user), key, authUrl: authUrl(config.objects) });
  return {
    async listUsers() {
      await cluster.barrier();
      return registry.users().map(userView);
    },
    async addUser({ body }) {
      const { account, user: name, operator, member } = body;
      if (operator && member)
        throw new ArchipelagoError('invalid-argument', 'a user cannot be both an operator and a member');
      const role = operator ? 'operator' : member ? 'member' : 'owner';
      const { key, keyHash } = await prepareKey(body.key, registry.level);
      await removal.prepareForUser(account, name, body.reuse);
      const user = { account, name, role, keyHash, changedAtMs: now() } as const;
      return keyView(await cluster.propose({ type: 'addUser', user, tokenSecret: newSecret() }), key);
    },
    async changeKey({ account, user: name, body }) {
      const { key, keyHash } = await prepareKey(body.key, registry.level);
      return keyView(await cluster.propose({ type: 'changeKey', account, name, keyHash, changedAtMs: now() }), key);
    },
    async removeUser({ account, user: name }) {
      await beforeUserRemoval(cluster.raft, registry);
      return userView(await cluster.propose({ type: 'removeUser', account, name }));
    },
    async rotateSecret() {
      const view = await cluster.propose({ type: 'rotateSecret', tokenSecret: newSecret() });
      // The object gateways cache verified tokens.
      if (view.rotated) await pause(clock, REVOCATION_MS);
      return view;
    },
  } satisfies Partial<AdminHandlers>;
}

/** Validates and hashes a key. Generates one if `supplied` is null. */
async function prepareKey(supplied: string | null, level: number): Promise<{ key: string; keyHash: string }> {
  if (supplied !== null && UNUSABLE_KEY.test(supplied)) {
    const message = 'the key has a line break, a control character or outer white space, which X-Auth-Key cannot carry';
    const hint = 'use one line of text without white space at its ends';
    throw new ArchipelagoError('invalid-argument', message, { hint });
  }
  const key = supplied ?? newKey();
  return { key, keyHash: supplied === null && level >= FAST_HASH_LEVEL ? hashGeneratedKey(key) : await hashKey(key) };
}

const newSecret = () => randomBytes(SECRET_BYTES).toString('hex');

function userView({ account, name, role, changedAtMs }: User): UserView {
  return {
    account,
    user: name,
    operator: role === 'operator',
    member: role === 'member',
    keyChangedAt: new Date(changedAtMs).toISOString(),
  };
}

/** Returns this node's auth URL, or null if it has no object gateway. */
function authUrl(objects: NodeConfig['objects']): string | null {
  if (objects === null) return null;
  const { host, port, tls, publicUrl } = objects;
  if (publicUrl !== null) return `${publicUrl}/auth/v1.0`;
  const name = host === '0.0.0.0' || host === '::' ? hostname() : host;
  return `${tls === null ? 'http' : 'https'}://${name.includes(':') ? `[${name}]` : name}:${port}/auth/v1.0`;
}
