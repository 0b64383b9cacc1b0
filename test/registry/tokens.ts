import type { Token } from '../../src/registry/index.ts';
import { hashOf } from './harness.ts';

/** Returns the record of a reader's token. Its id derives from its name. */
export function tokenNamed(name: string): Token {
  const secretHash = hashOf(name);
  return { tokenId: secretHash.slice(0, 16), name, role: 'reader', secretHash, createdAtMs: 0, expiresAtMs: null };
}
