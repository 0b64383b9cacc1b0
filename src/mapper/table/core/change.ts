/**
 * Codec of a table's journal record: key changes in the order in which they were made. Each has a kind (1 byte: 1 for a
 * put, 2 for a removal), the key length (2) and the key. A put also has the cell length (4) and the cell.
 */
import { ArchipelagoError } from '../../../base/index.ts';
import type { ByteString } from './byte-string.ts';

const PUT = 1;
const REMOVED = 2;

/**
 * A cell has no limit here: a checkpoint must be able to write whatever the journal holds. A large row gets a page of
 * its own.
 */
export const MAX_KEY_BYTES = 4096;

/** A null cell removes the key. */
export type KeyChange = readonly [key: ByteString, cell: ByteString | null];

const isOverlongPut = ([key, cell]: KeyChange): boolean => cell !== null && key.length > MAX_KEY_BYTES;

/** Throws `invalid-argument` for a key that no page could hold. */
export function encodeKeyChanges(changes: readonly KeyChange[]): Uint8Array {
  const overlong = changes.find(isOverlongPut);
  if (overlong !== undefined) {
    const message = `a key of ${overlong[0].length} bytes exceeds the object index's limit of ${MAX_KEY_BYTES}`;
    throw new ArchipelagoError('invalid-argument', message, { hint: 'use shorter names' });
  }
  const length = changes.reduce((sum, [key, cell]) => sum + 3 + key.length + (cell === null ? 0 : 4 + cell.length), 0);
  const bytes = Buffer.allocUnsafe(length);
  let at = 0;
  for (const [key, cell] of changes) {
    at = bytes.writeUInt8(cell === null ? REMOVED : PUT, at);
    at = bytes.writeUInt16BE(key.length, at);
    at += bytes.write(key, at, 'latin1');
    if (cell === null) continue;
    at = bytes.writeUInt32BE(cell.length, at);
    at += bytes.write(cell, at, 'latin1');
  }
  return bytes;
}

/** Throws `corrupt` for an invalid record. The record has passed its checksum, so it was written incorrectly. */
export function decodeKeyChanges(record: Uint8Array): KeyChange[] {
  const bytes = Buffer.from(record.buffer, record.byteOffset, record.byteLength);
  const changes: KeyChange[] = [];
  let at = 0;
  const text = (length: number): ByteString => {
    at += length;
    if (at > bytes.byteLength) throw malformed(at);
    return bytes.toString('latin1', at - length, at);
  };
  const number = (length: number): number => {
    at += length;
    if (at > bytes.byteLength) throw malformed(at);
    return bytes.readUIntBE(at - length, length);
  };
  while (at < bytes.byteLength) {
    const kind = number(1);
    if (kind !== PUT && kind !== REMOVED) throw malformed(at - 1);
    const key = text(number(2));
    changes.push([key, kind === PUT ? text(number(4)) : null]);
  }
  // Versions up to 0.5.0 appended such a record, and then exited without applying or acknowledging it.
  return changes.some(isOverlongPut) ? [] : changes;
}

function malformed(at: number): ArchipelagoError {
  return new ArchipelagoError('corrupt', `a record in a table's journal is malformed at byte ${at}`);
}
