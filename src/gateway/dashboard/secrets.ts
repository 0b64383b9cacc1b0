/** The secrets of sessions and links. */
import { createHash, randomBytes } from 'node:crypto';

export function createSecret(): string {
  return randomBytes(32).toString('base64url');
}

/** Secrets are stored and looked up by their digest, so that the time of a lookup reveals nothing about them. */
export function digestOf(secret: string): string {
  return createHash('sha256').update(secret).digest('base64');
}
