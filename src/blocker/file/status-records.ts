/**
 * Node status records. Each node has one file with two sector-sized slots. They are written alternately, so a torn
 * write leaves the other slot intact.
 *
 *   0  u32 CRC of the following bytes    4  u64 sequence number    12  the record
 */
import { constants } from 'node:fs';
import { ArchipelagoError, assert, crc32, isSystemError, readCounter, viewOf, writeCounter } from '../../base/index.ts';
import { STATUS_RECORD_BYTES } from '../store.ts';
import { STATUS_RECORDS } from './layout.ts';
import { closeFile, openFile, syncData, syncDirectory, unlessGone, unlinkIfPresent } from './system/durability.ts';
import type { FileSystem } from './system/file-system.ts';
import { writeAll } from './system/transfer.ts';

const SLOT_BYTES = 512;
const HEAD_BYTES = 12;

interface Slot {
  readonly sequence: number;
  readonly record: Uint8Array;
}

export async function readStatusRecord(files: FileSystem, directory: string, node: string): Promise<Uint8Array | null> {
  const path = `${directory}/${STATUS_RECORDS}/${node}`;
  try {
    return (await readNewest(files, path))?.record ?? null;
  } catch (error) {
    throw ArchipelagoError.from(error, `reading ${path}`);
  }
}

export async function writeStatusRecord(
  files: FileSystem,
  directory: string,
  node: string,
  record: Uint8Array,
): Promise<void> {
  assert(record.byteLength === STATUS_RECORD_BYTES, 'a status record has a fixed length');
  const path = `${directory}/${STATUS_RECORDS}/${node}`;
  try {
    const newest = await readNewest(files, path);
    const sequence = (newest?.sequence ?? 0) + 1;
    if (newest === null) await files.promises.mkdir(`${directory}/${STATUS_RECORDS}`, { recursive: true, mode: 0o700 });
    const fd = await openFile(files, path, constants.O_WRONLY | constants.O_CREAT);
    try {
      // Allocate both slots now, so that later writes need no free space.
      if (newest === null) await writeAll(files, fd, new Uint8Array(2 * SLOT_BYTES), 0);
      await writeAll(files, fd, encode({ sequence, record }), (sequence % 2) * SLOT_BYTES);
      await syncData(files, fd);
    } finally {
      await closeFile(files, fd);
    }
    if (newest === null)
      for (const name of [`${directory}/${STATUS_RECORDS}`, directory]) await syncDirectory(files, name);
  } catch (error) {
    throw ArchipelagoError.from(error, `writing ${path}`);
  }
}

export async function removeStatusRecord(files: FileSystem, directory: string, node: string): Promise<void> {
  const path = `${directory}/${STATUS_RECORDS}/${node}`;
  try {
    unlinkIfPresent(files, path);
    await unlessGone(syncDirectory(files, `${directory}/${STATUS_RECORDS}`));
  } catch (error) {
    throw ArchipelagoError.from(error, `removing ${path}`);
  }
}

async function readNewest(files: FileSystem, path: string): Promise<Slot | null> {
  let bytes: Uint8Array;
  try {
    bytes = await files.promises.readFile(path);
  } catch (error) {
    if (isSystemError(error, 'ENOENT')) return null;
    throw error;
  }
  const slots = [0, SLOT_BYTES]
    .map((at) => decode(bytes.subarray(at, at + HEAD_BYTES + STATUS_RECORD_BYTES)))
    .filter((slot) => slot !== null);
  return slots.reduce<Slot | null>(
    (newest, slot) => (newest === null || slot.sequence > newest.sequence ? slot : newest),
    null,
  );
}

function encode({ sequence, record }: Slot): Uint8Array {
  const bytes = new Uint8Array(HEAD_BYTES + STATUS_RECORD_BYTES);
  writeCounter(viewOf(bytes), 4, sequence);
  bytes.set(record, HEAD_BYTES);
  viewOf(bytes).setUint32(0, crc32(bytes.subarray(4)));
  return bytes;
}

/** Returns null for an unwritten or torn slot. */
function decode(bytes: Uint8Array): Slot | null {
  if (bytes.byteLength < HEAD_BYTES + STATUS_RECORD_BYTES || viewOf(bytes).getUint32(0) !== crc32(bytes.subarray(4)))
    return null;
  const sequence = readCounter(viewOf(bytes), 4);
  return sequence === 0 ? null : { sequence, record: bytes.slice(HEAD_BYTES) };
}
