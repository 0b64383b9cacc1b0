import { createSecretKey, randomBytes } from 'node:crypto';
import { expect, it } from 'vitest';
import { decrypt, encrypt, encryptedSize, prefixSize } from '../../src/crypto/cipher.ts';

const KEY = createSecretKey(Buffer.alloc(32, 1));
const SEGMENT = 256 * 1024;
const LENGTHS = [1, 4095, 4096, 4097, 4096 + SEGMENT, 4097 + SEGMENT, 600_000];

const read = (file: Buffer, maxBytes = 1 << 20) => decrypt(KEY, 'a', file.subarray(0, prefixSize(maxBytes)), maxBytes);

it.each(LENGTHS)('decrypts every prefix of %i bytes, and detects another length', (length) => {
  const content = randomBytes(length);
  const file = encrypt(KEY, 'a', content);
  expect(file).toHaveLength(encryptedSize(length));
  for (const maxBytes of LENGTHS) expect(read(file, maxBytes)?.equals(content.subarray(0, maxBytes))).toBe(true);
  expect(read(file.subarray(0, -1), length)).toBeNull();
  expect(read(Buffer.concat([file, Buffer.of(0)]), length)).toBeNull();
});

it('binds a file to its key and name, and never repeats a key stream', () => {
  const file = encrypt(KEY, 'a', Buffer.alloc(10_000));
  expect(decrypt(KEY, 'b', file, 10_000)).toBeNull();
  expect(decrypt(createSecretKey(Buffer.alloc(32, 2)), 'a', file, 10_000)).toBeNull();
  const start = file.subarray(32, 48);
  expect(file.lastIndexOf(start)).toBe(32);
  expect(encrypt(KEY, 'a', Buffer.alloc(10_000)).includes(start)).toBe(false);
});

it('detects a change of any byte', () => {
  const file = encrypt(KEY, 'a', randomBytes(20));
  for (const [place, byte] of file.entries()) expect(read(Buffer.from(file.with(place, byte ^ 1)))).toBeNull();
});

it('detects dropped and reordered segments', () => {
  const file = encrypt(KEY, 'a', randomBytes(4096 + 2 * SEGMENT));
  const [second, third] = [encryptedSize(4096), encryptedSize(4096 + SEGMENT)];
  expect(
    read(Buffer.concat([file.subarray(0, second), file.subarray(third), file.subarray(second, third)])),
  ).toBeNull();
  expect(read(file.subarray(0, third))).toBeNull();
  file.writeUInt32BE(4096 + SEGMENT, 4);
  expect(read(file.subarray(0, third))).toBeNull();
});
