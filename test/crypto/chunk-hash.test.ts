import { createHmac, createSecretKey, hash, randomBytes } from 'node:crypto';
import { expect, test } from 'vitest';
import { hashChunk } from '../../src/crypto/chunk-hash.ts';

test.for([
  [4096, ArrayBuffer],
  [1 << 20, ArrayBuffer],
  [1 << 20, SharedArrayBuffer],
] as const)('a view of %i bytes in %o has the same name in any thread', async ([length, Memory]) => {
  const data = Buffer.from(new Memory(length + 20), 9, length).fill(randomBytes(1001));
  const key = createSecretKey(randomBytes(32));
  expect(await hashChunk(data)).toBe(hash('sha256', data));
  expect(await hashChunk(data, key)).toBe(createHmac('sha256', key).update(data).digest('hex'));
});
