/** Users of files, as an administrator adds and removes them. */
import { randomBytes } from 'node:crypto';
import { hostname } from 'node:os';
import type { KeyView, NewUser, RotationView, UserView } from '../../../api/admin.ts';
import { ArchipelagoError, type Clock, pause } from '../../../base/index.ts';
import { hashGeneratedKey, hashKey, newKey, REVOCATION_MS } from '../../../objects/index.ts';
import type { RaftNode } from '../../../raft/index.ts';
import { propose, type Registry, type User } from '../../../registry/index.ts';
import type { NodeConfig } from '../../config.ts';
import { beforeUserRemoval } from '../../recovery/lost-users.ts';
import type { AccountRemoval } from './account-removal.ts';

const BARRIER_TIMEOUT_MS = 5_000;
const PROPOSE = { timeoutMs: 10_000 };
const SECRET_BYTES = 32;
/** Version 0.3.0 reads only scrypt hashes. */
const FAST_HASH_LEVEL = 4;
/** HTTP forbids control characters in a header value, and strips white space from its ends. */
const UNUSABLE_KEY = /(?!\t)[^ -~\u0080-\uffff]|^[ \t]|[ \t]$/;

export interface UsersOptions {
  readonly config: Pick<NodeConfig, 'objects'>;
  readonly raft: Pick<RaftNode, 'propose' | 'readBarrier'>;
  readonly registry: Registry;
  readonly clock: Clock;
  readonly removal: Pick<AccountRemoval, 'prepareForUser'>;
}

export class Users {
  private readonly options: UsersOptions;

  constructor(options: UsersOptions) {
    this.options = options;
  }

  async add({ account, user: name, operator, member, key, reuse }: NewUser): Promise<KeyView> {
    if (operator && member)
      throw new ArchipelagoError('invalid-argument', 'a user is an operator or a member, not both');
    const role = operator ? 'operator' : member ? 'member' : 'owner';
    const { given, keyHash } = await this.keyAndHash(key);
    await this.options.removal.prepareForUser(account, reuse);
    const user = { account, name, role, keyHash, changedAtMs: this.now() } as const;
    return this.withKey(
      await propose<'addUser'>(this.options.raft, { type: 'addUser', user, tokenSecret: newSecret() }, PROPOSE),
      given,
    );
  }

  async list(): Promise<UserView[]> {
    await this.options.raft.readBarrier({ timeoutMs: BARRIER_TIMEOUT_MS });
    return this.options.registry.users().map(userView);
  }

  async changeKey(account: string, name: string, key: string | null): Promise<KeyView> {
    const { given, keyHash } = await this.keyAndHash(key);
    const command = { type: 'changeKey', account, name, keyHash, changedAtMs: this.now() } as const;
    return this.withKey(await propose<'changeKey'>(this.options.raft, command, PROPOSE), given);
  }

  async remove(account: string, name: string): Promise<UserView> {
    await beforeUserRemoval(this.options.raft, this.options.registry);
    return userView(await propose<'removeUser'>(this.options.raft, { type: 'removeUser', account, name }, PROPOSE));
  }

  async rotateSecret(): Promise<RotationView> {
    const view = await propose<'rotateSecret'>(
      this.options.raft,
      { type: 'rotateSecret', tokenSecret: newSecret() },
      PROPOSE,
    );
    // The object gateways cache verified tokens.
    if (view.rotated) await pause(this.options.clock, REVOCATION_MS);
    return view;
  }

  private async keyAndHash(key: string | null): Promise<{ given: string; keyHash: string }> {
    if (key !== null && UNUSABLE_KEY.test(key)) {
      const hint = 'use one line of text without white space at its ends';
      throw new ArchipelagoError(
        'invalid-argument',
        'the key has a line break, a control character or outer white space, which X-Auth-Key cannot carry',
        { hint },
      );
    }
    const given = key ?? newKey();
    return {
      given,
      keyHash:
        key === null && this.options.registry.level >= FAST_HASH_LEVEL ? hashGeneratedKey(given) : await hashKey(given),
    };
  }

  private now(): number {
    return Math.floor(this.options.clock.wallMs());
  }

  private withKey(user: User, key: string): KeyView {
    return { ...userView(user), key, authUrl: authUrl(this.options.config.objects) };
  }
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

/** Where clients sign in at this node; null where it serves no files. */
function authUrl(objects: NodeConfig['objects']): string | null {
  if (objects === null) return null;
  const { host, port, tls, publicUrl } = objects;
  if (publicUrl !== null) return `${publicUrl}/auth/v1.0`;
  const name = host === '0.0.0.0' || host === '::' ? hostname() : host;
  return `${tls === null ? 'http' : 'https'}://${name.includes(':') ? `[${name}]` : name}:${port}/auth/v1.0`;
}
