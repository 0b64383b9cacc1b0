import { expect, it } from 'vitest';
import { decodeSuperblock, encodeSuperblock } from '../../src/blocker/superblock.ts';

const decode = (fields: object) => {
  const text = JSON.stringify({ format: 'store', version: 2, clusterId: 'ours', incarnation: 1, ...fields });
  return decodeSuperblock(Buffer.from(text), 'store', 'the superblock', 'ours');
};

it('refuses the superblock of another cluster as a conflict', () => {
  expect(decode({})).toEqual({ clusterId: 'ours', incarnation: 1 });
  expect(() => decode({ clusterId: 'other' })).toThrow(expect.objectContaining({ code: 'conflict' }));
});

it.each([{ clusterId: undefined }, { clusterId: { toString: 0 } }, { incarnation: -1 }, { incarnation: '1' }])(
  'refuses a superblock with %o as damaged',
  (fields) => {
    expect(() => decode(fields)).toThrow(expect.objectContaining({ code: 'corrupt' }));
  },
);

// Release 0.7.0 refuses each version above 3, and ignores unknown fields.
it.each([
  [{}, 1],
  [{ incarnation: 1 }, 2],
  [{ keyId: '0123456789abcdef' }, 3],
  [{ class: 'default' }, 4],
  [{ class: 'cold', incarnation: 1, keyId: '0123456789abcdef' }, 4],
])('stores %o as version %i', (fields, version) => {
  const superblock = { clusterId: 'ours', incarnation: 0, ...fields };
  const bytes = encodeSuperblock('store', superblock);
  expect(JSON.parse(Buffer.from(bytes).toString()).version).toBe(version);
  expect(decodeSuperblock(bytes, 'store', 'the superblock', 'ours')).toEqual(superblock);
});

it('requires a class in version 4 and only there, and refuses a later version', () => {
  for (const fields of [{ version: 4 }, { version: 4, class: 1 }, { class: 'cold' }])
    expect(() => decode(fields)).toThrow(expect.objectContaining({ code: 'corrupt' }));
  expect(() => decode({ version: 5 })).toThrow(expect.objectContaining({ code: 'unsupported-version' }));
});
