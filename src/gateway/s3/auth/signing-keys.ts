/**
 * The signing keys of signature version 4, each of which takes four HMACs to derive. A cached key is found only with
 * its secret key, so none can outlive a revocation.
 */
import { BoundedMap } from '../../../base/index.ts';
import { type HmacKey, hmac, hmacKey } from './hmac.ts';

export const MAX_SIGNING_KEYS = 20_000;
/** Presigned URLs may have the dates of a whole week. */
export const MAX_SCOPES_PER_SECRET = 8;

/** A list, newest first. Most have one entry. */
interface ScopedKeys {
  readonly scope: string;
  readonly key: HmacKey;
  readonly older: ScopedKeys | null;
}

const countOf = (keys: ScopedKeys | null): number => (keys === null ? 0 : 1 + countOf(keys.older));

export class SigningKeys {
  /** By secret key. Unlike a string that is joined for each request, that one has its hash code already. */
  private readonly cached = new BoundedMap<string, ScopedKeys>(MAX_SIGNING_KEYS, countOf);

  get size(): number {
    return this.cached.weight;
  }

  /** `scope` is `DATE/REGION/s3/aws4_request`. */
  get(secretKey: string, scope: string): HmacKey {
    const known = this.cached.get(secretKey) ?? null;
    for (let entry = known; entry !== null; entry = entry.older) if (entry.scope === scope) return entry.key;
    let key = hmacKey(Buffer.from(`AWS4${secretKey}`));
    for (const part of scope.split('/')) key = hmacKey(Buffer.from(hmac(key, part), 'hex'));
    const older = countOf(known) < MAX_SCOPES_PER_SECRET ? known : null;
    // The scope is copied, because a substring keeps its whole header in memory.
    this.cached.set(secretKey, { scope: structuredClone(scope), key, older });
    return key;
  }
}
