/** Keys of users. The cluster stores only a hash of each, so that its files and backups do not disclose them. */
import { createHash, randomBytes, scrypt, timingSafeEqual } from 'node:crypto';

/** 16 MiB and some 50 ms of one core for each guess. */
const COST = 2 ** 14;
const BLOCK_SIZE = 8;
const PARALLEL = 1;
const SALT_BYTES = 16;
const HASH_BYTES = 32;
const KEY_BYTES = 24;
const FAST_PREFIX = 'sha256:';

/** Of nobody's key. Checked where there is no such user, so that this takes as long as a wrong key. */
export const NOBODY = `scrypt:${COST}:${'A'.repeat(22)}:${'A'.repeat(43)}`;

/** One that nobody guesses, without characters that a shell, an address or an option would change. */
export function newKey(): string {
  return randomBytes(KEY_BYTES).toString('hex');
}

/** As it is kept: the function with its costs, the salt and the hash. */
export async function hashKey(key: string): Promise<string> {
  const salt = randomBytes(SALT_BYTES);
  const hash = await derive(key, salt, COST);
  return ['scrypt', COST, salt.toString('base64url'), hash.toString('base64url')].join(':');
}

/** Only for keys from `newKey`: their 192 random bits need neither a salt nor a slow hash. */
export function hashGeneratedKey(key: string): string {
  return FAST_PREFIX + createHash('sha256').update(key).digest('base64url');
}

/** Null if `kept` is a scrypt hash, which `isKey` checks. */
export function isGeneratedKey(key: string, kept: string): boolean | null {
  if (!kept.startsWith(FAST_PREFIX)) return null;
  const [given, expected] = [Buffer.from(hashGeneratedKey(key)), Buffer.from(kept)];
  return given.byteLength === expected.byteLength && timingSafeEqual(given, expected);
}

/** Costs as much for a wrong key as for the right one. */
export async function isKey(key: string, kept: string): Promise<boolean> {
  const [, cost, salt = '', hash = ''] = kept.split(':');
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
