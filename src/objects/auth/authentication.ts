/** Authenticates a client: first by its key, as in Swift's TempAuth, and from then on by a token or signature. */
import { createHash } from 'node:crypto';
import { BoundedMap, type Clock } from '../../base/index.ts';
import type { Identity } from '../core/identity.ts';
import { parseAccessKey, type Signer, s3KeysOf } from './access-keys.ts';
import { KeyChecks } from './key-checks.ts';
import { DUMMY_HASH, verifyGeneratedKey, verifyKey } from './keys.ts';
import { fingerprintKey, readToken, signToken } from './tokens.ts';

const TOKEN_TTL_MS = 24 * 3_600_000;
/** How long a verified key is cached. Clients authenticate before each command. */
const REMEMBERED_MS = 60_000;
const MAX_REMEMBERED = 10_000;
const KEY_ID_LENGTH = 12;
/**
 * How long a valid token, or the existence of an account, is cached: a registry query costs more than most requests.
 */
export const REVOCATION_MS = 1_000;
/**
 * The queue of all checks that are known to fail, so that invented account names cannot each get a queue. No account
 * has this name.
 */
const FAILING = '';

/** A user as the registry stores it. */
export interface UserRecord {
  readonly account: string;
  readonly name: string;
  readonly role: 'owner' | 'operator' | 'member';
  readonly keyHash: string;
  readonly changedAtMs: number;
  readonly s3KeyMask?: string | undefined;
}

/** A user with the secrets of the cluster. */
export interface UserSecrets {
  readonly user: UserRecord;
  readonly tokenSecret: string;
  /** Absent or null until the first S3 keys are issued. */
  readonly s3Secret?: string | null;
}

export interface UserDirectory {
  /** Returns null for an unknown user. Fails with `unavailable` without a quorum. */
  user(account: string, name: string): Promise<UserSecrets | null>;
  hasUsers(account: string): Promise<boolean>;
  /** Null while the cluster has no user. */
  tokenSecret(): Promise<string | null>;
}

export interface IssuedToken {
  readonly token: string;
  readonly account: string;
  readonly expiresInSeconds: number;
}

export class Authentication {
  private readonly users: UserDirectory;
  private readonly clock: Clock;
  /** The expiry time of each verified key, by a digest that discloses neither the key nor its hash. */
  private readonly verified = new BoundedMap<string, number>(MAX_REMEMBERED);
  private readonly identified = new BoundedMap<string, { readonly identity: Identity; readonly untilMs: number }>(
    MAX_REMEMBERED,
  );
  /** By access key. */
  private readonly signers = new BoundedMap<string, { readonly signer: Signer; readonly untilMs: number }>(
    MAX_REMEMBERED,
  );
  /** Until when each account is known to have a user. */
  private readonly openAccounts = new BoundedMap<string, number>(MAX_REMEMBERED);
  private readonly checks = new KeyChecks();

  constructor(users: UserDirectory, clock: Clock) {
    this.users = users;
    this.clock = clock;
  }

  /** Returns null for both an unknown user and a wrong key, and `busy` if too many checks are queued. */
  async authenticate(account: string, name: string, key: string): Promise<IssuedToken | 'busy' | null> {
    const found = await this.users.user(account, name);
    const isValid = await this.checkKey(account, name, found?.user.keyHash ?? DUMMY_HASH, key);
    if (isValid === 'busy') return 'busy';
    if (!isValid || found === null) return null;
    const issuedAtMs = this.clock.wallMs();
    const keySign = fingerprintKey(found.tokenSecret, found.user.keyHash);
    const token = signToken(found.tokenSecret, {
      account,
      user: name,
      issuedAtMs,
      expiresAtMs: issuedAtMs + TOKEN_TTL_MS,
      keySign,
    });
    return { token, account, expiresInSeconds: TOKEN_TTL_MS / 1000 };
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
   * Returns null if the token is missing or has expired, or if its user was removed or has a new key. The result may be
   * stale by up to `REVOCATION_MS`.
   */
  async identify(token: string | undefined): Promise<Identity | null> {
    const nowMs = this.clock.nowMs();
    const known = this.identified.get(token ?? '');
    if (known !== undefined && known.untilMs > nowMs) return known.identity;
    const identity = await this.identifyAt(token, this.clock.wallMs());
    if (identity !== null && token !== undefined)
      this.identified.set(token, { identity, untilMs: nowMs + REVOCATION_MS });
    return identity;
  }

  /**
   * Returns the user of an S3 access key, if `isSignedWith` accepts that user's secret key. An acceptance may be stale
   * by up to `REVOCATION_MS`. A refusal never is, so a new key works at once.
   */
  async identifySigner(
    accessKey: string,
    isSignedWith: (secretKey: string) => boolean,
  ): Promise<Signer | 'unknown' | 'mismatch'> {
    const nowMs = this.clock.nowMs();
    const known = this.signers.get(accessKey);
    if (known !== undefined && known.untilMs > nowMs && isSignedWith(known.signer.secretKey)) return known.signer;
    const signer = await this.findSigner(accessKey);
    if (signer === null) return 'unknown';
    if (!isSignedWith(signer.secretKey)) return 'mismatch';
    this.signers.set(accessKey, { signer, untilMs: nowMs + REVOCATION_MS });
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
    return found?.s3Secret ? { ...s3KeysOf(found.s3Secret, found.user), identity: identityFor(found.user) } : null;
  }

  /** Whether the account has a user. The removal of its last user is noticed within `REVOCATION_MS`. */
  async isOpen(account: string): Promise<boolean> {
    const nowMs = this.clock.nowMs();
    if ((this.openAccounts.get(account) ?? 0) > nowMs) return true;
    if (!(await this.users.hasUsers(account))) return false;
    this.openAccounts.set(account, nowMs + REVOCATION_MS);
    return true;
  }

  /** Like `identify`, but bypasses the cache and evaluates the expiry at `wallMs`. */
  async identifyAt(token: string | undefined, wallMs: number): Promise<Identity | null> {
    const secret = token === undefined ? null : await this.users.tokenSecret();
    const claims = token === undefined || secret === null ? null : readToken(secret, token, wallMs);
    if (claims === null) return null;
    const { account, user, keySign, issuedAtMs } = claims;
    const found = await this.users.user(account, user);
    if (found === null) return null;
    const { keyHash, changedAtMs } = found.user;
    const hasThatKey =
      keySign === null ? issuedAtMs >= changedAtMs : keySign === fingerprintKey(found.tokenSecret, keyHash);
    if (!hasThatKey) return null;
    return identityFor(found.user);
  }

  /** Returns the current rights of a user who is not the client, or null if the user was removed. */
  async identityOf(account: string, user: string): Promise<Identity | null> {
    const found = await this.users.user(account, user);
    return found && identityFor(found.user);
  }
}

function identityFor({ account, name, role, keyHash, changedAtMs }: UserRecord): Identity {
  const keyId = createHash('sha256').update(`${changedAtMs} ${keyHash}`).digest('base64url').slice(0, KEY_ID_LENGTH);
  return { account, user: name, keyId, isOperator: role === 'operator', isMember: role === 'member' };
}
