/** User keys. The cluster stores only their hashes, so that its files and backups do not disclose them. */
import { createHash, randomBytes, scrypt, timingSafeEqual } from 'node:crypto';

/** Each guess costs 16 MiB and about 50 ms of CPU time. */
const COST = 2 ** 14;
const BLOCK_SIZE = 8;
const PARALLEL = 1;
const SALT_BYTES = 16;
const HASH_BYTES = 32;
const KEY_BYTES = 24;
const FAST_PREFIX = 'sha256:';

/** A hash that matches no key. It is checked for unknown users, so that they take as long as a wrong key. */
export const DUMMY_HASH = `scrypt:${COST}:${'A'.repeat(22)}:${'A'.repeat(43)}`;

/** Returns a random key that needs no escaping in a shell, a URL or an option. */
export function newKey(): string {
  return randomBytes(KEY_BYTES).toString('hex');
}

/** Returns the stored form of a key: the function, its cost, the salt and the hash. */
export async function hashKey(key: string): Promise<string> {
  const salt = randomBytes(SALT_BYTES);
  const hash = await derive(key, salt, COST);
  return ['scrypt', COST, salt.toString('base64url'), hash.toString('base64url')].join(':');
}

/** Only for keys from `newKey`: their 192 random bits need neither a salt nor a slow hash. */
export function hashGeneratedKey(key: string): string {
  return FAST_PREFIX + createHash('sha256').update(key).digest('base64url');
}

/** Returns null if `stored` is a scrypt hash, which `verifyKey` checks. */
export function verifyGeneratedKey(key: string, stored: string): boolean | null {
  if (!stored.startsWith(FAST_PREFIX)) return null;
  const [given, expected] = [Buffer.from(hashGeneratedKey(key)), Buffer.from(stored)];
  return given.byteLength === expected.byteLength && timingSafeEqual(given, expected);
}

/** Takes the same time for a wrong key as for the right one. */
export async function verifyKey(key: string, stored: string): Promise<boolean> {
  const [, cost, salt = '', hash = ''] = stored.split(':');
  const expected = Buffer.from(hash, 'base64url');
  return timingSafeEqual(await derive(key, Buffer.from(salt, 'base64url'), Number(cost)), expected);
}

function derive(key: string, salt: Buffer, cost: number): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    scrypt(key, salt, HASH_BYTES, { cost, blockSize: BLOCK_SIZE, parallelization: PARALLEL }, (error, hash) => {
      if (error) reject(error);
      else resolve(hash);
    });
  });
}
