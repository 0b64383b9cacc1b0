/** Resolves a bearer token to its principal. */
import { createHash, timingSafeEqual } from 'node:crypto';
import type { Principal } from '../../api/roles.ts';

const TOKEN_FILE_CALLER = 'token file';

/** The tokens in this node's copy of the registry. */
export interface TokenDirectory {
  /** Returns null for an unknown or revoked token. The principal of an expired token is not valid. */
  find(token: string): Principal | null;
  /** Waits until the copy is up to date. Resolves to false if no quorum has confirmed that within `timeoutMs`. */
  catchUp(timeoutMs: number): Promise<boolean>;
}

export class Authenticator {
  private readonly fileToken: () => string;
  private readonly tokens: TokenDirectory;

  /** `fileToken` returns the content of `http.tokenFile`, or the empty string, which admits no client. */
  constructor(fileToken: () => string, tokens: TokenDirectory) {
    this.fileToken = fileToken;
    this.tokens = tokens;
  }

  /** Resolves to null unless the token is valid. */
  async authenticate(token: string): Promise<Principal | null> {
    const presented = digest(token);
    const isValid = () => token !== '' && timingSafeEqual(presented, digest(this.fileToken()));
    if (isValid()) return { name: TOKEN_FILE_CALLER, role: 'admin', via: 'token', expiresAt: null, isValid };
    const principal = this.tokens.find(token);
    return principal?.isValid() ? principal : null;
  }
}

const digest = (text: string) => createHash('sha256').update(text).digest();
