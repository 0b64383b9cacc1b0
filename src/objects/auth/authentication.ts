/** Authenticates a client: first by its key, as in Swift's TempAuth, and from then on by a token or signature. */
import { createHash, randomBytes } from 'node:crypto';
import { BoundedMap, type Clock, DEFAULT_KEY, type Feature, supports } from '../../base/index.ts';
import { isSignedOut, type SessionRecord, type User } from '../../registry/index.ts';
import type { Identity } from '../core/identity.ts';
import { parseAccessKey, type Signer, s3KeysOf } from './access-keys.ts';
import { Freshness, type Stamp, type UserChanges } from './freshness.ts';
import { KeyChecks } from './key-checks.ts';
import { DUMMY_HASH, hashGeneratedKey, verifyGeneratedKey, verifyKey } from './keys.ts';
import type { ProjectTokens } from './projects.ts';
import { fingerprintKey, readToken, signToken } from './tokens.ts';
import { findKey, hasExpired, identityFor, type UserKey } from './user-keys.ts';

export { REVOCATION_MS } from './freshness.ts';

const TOKEN_TTL_MS = 24 * 3_600_000;
/** How long a verified key is cached. Clients authenticate before each command. */
const REMEMBERED_MS = 60_000;
const SESSION_ID_BYTES = 9;
const MAX_REMEMBERED = 20_000;
/**
 * The queue of all checks that are known to fail, so that invented account names cannot each get a queue. No account
 * has this name.
 */
const FAILING = '';

/** A user as the registry stores it. */
export type UserRecord = User;

/** A user with the secrets of the cluster. */
export interface UserSecrets {
  readonly user: UserRecord;
  readonly tokenSecret: string;
  /** Absent or null until the first S3 keys are issued. */
  readonly s3Secret?: string | null;
  /** The cluster's id and incarnation. Sessions end when it changes, because a recovery may have lost sign-outs. */
  readonly history?: string;
  /** The cluster's feature level. Without it, all features are enabled. */
  readonly level?: number;
}

export interface UserDirectory {
  /** Returns null for an unknown user. Fails with `unavailable` without a quorum. */
  user(account: string, name: string): Promise<UserSecrets | null>;
  /** False also if suspensions have closed the account, or its temporary URLs. */
  hasUsers(account: string, forTemporaryUrl?: boolean): Promise<boolean>;
  /** Without it, each name is looked up, and an account that suspensions have closed counts as absent. */
  findAbsent?(names: readonly string[]): Promise<string[]>;
  /** Null while the cluster has no user. */
  tokenSecret(): Promise<string | null>;
  /** Without it, each cached lookup is repeated after `REVOCATION_MS`. */
  changesSince?(revision: number | null): Promise<UserChanges>;
}

export interface IssuedToken {
  readonly token: string;
  readonly account: string;
  readonly user: string;
  readonly expiresAtMs: number;
  readonly expiresInSeconds: number;
  readonly keyName: string | undefined;
}

interface Session {
  readonly identity: Identity;
  /** Null for a token without a sign-out. */
  readonly record: SessionRecord | null;
  /** A token never outlasts its key. */
  readonly expiresAtMs: number;
  /** Monotonic clock. Only for a Keystone token, whose revocation the registry does not show. */
  readonly staleAtMs?: number;
}

export class Authentication {
  readonly users: UserDirectory;
  private readonly clock: Clock;
  /** The expiry time of each verified key, by a digest that discloses neither the key nor its hash. */
  private readonly verified = new BoundedMap<string, number>(MAX_REMEMBERED);
  /** By token. */
  private readonly identified = new BoundedMap<string, Session & Stamp>(MAX_REMEMBERED);
  /** By access key. */
  private readonly signers = new BoundedMap<string, { readonly signer: Signer } & Stamp>(MAX_REMEMBERED);
  /** The accounts that are known to have a user. */
  private readonly openAccounts = new BoundedMap<string, Stamp>(MAX_REMEMBERED);
  private readonly freshness: Freshness;
  private readonly checks = new KeyChecks();
  private readonly keystone: ProjectTokens | undefined;
  /** The highest feature level that a lookup has returned. It never falls while the process runs. */
  private level = 0;

  constructor(users: UserDirectory, clock: Clock, keystone?: ProjectTokens) {
    this.keystone = keystone;
    this.users = users;
    this.clock = clock;
    this.freshness = new Freshness((revision) => users.changesSince?.(revision), clock);
  }

  /** Returns null for both an unknown user and a wrong key, and `busy` if too many checks are queued. */
  async authenticate(
    account: string,
    name: string,
    key: string,
    isSession = false,
  ): Promise<IssuedToken | 'busy' | null> {
    const found = await this.users.user(account, name);
    // Named keys are random, so the time of this comparison of their hashes discloses nothing.
    const hash = hashGeneratedKey(key);
    const keyName = found?.user.keys?.find(({ keyHash }) => keyHash === hash)?.name;
    const stored = found && this.validKey(found.user, keyName);
    const isValid = await this.checkKey(account, name, stored?.keyHash ?? DUMMY_HASH, key);
    if (isValid === 'busy') return 'busy';
    if (!isValid || !found || !stored) return null;
    return isSession ? this.openSession(found, keyName) : this.issue(found, stored);
  }

  /** The caller must have authenticated the user. Returns null if the key is not valid. */
  openSession(found: UserSecrets, keyName: string | undefined): IssuedToken | null {
    const key = this.validKey(found.user, keyName);
    return key && this.issue(found, key, randomBytes(SESSION_ID_BYTES).toString('base64url'));
  }

  private issue(found: UserSecrets, key: UserKey, sessionId?: string): IssuedToken {
    const issuedAtMs = Math.floor(this.clock.wallMs());
    const lifetimeMs = Math.min(TOKEN_TTL_MS, (key.expiresAtMs ?? Number.POSITIVE_INFINITY) - issuedAtMs);
    const keyName = key.name === DEFAULT_KEY ? undefined : key.name;
    const holder = {
      account: found.user.account,
      user: found.user.name,
      keyName,
      expiresAtMs: issuedAtMs + lifetimeMs,
    };
    const keySign = keySignOf(found, key, sessionId);
    const token = signToken(found.tokenSecret, { ...holder, issuedAtMs, keySign, sessionId });
    return { ...holder, token, expiresInSeconds: Math.floor(lifetimeMs / 1000) };
  }

  private validKey(user: User, keyName: string | undefined): UserKey | null {
    const key = findKey(user, keyName);
    return key === undefined || hasExpired(key, this.clock.wallMs()) ? null : key;
  }

  private async checkKey(account: string, name: string, keyHash: string, key: string): Promise<boolean | 'busy'> {
    const isGenerated = verifyGeneratedKey(key, keyHash);
    if (isGenerated === true) return true;
    const remembered = createHash('sha256').update([account, name, keyHash, key].join('\n')).digest('base64');
    if ((this.verified.get(remembered) ?? 0) > this.clock.nowMs()) return true;
    // Every failure costs one scrypt run, so the response time does not disclose which users exist.
    const slowHash = isGenerated === null ? keyHash : DUMMY_HASH;
    const result = await this.checks.run(slowHash === DUMMY_HASH ? FAILING : account, remembered, () =>
      verifyKey(key, slowHash),
    );
    if (result !== true) return result;
    this.verified.set(remembered, this.clock.nowMs() + REMEMBERED_MS);
    return true;
  }

  /**
   * Returns null if the token is missing or has expired, or if its key is no longer valid. The result may be
   * stale by up to `REVOCATION_MS`.
   */
  async identify(token: string | undefined): Promise<Identity | null> {
    if (token === undefined) return null;
    const { freshness, clock } = this;
    const known = this.identified.get(token);
    if (known !== undefined && !hasExpired(known, clock.wallMs()) && !isStale(known, clock)) {
      const { account } = known.identity;
      if (freshness.isFresh(account, known) || (await freshness.renew(account, known))) return known.identity;
    }
    const stamp = freshness.stamp();
    const session = await this.findSession(token, clock.wallMs());
    return session && this.identified.set(token, { ...session, ...stamp }).identity;
  }

  /**
   * Returns the user of an S3 access key, if `isSignedWith` accepts that user's secret key. An acceptance may be stale
   * by up to `REVOCATION_MS`. A refusal never is, so a new key works at once.
   */
  async identifySigner(
    accessKey: string,
    isSignedWith: (secretKey: string) => boolean,
  ): Promise<Signer | 'unknown' | 'mismatch'> {
    const { freshness } = this;
    const known = this.signers.get(accessKey);
    if (known !== undefined) {
      const { account, restriction } = known.signer.identity;
      const isFresh = freshness.isFresh(account, known) || (await freshness.renew(account, known));
      const isValid = isFresh && !(restriction && hasExpired(restriction, this.clock.wallMs()));
      if (isValid && isSignedWith(known.signer.secretKey)) return known.signer;
    }
    const stamp = freshness.stamp();
    const signer = await this.findSigner(accessKey);
    if (signer === null) return 'unknown';
    if (!isSignedWith(signer.secretKey)) return 'mismatch';
    // The access key is copied, because a substring keeps its whole header in memory, and is slower to compare.
    this.signers.set(structuredClone(accessKey), { signer, ...stamp });
    return signer;
  }

  /** Returns the current rights of a signer, or null if its keys are no longer valid. Bypasses the cache. */
  async confirmSigner({ accessKey, secretKey }: Signer): Promise<Identity | null> {
    const current = await this.findSigner(accessKey);
    return current?.secretKey === secretKey ? current.identity : null;
  }

  private async findSigner(accessKey: string): Promise<Signer | null> {
    const parsed = parseAccessKey(accessKey);
    const found = parsed && (await this.users.user(parsed.account, parsed.name));
    const key = found && this.validKey(found.user, parsed?.keyName);
    if (!found?.s3Secret || !key) return null;
    return { ...s3KeysOf(found.s3Secret, found.user, key), identity: identityAtLevel(found, key) };
  }

  /** Whether the account has an active user. A removal or a suspension is noticed within `REVOCATION_MS`. */
  async isOpen(account: string, forTemporaryUrl = false): Promise<boolean> {
    const { freshness } = this;
    const cacheKey = forTemporaryUrl ? `${account}/` : account;
    const known = this.openAccounts.get(cacheKey);
    if (known && (freshness.isFresh(account, known) || (await freshness.renew(account, known)))) return true;
    const stamp = freshness.stamp();
    if (!(await this.users.hasUsers(account, forTemporaryUrl))) return false;
    this.openAccounts.set(cacheKey, stamp);
    return true;
  }

  /**
   * Like `identify`, but bypasses the cache. The token must be valid at `wallMs`, and its key now. `admitted` is the
   * identity with which the request has started.
   */
  async identifyAt(token: string | undefined, wallMs: number, admitted?: Identity | null): Promise<Identity | null> {
    if (token === undefined) return null;
    if (!admitted?.keystoneGrant) return (await this.findSession(token, wallMs))?.identity ?? null;
    const current = await this.keystone?.confirm(token, admitted.keystoneGrant);
    // A token stays valid for the account that the project gets after a purge, but a running request must not.
    return current?.keyId === admitted.keyId ? current : null;
  }

  /** Bypasses the cache of users. A Keystone token must be valid now, because Keystone validates no expired one. */
  async findSession(token: string, wallMs: number): Promise<Session | null> {
    if (this.keystone?.recognizes(token)) {
      const session = await this.keystone.findSession(token);
      return session && { ...session, record: null };
    }
    const secret = await this.users.tokenSecret();
    const claims = secret === null ? null : readToken(secret, token, wallMs);
    if (claims === null) return null;
    const { account, user, keySign, keyName, issuedAtMs, expiresAtMs, sessionId } = claims;
    const found = await this.users.user(account, user);
    const key = found && this.validKey(found.user, keyName);
    if (found === null || key === null) return null;
    const hasThatKey = keySign === keySignOf(found, key, sessionId);
    const record = sessionId === undefined ? null : { key: key.name, id: sessionId, issuedAtMs };
    if (record !== null && isSignedOut(found.user, record)) return null;
    return hasThatKey ? { identity: identityAtLevel(found, key), record, expiresAtMs } : null;
  }

  /** Whether the cluster's level has the feature. False if that is unknown, because there is no user to look up. */
  async supports(identity: Identity | null, feature: Feature): Promise<boolean> {
    if (identity !== null && !supports(this.level, feature)) {
      const found = await this.users.user(identity.account, identity.user);
      if (found !== null) this.level = Math.max(this.level, found.level ?? Number.POSITIVE_INFINITY);
    }
    return supports(this.level, feature);
  }

  /** Returns the names, each `ACCOUNT` or `ACCOUNT:USER`, that no user has. A suspended user exists. */
  async findAbsent(names: readonly string[]): Promise<string[]> {
    const { users } = this;
    if (users.findAbsent !== undefined) return users.findAbsent(names);
    const exists = ([account = '', name]: string[]) =>
      name === undefined ? users.hasUsers(account) : users.user(account, name);
    const found = await Promise.all(names.map((name) => exists(name.split(':'))));
    return names.filter((_, place) => !found[place]);
  }

  /** Returns the current rights of a user who is not the client, or null if the user was removed. */
  async identityOf(account: string, user: string): Promise<Identity | null> {
    const found = await this.users.user(account, user);
    return found && identityAtLevel(found);
  }
}

function identityAtLevel({ user, level = Number.POSITIVE_INFINITY }: UserSecrets, key?: UserKey): Identity {
  const identity = identityFor(user, key);
  return identity.isMember && supports(level, 'adminShares') ? { ...identity, needsOwnShare: true } : identity;
}

const isStale = ({ staleAtMs }: Session, clock: Clock) => staleAtMs !== undefined && staleAtMs <= clock.nowMs();

function keySignOf(
  { user, tokenSecret, history }: UserSecrets,
  { keyHash }: UserKey,
  sessionId: string | undefined,
): string {
  // A resumption revives no token from before the suspension.
  const issue = user.suspension ? `${keyHash} ${user.suspension.changedAtMs}` : keyHash;
  return fingerprintKey(tokenSecret, sessionId === undefined ? issue : `${issue} ${history}`);
}
