/** Changes keys and members for the tenants of this node's gateway. `registry/accounts/keys.ts` has the rules. */
import { createHmac } from 'node:crypto';
import {
  type AccountReset,
  ArchipelagoError,
  BoundedMap,
  DEFAULT_KEY,
  type IssuedKey,
  type MemberDescription,
  pause,
  TokenBucket,
} from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { RevocationOptions } from '../../cluster/revocations.ts';
import * as objects from '../../objects/control-process.ts';
import { type Command, planCredentialChange, type User } from '../../registry/index.ts';
import { Enrollment } from './enrollment.ts';
import { People } from './people.ts';
import { finishReset } from './reset.ts';
import { AccountShares } from './shares.ts';
import { endAccess, ensureS3Secret, newSecret, prepareKey } from './users.ts';

/** The new keys that an account's admins can have issued at one node. Its members together have the same budget. */
const ISSUES = { perSecond: 0.5, burst: 60 };
const MAX_BUDGETS = 10_000;
const KEY_LENGTH = 48;
const REQUEST_ID_LENGTH = 16;
const NOT_BACKED_UP =
  'the change is in effect, but could not be backed up, so a disaster recovery could undo it; notify the operator';

interface CredentialOptions extends RevocationOptions {
  readonly files: objects.IndexCaller;
  readonly filesUrl?: string | null;
  /** The provider by whose verified addresses users can share. */
  readonly addressIssuer?: string | null;
}

type ChangeCommand = Extract<Command, { type: 'changeCredentials' }>;

export class TenantCredentials implements objects.CredentialService {
  readonly people: People;
  private readonly cluster: ClusterAccess;
  private readonly options: CredentialOptions;
  private readonly enrollment: Enrollment;
  private readonly budgets = new BoundedMap<string, TokenBucket>(MAX_BUDGETS);

  constructor(cluster: ClusterAccess, options: CredentialOptions) {
    this.cluster = cluster;
    this.options = options;
    this.enrollment = new Enrollment(cluster, options.files);
    this.people = new People(cluster, options.files, options.addressIssuer ?? null);
  }

  findLinkedUser(query: objects.PersonQuery): Promise<objects.PersonResult> {
    return this.enrollment.findUser(query);
  }

  async members(account: string): Promise<MemberDescription[]> {
    const { registry, clock } = this.cluster;
    await this.cluster.barrier();
    const members = registry.usersOf(account).filter(({ role }) => role === 'member');
    return members.map((user) => ({ name: user.name, keys: objects.describeKeys(user, clock.wallMs()) }));
  }

  /**
   * The new key is derived from the request, so any node can answer a retry although none stores the key. Its time of
   * creation goes in too: a request that the registry has forgotten cannot bring a revoked key back.
   */
  async change({ by, idempotencyKey, change }: objects.CredentialCall): Promise<objects.CredentialResult> {
    const { registry, clock } = this.cluster;
    const { account } = by;
    const { kind, name } = change;
    const s3Secret = await this.prepare();
    const actor = this.actorOf(by);
    const seed = JSON.stringify([actor.keyHash, idempotencyKey ?? newSecret(), change]);
    const requestId = createHmac('sha256', seed).update('request').digest('hex').slice(0, REQUEST_ID_LENGTH);
    const keyAt = (ms: number) =>
      createHmac('sha256', s3Secret).update(`${seed} ${ms}`).digest('hex').slice(0, KEY_LENGTH);
    const nowMs = Math.floor(clock.wallMs());
    const stored = storedChange(change, objects.hashGeneratedKey(keyAt(nowMs)), nowMs);
    const command = { type: 'changeCredentials', account, by: actor, requestId, change: stored } as const;
    if (plan(registry.usersOf(account), command) !== null && !(await this.commit(command, by))) return 'rate-limited';
    if (kind === 'revokeKey' || kind === 'removeMember') return this.endAccess({ name });
    // A concurrent attempt of this request may have committed first.
    await this.cluster.barrier();
    const user = registry.user(account, kind === 'createKey' ? by.user : name);
    const key = user && objects.findKey(user, kind === 'createKey' ? name : DEFAULT_KEY);
    if (!user || !key || key.keyHash !== objects.hashGeneratedKey(keyAt(key.createdAtMs)))
      throw new ArchipelagoError('conflict', `the new key for '${name}' has already been revoked or replaced`);
    const issued = this.describe(user, key, keyAt(key.createdAtMs), s3Secret);
    return kind === 'rekeyMember' ? this.endAccess(issued) : issued;
  }

  /** Nothing that can fail follows the command, because the key cannot be shown again. */
  async reset({ account, name, by, key: supplied }: objects.KeyReset): Promise<AccountReset> {
    const { registry, clock } = this.cluster;
    const s3Secret = await this.prepare();
    const actor = by && this.actorOf(by);
    if (by !== null) this.refuseDuringRecovery();
    if (by !== null) await this.awaitTurn(`${account}/resets`);
    const { key, keyHash } = await prepareKey(supplied);
    const createdAtMs = Math.floor(clock.wallMs());
    const previous = registry.user(account, name);
    await this.cluster.propose({ type: 'resetAccountKeys', account, name, by: actor, keyHash, createdAtMs });
    const user = { ...previous, account, name, role: 'owner', keyHash, changedAtMs: createdAtMs } as const;
    const issued = await this.endAccess(this.describe(user, objects.findKey(user)!, key, s3Secret));
    return { ...issued, ...(await finishReset(this.cluster, this.options.files, account, name)) };
  }

  /** It need not wait for the registry backup, because a recovery ends all sessions. */
  async signOut({ by, session }: objects.SignOut): Promise<void> {
    await this.awaitTurn(`${by.account}/sign-outs/${by.isMember || by.restriction ? 'restricted' : 'admins'}`);
    await this.cluster.propose({ type: 'signOut', account: by.account, name: by.user, session });
    await pause(this.cluster.clock, objects.REVOCATION_MS);
  }

  /** Returns the S3 secret. */
  private async prepare(): Promise<string> {
    await this.cluster.barrier();
    return ensureS3Secret(this.cluster);
  }

  private actorOf(identity: objects.Identity): ChangeCommand['by'] {
    const user = this.cluster.registry.user(identity.account, identity.user);
    const key = user && objects.keyOfIdentity(user, identity);
    if (!key) throw new ArchipelagoError('forbidden', 'the key of this request has been revoked');
    return { name: identity.user, keyHash: key.keyHash };
  }

  /** Returns false if the rate limit refuses the command. Removals need no limit: each one follows a creation. */
  private async commit(command: ChangeCommand, { account, isMember }: objects.Identity): Promise<boolean> {
    const { registry, clock } = this.cluster;
    const { kind, name } = command.change;
    if ('keyHash' in command.change) this.refuseDuringRecovery();
    const budget = this.budgetOf(`${account}/${isMember ? 'members' : 'admins'}`);
    if ((kind === 'createKey' || kind === 'addMember') && !budget.tryTake(1, clock.nowMs())) return false;
    if (kind === 'rekeyMember') await this.awaitTurn(`${account}/replacements`);
    if (kind === 'addMember') await new AccountShares(registry, this.options.files).prepareForUser(account, name);
    await this.cluster.propose(command);
    return true;
  }

  /** The adoption may still find the caller's key revoked, and could not take back what that key has issued. */
  private refuseDuringRecovery(): void {
    if (!this.cluster.registry.awaitsAdoption) return;
    throw new ArchipelagoError('conflict', 'only the operator can issue keys until a disaster recovery has finished', {
      hint: 'ask the operator to run `archipelago gc adopt`',
    });
  }

  /** A sign-out or the replacement of a key is a revocation, which the rate limit may delay but must not refuse. */
  private async awaitTurn(budget: string): Promise<void> {
    const { clock } = this.cluster;
    const bucket = this.budgetOf(budget);
    const waitMs = bucket.waitMs(1, clock.nowMs());
    bucket.take(1, clock.nowMs());
    if (waitMs > 0) await pause(clock, waitMs);
  }

  private budgetOf(name: string): TokenBucket {
    const { perSecond, burst } = ISSUES;
    return this.budgets.get(name) ?? this.budgets.set(name, new TokenBucket(perSecond, (burst / perSecond) * 1000));
  }

  private describe(user: User, stored: objects.UserKey, key: string, s3Secret: string): IssuedKey {
    const description = objects.describeKey(stored, this.cluster.clock.wallMs());
    const { filesUrl } = this.options;
    return {
      account: user.account,
      user: user.name,
      ...description,
      key,
      s3: objects.s3KeysOf(s3Secret, user, stored),
      ...(filesUrl && { filesUrl }),
    };
  }

  private async endAccess<View extends object>(view: View): Promise<View> {
    const { warnings } = await endAccess(this.cluster, this.options, {});
    return warnings === undefined ? view : { ...view, warnings: [NOT_BACKED_UP] };
  }
}

/** The registry's hints are replicated results, which cannot change. They name commands, which the files page lacks. */
function plan(users: readonly User[], command: ChangeCommand) {
  try {
    return planCredentialChange(users, command);
  } catch (error) {
    if (!(error instanceof ArchipelagoError)) throw error;
    const { code, message } = error;
    if (code === 'not-found') throw new ArchipelagoError(code, message);
    if (code !== 'conflict' || command.change.kind !== 'revokeKey') throw error;
    throw new ArchipelagoError(code, message, { hint: 'first create another one' });
  }
}

function storedChange(change: objects.CredentialChange, keyHash: string, createdAtMs: number): ChangeCommand['change'] {
  if (change.kind === 'createKey') {
    const { lifetimeMs, ...key } = change;
    return { ...key, keyHash, createdAtMs, expiresAtMs: lifetimeMs === null ? null : createdAtMs + lifetimeMs };
  }
  const { kind, name } = change;
  return kind === 'revokeKey' || kind === 'removeMember' ? { kind, name } : { kind, name, keyHash, createdAtMs };
}
