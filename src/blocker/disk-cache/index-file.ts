/**
 * The index file of a segment, which lists its immutable chunks for the next process. All numbers are big-endian.
 *
 *     header  magic "ADCI" (4), version (4), SHA-256 of the stamp (32), slots of the segment's file (4)
 *     entry   generation (8), object index (4), chunk (2), slot within the segment (2), CRC-32 of the chunk (4)
 *     end     CRC-32 of all the above (4)
 */
import { hash } from 'node:crypto';
import { crc32, type Generation, readCounter, viewOf, writeCounter } from '../../base/index.ts';
import type { SlotTable } from './slot-table.ts';

const MAGIC = 0x4144_4349;
const VERSION = 1;
const LENGTH_AT = 40;
const HEADER_BYTES = 44;
const ENTRY_BYTES = 20;
const CHECKSUM_BYTES = 4;

/** The slots of one segment in the table. */
export interface SlotRange {
  readonly first: number;
  readonly length: number;
}

export const indexBytes = (entries: number): number => HEADER_BYTES + entries * ENTRY_BYTES + CHECKSUM_BYTES;

/** Lists the entries that `isListed` selects. */
export function encodeIndex(
  stamp: string,
  table: SlotTable,
  { first, length }: SlotRange,
  isListed: (slot: number) => boolean,
): Uint8Array {
  const bytes = new Uint8Array(indexBytes(length));
  const view = viewOf(bytes);
  bytes.set(prefixOf(stamp));
  view.setUint32(LENGTH_AT, length);
  let at = HEADER_BYTES;
  for (let slot = first; slot < first + length; slot++) {
    if (table.generations[slot] === 0 || !isListed(slot)) continue;
    writeCounter(view, at, table.generations[slot]!);
    view.setUint32(at + 8, table.indexes[slot]!);
    view.setUint16(at + 12, table.chunks[slot]!);
    view.setUint16(at + 14, slot - first);
    view.setUint32(at + 16, table.checksums[slot]!);
    at += ENTRY_BYTES;
  }
  view.setUint32(at, crc32(bytes.subarray(0, at)));
  return bytes.subarray(0, at + CHECKSUM_BYTES);
}

/**
 * Returns the number of slots in the segment's file. Returns 0 if the index is damaged or empty, or has another version
 * or stamp.
 */
export function checkIndex(bytes: Uint8Array, stamp: string): number {
  const end = bytes.byteLength - CHECKSUM_BYTES;
  if (end <= HEADER_BYTES || (end - HEADER_BYTES) % ENTRY_BYTES !== 0) return 0;
  const view = viewOf(bytes);
  if (view.getUint32(end) !== crc32(bytes.subarray(0, end))) return 0;
  if (!prefixOf(stamp).equals(bytes.subarray(0, LENGTH_AT))) return 0;
  const length = view.getUint32(LENGTH_AT);
  for (let at = HEADER_BYTES; at < end; at += ENTRY_BYTES) {
    const generation = view.getUint32(at) * 2 ** 32 + view.getUint32(at + 4);
    if (generation === 0 || !Number.isSafeInteger(generation) || view.getUint16(at + 14) >= length) return 0;
  }
  return length;
}

/** Adds the entries of an index that `checkIndex` has accepted, with the first scope of their segment. */
export function loadIndex(bytes: Uint8Array, table: SlotTable, firstSlot: number): void {
  const view = viewOf(bytes);
  for (let at = HEADER_BYTES; at < bytes.byteLength - CHECKSUM_BYTES; at += ENTRY_BYTES) {
    const name = { generation: readCounter(view, at) as Generation, index: view.getUint32(at + 8) };
    table.set(firstSlot + view.getUint16(at + 14), name, view.getUint16(at + 12), view.getUint32(at + 16), 0);
  }
}

function prefixOf(stamp: string): Buffer {
  const prefix = Buffer.alloc(LENGTH_AT);
  prefix.writeUint32BE(MAGIC, 0);
  prefix.writeUint32BE(VERSION, 4);
  prefix.set(hash('sha256', stamp, 'buffer'), 8);
  return prefix;
}
