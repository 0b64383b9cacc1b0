/**
 * What a client shows instead of its key, once it has shown that. A token says whose it is and which key was shown, and
 * is signed with a secret that all nodes have, so any of them can check it, and none keeps it.
 */
import { createHmac, timingSafeEqual } from 'node:crypto';

/** By which clients of Swift know one. */
const PREFIX = 'AUTH_tk';

export interface TokenClaims {
  readonly account: string;
  readonly user: string;
  /** Wall clock, ms. */
  readonly issuedAtMs: number;
  readonly expiresAtMs: number;
  /**
   * A sign of the key's hash. Null from earlier versions, where `issuedAtMs` has to tell which key was shown, though it
   * is another host's clock that says when the key changed.
   */
  readonly keySign: string | null;
}

export function signToken(secret: string, { account, user, issuedAtMs, expiresAtMs, keySign }: TokenClaims): string {
  const claims = Buffer.from(JSON.stringify([account, user, issuedAtMs, expiresAtMs, keySign])).toString('base64url');
  return `${PREFIX}${claims}.${signature(secret, claims)}`;
}

/** Null for what was not signed with this secret, or is over. */
export function readToken(secret: string, token: string, nowMs: number): TokenClaims | null {
  const [claims = '', signed = '', ...rest] = token.slice(PREFIX.length).split('.');
  const [given, expected] = [Buffer.from(signed), Buffer.from(signature(secret, claims))];
  const isOurs = token.startsWith(PREFIX) && rest.length === 0 && given.byteLength === expected.byteLength;
  if (!isOurs || !timingSafeEqual(given, expected)) return null;
  const told = JSON.parse(Buffer.from(claims, 'base64url').toString()) as [
    string,
    string,
    number,
    number,
    (string | null)?,
  ];
  const [account, user, issuedAtMs, expiresAtMs, keySign = null] = told;
  return nowMs < expiresAtMs ? { account, user, issuedAtMs, expiresAtMs, keySign } : null;
}

/** Tells one hash of a key from another, and neither. */
export function signOfKey(secret: string, keyHash: string): string {
  return signature(secret, `key ${keyHash}`);
}

function signature(secret: string, claims: string): string {
  return createHmac('sha256', Buffer.from(secret, 'hex')).update(claims).digest('base64url');
}
