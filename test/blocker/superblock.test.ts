import { expect, it } from 'vitest';
import { decodeSuperblock } from '../../src/blocker/superblock.ts';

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
