/**
 * A token has the form `arch_ID_SECRET`, with 64 and 256 random bits in hex. The prefix lets secret scanners, and this
 * program's own logs, recognize one. The secret cannot be guessed, so a fast hash is enough to store it.
 */
import { createHash, randomBytes, timingSafeEqual } from 'node:crypto';

const TOKEN = /^arch_([0-9a-f]{16})_[0-9a-f]{64}$/;
/** Also matches a token that was truncated or mistyped. */
const TOKEN_IN_TEXT = /(arch_[0-9a-f]{16}_)[0-9a-z]{8,}/gi;

export function generateToken(): { token: string; tokenId: string; secretHash: string } {
  const tokenId = randomBytes(8).toString('hex');
  const token = `arch_${tokenId}_${randomBytes(32).toString('hex')}`;
  return { token, tokenId, secretHash: hashToken(token) };
}

/** Returns null unless the text has the form of a token. */
export function tokenIdOf(text: string): string | null {
  return TOKEN.exec(text)?.[1] ?? null;
}

export function hashToken(token: string): string {
  return createHash('sha256').update(token).digest('hex');
}

/** Compares two results of `hashToken` in constant time. */
export function isSameHash(a: string, b: string): boolean {
  return timingSafeEqual(Buffer.from(a), Buffer.from(b));
}

/** Hides the secret of each token in a text, for example of one that a user has given in place of its name. */
export function redactTokens(text: string): string {
  return text.replace(TOKEN_IN_TEXT, '$1…');
}
