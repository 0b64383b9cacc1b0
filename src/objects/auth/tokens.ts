/**
 * Authentication tokens. A token identifies the user and the key that was presented. It is signed with a secret that
 * all nodes share, so any node can verify it and none has to store it.
 */
import { createHmac, createSecretKey, timingSafeEqual } from 'node:crypto';

/** The prefix by which Swift clients recognize a token. */
const PREFIX = 'AUTH_tk';

export interface TokenClaims {
  readonly account: string;
  readonly user: string;
  /** Wall clock, ms. */
  readonly issuedAtMs: number;
  readonly expiresAtMs: number;
  /** A fingerprint of the key's hash. */
  readonly keySign: string;
  /** Absent for the default key. */
  readonly keyName?: string | undefined;
  /** Present if a sign-out can end the token. */
  readonly sessionId?: string | undefined;
}

export function signToken(secret: string, token: TokenClaims): string {
  const { account, user, issuedAtMs, expiresAtMs, keySign, keyName, sessionId } = token;
  const optional = sessionId !== undefined ? [keyName ?? null, sessionId] : keyName === undefined ? [] : [keyName];
  const fields = [account, user, issuedAtMs, expiresAtMs, keySign, ...optional];
  const claims = Buffer.from(JSON.stringify(fields)).toString('base64url');
  return `${PREFIX}${claims}.${signature(secret, claims)}`;
}

/** Returns null if the token has expired or was not signed with this secret. */
export function readToken(secret: string, token: string, nowMs: number): TokenClaims | null {
  const [claims = '', signed = '', ...rest] = token.slice(PREFIX.length).split('.');
  const [given, expected] = [Buffer.from(signed), Buffer.from(signature(secret, claims))];
  const isOurs = token.startsWith(PREFIX) && rest.length === 0 && given.byteLength === expected.byteLength;
  if (!isOurs || !timingSafeEqual(given, expected)) return null;
  const fields = JSON.parse(Buffer.from(claims, 'base64url').toString()) as [
    string,
    string,
    number,
    number,
    string,
    (string | null)?,
    string?,
  ];
  const [account, user, issuedAtMs, expiresAtMs, keySign, keyName, sessionId] = fields;
  return nowMs < expiresAtMs
    ? { account, user, issuedAtMs, expiresAtMs, keySign, keyName: keyName ?? undefined, sessionId }
    : null;
}

/** Returns a value that distinguishes key hashes without disclosing them. */
export function fingerprintKey(secret: string, keyHash: string): string {
  return signature(secret, `key ${keyHash}`);
}

function signature(secret: string, claims: string): string {
  // With a buffer as its key, `createHmac` takes twice as long.
  return createHmac('sha256', createSecretKey(secret, 'hex')).update(claims).digest('base64url');
}
