import { createHash } from 'node:crypto';
import { expect, it } from 'vitest';
import { blockHash, checksumsOf, findMismatch, MerkleHash } from '../../../src/objects/core/hashes.ts';
import { CHECKSUM_BYTES, ZERO_HASH } from '../../../src/objects/core/pieces.ts';

const sha256 = (...parts: Uint8Array[]) => createHash('sha256').update(Buffer.concat(parts)).digest();

it.each([0, 1, 4095, 4096, 4097, 70_000])('the hash of a block ignores %i trailing zeros, and no others', (zeros) => {
  const data = Buffer.concat([Buffer.alloc(9000), Buffer.from('x')]);
  expect(blockHash(Buffer.concat([data, Buffer.alloc(zeros)]))).toBe(sha256(data).toString('hex'));
  expect(blockHash(Buffer.alloc(zeros))).toBe(ZERO_HASH);
});

it('the Merkle hash equals that of the whole padded tree', () => {
  for (let count = 0; count <= 33; count++) {
    let level: Buffer[] = Array.from({ length: count }, (_, leaf) => sha256(Uint8Array.of(leaf)));
    const merkle = new MerkleHash();
    for (const leaf of level) merkle.add(leaf.toString('hex'));
    while ((level.length & (level.length - 1)) !== 0) level.push(Buffer.alloc(32));
    while (level.length > 1)
      level = level.flatMap((left, at, all) => (at % 2 === 0 ? [sha256(left, all[at + 1]!)] : []));
    expect(merkle.digest(), `${count} leaves`).toBe((level[0] ?? sha256()).toString('hex'));
  }
});

it('a run of equal leaves has the Merkle hash of the single leaves, at any position', () => {
  const other = sha256(Uint8Array.of(1)).toString('hex');
  for (let before = 0; before <= 9; before++)
    for (let count = 0; count <= 34; count++)
      for (const after of [0, 1]) {
        const [run, single] = [new MerkleHash(), new MerkleHash()];
        for (const [hash, leaves] of [
          [other, before],
          [ZERO_HASH, count],
          [other, after],
        ] as const) {
          run.add(hash, leaves);
          for (let leaf = 0; leaf < leaves; leaf++) single.add(hash);
        }
        expect(run.digest(), `${before}, ${count}, ${after}`).toBe(single.digest());
      }
  // Leaf by leaf, the holes of 4 PiB would take hours.
  const [whole, parts] = [new MerkleHash(), new MerkleHash()];
  whole.add(ZERO_HASH, 2 ** 30);
  for (const count of [3, 2 ** 30 - 3]) parts.add(ZERO_HASH, count);
  expect(parts.digest()).toBe(whole.digest());
});

it('checksums locate a flipped bit in any unit, the short last one too', () => {
  const bytes = Buffer.alloc(2 * CHECKSUM_BYTES + 5, 7);
  const checksums = checksumsOf(bytes);
  expect(findMismatch(checksums, 0, bytes)).toBeNull();
  for (const unit of [2, 1]) {
    bytes[unit * CHECKSUM_BYTES + 4]! ^= 1;
    expect(findMismatch(checksums, CHECKSUM_BYTES, bytes.subarray(CHECKSUM_BYTES))).toBe(unit * CHECKSUM_BYTES);
  }
});

it('the stored checksums never change', () => {
  expect(checksumsOf(Buffer.alloc(CHECKSUM_BYTES + 3, 'abc'))).toBe('/pzl1REvjFWHJ5XKkGQxKg==');
});
