/** The HMAC and the cached keys of signature version 4, compared with `node:crypto`. */
import { createHmac, randomBytes } from 'node:crypto';
import { expect, it } from 'vitest';
import { hmac, hmacKey } from '../../../src/gateway/s3/auth/hmac.ts';
import { MAX_SCOPES_PER_SECRET, MAX_SIGNING_KEYS, SigningKeys } from '../../../src/gateway/s3/auth/signing-keys.ts';

const reference = (key: Buffer, text: string) => createHmac('sha256', key).update(text).digest();
const scopeOf = (region: number) => `20270105/région-${region}/s3/aws4_request`;

it.each([0, 32, 63, 64, 65, 200])('computes the HMAC with a key of %i bytes', (length) => {
  const secret = randomBytes(length);
  // The texts with three bytes per character lie on both sides of the size of the shared buffer.
  const texts = ['x'.repeat(70_000), '€'.repeat(662), '€'.repeat(661), 'é😀\ud800', 'a', ''];
  for (const text of texts) expect(hmac(hmacKey(secret), text)).toBe(reference(secret, text).toString('hex'));
});

it('finds a key only by both its secret key and its scope', () => {
  const keys = new SigningKeys();
  for (const secret of ['old', 'new', 'old']) {
    for (const scope of [0, 1, 0].map(scopeOf)) {
      const expected = scope.split('/').reduce<Buffer>(reference, Buffer.from(`AWS4${secret}`));
      expect(keys.get(secret, scope)).toBe(hmacKey(expected));
    }
  }
  expect(keys.size).toBe(4);
});

it('limits the keys of one secret key, and their total', () => {
  const keys = new SigningKeys();
  for (let region = 0; region < 3 * MAX_SCOPES_PER_SECRET; region++) keys.get('secret', scopeOf(region));
  expect(keys.size).toBe(MAX_SCOPES_PER_SECRET);
  for (let count = 0; count < MAX_SIGNING_KEYS + 10; count++) keys.get(String(count >> 1), String(count % 2));
  expect(keys.size).toBe(MAX_SIGNING_KEYS);
});
