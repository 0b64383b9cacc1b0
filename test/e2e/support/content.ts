/**
 * Self-describing sectors. Each 512-byte sector records its write and its intended offset, so a reader can distinguish
 * lost, stale, torn and misplaced writes.
 *
 * Layout, big-endian: magic (4), byte offset (8), sequence number of the write (4), noise derived from both, CRC-32 of
 * the preceding bytes (4). A sector of zeros has sequence number 0: it was never written, or was trimmed or zeroed.
 */
import { crc32 } from 'node:zlib';
import { NbdClient } from '../../../src/nbd/client.ts';

export const SECTOR_BYTES = 512;
export const ZEROED = 0;
const MAGIC = 0x41524348;
const CHECKSUM_AT = SECTOR_BYTES - 4;
const READ_BYTES = 1 << 20;
const READS_AT_A_TIME = 4;
const ZERO_SECTOR = Buffer.alloc(SECTOR_BYTES);
const NOISE = noise();

function noise(): Buffer {
  const bytes = Buffer.alloc(8192);
  for (let at = 0, state = 0x9e3779b9; at < bytes.length; at += 4) {
    state = (Math.imul(state ^ (state >>> 15), 0x85ebca6b) + 0x6d2b79f5) | 0;
    bytes.writeInt32BE(state, at);
  }
  return bytes;
}

/** Returns the data of the write with this sequence number. */
export function sectorsFor(sequence: number, offsetBytes: number, lengthBytes: number): Buffer {
  const bytes = Buffer.allocUnsafe(lengthBytes);
  for (let at = 0; at < lengthBytes; at += SECTOR_BYTES) {
    const offset = offsetBytes + at;
    const from = (sequence * 37 + (offset / SECTOR_BYTES) * 101) % (NOISE.length - SECTOR_BYTES);
    NOISE.copy(bytes, at, from, from + SECTOR_BYTES);
    bytes.writeUInt32BE(MAGIC, at);
    bytes.writeBigUInt64BE(BigInt(offset), at + 4);
    bytes.writeUInt32BE(sequence, at + 12);
    bytes.writeUInt32BE(crc32(bytes.subarray(at, at + CHECKSUM_AT)), at + CHECKSUM_AT);
  }
  return bytes;
}

/**
 * Returns the sequence number in each sector of `bytes`, which were read at `offsetBytes`. Throws if a sector is
 * invalid or misplaced.
 */
export function sequencesIn(bytes: Buffer, offsetBytes: number): Uint32Array {
  const sequences = new Uint32Array(bytes.length / SECTOR_BYTES);
  for (let place = 0; place < sequences.length; place++) {
    const sector = bytes.subarray(place * SECTOR_BYTES, (place + 1) * SECTOR_BYTES);
    if (sector.equals(ZERO_SECTOR)) continue;
    const offset = offsetBytes + place * SECTOR_BYTES;
    const damage = damageOf(sector, offset);
    if (damage !== null) throw new Error(`the sector at byte ${offset} ${damage}: ${sector.toString('hex', 0, 48)}…`);
    sequences[place] = sector.readUInt32BE(12);
  }
  return sequences;
}

function damageOf(sector: Buffer, offset: number): string | null {
  if (sector.readUInt32BE(0) !== MAGIC) return 'has no valid magic number';
  if (sector.readUInt32BE(CHECKSUM_AT) !== crc32(sector.subarray(0, CHECKSUM_AT))) return 'is torn or damaged';
  const meantFor = sector.readBigUInt64BE(4);
  return meantFor === BigInt(offset) ? null : `was meant for byte ${meantFor}`;
}

/** Returns the sequence number of each sector of a volume or snapshot. */
export async function readContent(client: NbdClient): Promise<Uint32Array> {
  const content = new Uint32Array(client.sizeBytes / SECTOR_BYTES);
  let next = 0;
  const work = async (): Promise<void> => {
    while (next < client.sizeBytes) {
      const offset = next;
      next += READ_BYTES;
      const length = Math.min(READ_BYTES, client.sizeBytes - offset);
      content.set(sequencesIn((await client.read(offset, length)) as Buffer, offset), offset / SECTOR_BYTES);
    }
  };
  await Promise.all(Array.from({ length: READS_AT_A_TIME }, work));
  return content;
}

/** Connects to a URI and returns the result of `readContent`. */
export async function contentAt(uri: string): Promise<Uint32Array> {
  const client = await NbdClient.connect(uri);
  try {
    return await readContent(client);
  } finally {
    await client.close();
  }
}

/** Describes the first difference between two contents, or returns null if they are equal. */
export function firstDifference(actual: Uint32Array, expected: Uint32Array): string | null {
  if (actual.length !== expected.length) return `${actual.length} sectors instead of ${expected.length}`;
  let count = 0;
  let first = -1;
  for (let sector = 0; sector < actual.length; sector++) {
    if (actual[sector] === expected[sector]) continue;
    count++;
    if (first < 0) first = sector;
  }
  if (count === 0) return null;
  return (
    `${count} sectors differ, the first at byte ${first * SECTOR_BYTES}: ` +
    `write ${actual[first]} instead of ${expected[first]}`
  );
}
