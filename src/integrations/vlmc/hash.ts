/**
 * The image hash of the original Archipelago and Pithos: a Merkle tree over the SHA-256 of each block without its
 * trailing zeros. The leaves are padded with zero hashes to a power of two.
 */
import { createHash } from 'node:crypto';
import type { NbdClient } from '../../nbd/client.ts';

const BLOCK_BYTES = 4 << 20;
const HASH_BYTES = 32;

export async function hashOf(image: Pick<NbdClient, 'sizeBytes' | 'read' | 'extents'>): Promise<string> {
  const hashes: Buffer[] = [];
  const buffer = Buffer.alloc(BLOCK_BYTES);
  const empty = sha256(Buffer.alloc(0));
  for (let at = 0; at < image.sizeBytes; at += BLOCK_BYTES) {
    const length = Math.min(BLOCK_BYTES, image.sizeBytes - at);
    const [first] = await image.extents(at, length);
    const isHole = first?.allocated === false && first.lengthBytes >= length;
    hashes.push(isHole ? empty : sha256(withoutZeros(await image.read(at, length, buffer))));
  }
  return rootOf(hashes).toString('hex');
}

function rootOf(leaves: readonly Buffer[]): Buffer {
  if (leaves.length === 0) return sha256(Buffer.alloc(0));
  let row = [...leaves];
  while (row.length & (row.length - 1)) row.push(Buffer.alloc(HASH_BYTES));
  while (row.length > 1)
    row = Array.from({ length: row.length / 2 }, (_, at) => sha256(Buffer.concat(row.slice(2 * at, 2 * at + 2))));
  return row[0]!;
}

function withoutZeros(data: Uint8Array): Uint8Array {
  let end = data.length;
  while (end > 0 && data[end - 1] === 0) end--;
  return data.subarray(0, end);
}

function sha256(data: Uint8Array): Buffer {
  return createHash('sha256').update(data).digest();
}
