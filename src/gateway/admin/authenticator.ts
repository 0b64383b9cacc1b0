/** Resolves a bearer token to its principal. */
import type { Principal, Role } from '../../api/roles.ts';
import { ArchipelagoError, type Clock } from '../../base/index.ts';
import { hashToken, isSameHash, tokenIdOf } from './token-format.ts';

export const TOKEN_FILE_CALLER = 'token file';
/** How long a request that works without a quorum waits for one. */
const BRIEF_WAIT_MS = 500;
/** How long a node waits before it refuses a token that it does not have. */
const UNKNOWN_WAIT_MS = 2000;
const QUORUM_WAIT_MS = 5000;

interface StoredToken extends Pick<Principal, 'bucketRights'> {
  readonly name: string;
  readonly role: Role;
  readonly secretHash: string;
  readonly expiresAtMs: number | null;
}

/** The tokens in this node's copy of the registry. */
export interface TokenDirectory {
  find(tokenId: string): StoredToken | null;
  /** Waits until the copy is up to date. Resolves to false if no quorum has confirmed that within `timeoutMs`. */
  catchUp(timeoutMs: number): Promise<boolean>;
  /** Returns false if this node has no leader and no links to a majority, so that waiting would be futile. */
  mayHaveQuorum(): boolean;
}

export class Authenticator {
  private readonly fileToken: () => string;
  private readonly tokens: TokenDirectory;
  private readonly clock: Clock;

  /** `fileToken` returns the content of `http.tokenFile`, or the empty string, which admits no client. */
  constructor(fileToken: () => string, tokens: TokenDirectory, clock: Clock) {
    this.fileToken = fileToken;
    this.tokens = tokens;
    this.clock = clock;
  }

  /**
   * Resolves to null for an unknown token. The principal of a known one may have expired, or have been revoked on
   * another node: call `catchUp` and then its `isValid`.
   */
  async authenticate(token: string): Promise<Principal | null> {
    const hash = hashToken(token);
    const isInFile = () => token !== '' && isSameHash(hash, hashToken(this.fileToken()));
    if (isInFile()) return { name: TOKEN_FILE_CALLER, role: 'admin', via: 'token', expiresAt: null, isValid: isInFile };
    const { tokens, clock } = this;
    const tokenId = tokenIdOf(token);
    if (tokenId === null) return null;
    // Another node may have just created it.
    if (tokens.find(tokenId) === null) await this.tryCatchUp(UNKNOWN_WAIT_MS);
    const stored = tokens.find(tokenId);
    if (stored === null || !isSameHash(hash, stored.secretHash)) return null;
    const { name, role, expiresAtMs, bucketRights } = stored;
    return {
      name,
      role,
      via: 'token',
      tokenId,
      expiresAt: expiresAtMs === null ? null : new Date(expiresAtMs).toISOString(),
      isValid: () => tokens.find(tokenId) !== null && (expiresAtMs === null || clock.wallMs() < expiresAtMs),
      ...(bucketRights && { bucketRights }),
    };
  }

  /**
   * Makes the principal's `isValid` reflect all revocations so far. If no quorum confirms that, the call throws with
   * `needsQuorum`, and otherwise leaves the decision to this node's copy of the registry.
   */
  async catchUp({ name }: Principal, needsQuorum: boolean): Promise<void> {
    if (name === TOKEN_FILE_CALLER) return;
    if (!needsQuorum) return this.tryCatchUp();
    if (await this.tokens.catchUp(QUORUM_WAIT_MS)) return;
    throw new ArchipelagoError('unavailable', `this node has no quorum, so it cannot verify token '${name}'`, {
      hint: 'start the nodes that are down; `archipelago cluster status` lists them',
    });
  }

  /** Waits for an up-to-date copy of the registry, unless no quorum confirms it in time. */
  async tryCatchUp(timeoutMs = BRIEF_WAIT_MS): Promise<void> {
    if (this.tokens.mayHaveQuorum()) await this.tokens.catchUp(timeoutMs);
  }
}
