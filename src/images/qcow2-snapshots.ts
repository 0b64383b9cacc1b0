/**
 * Parses the table of a qcow2 image's internal snapshots. `qemu-img info` does not show their disk sizes. Layout:
 * QEMU's docs/interop/qcow2.txt.
 */
import { ArchipelagoError } from '../base/index.ts';
import type { ImageSource } from './copy.ts';

const HEADER_BYTES = 72;
/** The end of the flags of version 3 that declare its bitmaps valid. */
const AUTOCLEAR_END = 96;
/** The fixed part of an entry. Extra data, the id, the name and padding to a multiple of 8 follow it. */
const ENTRY_BYTES = 40;
/** QEMU refuses an image beyond these limits. */
const MAX_SNAPSHOTS = 65_536;
const MAX_EXTRA_BYTES = 1024;
const MAX_TABLE_BYTES = 64 << 20;

export interface Qcow2Snapshot {
  /** Unique in its table, but reused after a deletion. */
  readonly id: string;
  /** Any text, which need not be unique. */
  readonly name: string;
  /** Time of creation, since the Unix epoch. */
  readonly dateNs: bigint;
  /** The disk's size at that time. */
  readonly sizeBytes: number;
  /** Size of the saved memory and device state; 0 for a snapshot of the disk alone. */
  readonly vmStateBytes: number;
  /** The root of the snapshot's cluster map. */
  readonly l1Table: { readonly offset: bigint; readonly entries: number };
}

/** Returns the snapshots in the order of the table. Throws if the table is cut short or exceeds QEMU's limits. */
export async function qcow2Snapshots(
  file: Pick<ImageSource, 'sizeBytes' | 'read'>,
  what: string,
): Promise<Qcow2Snapshot[]> {
  const corrupt = (why: string) =>
    new ArchipelagoError('corrupt', `${what} is damaged or incomplete: ${why}`, {
      hint: 'download it again; `qemu-img check` shows details',
    });
  const read = async (offset: number, length: number) => {
    const bytes = offset + length > (file.sizeBytes ?? 0) ? null : await file.read(offset, length);
    if (bytes?.length !== length) throw corrupt('the file ends within its header or snapshot table');
    return Buffer.from(bytes);
  };
  const header = await read(0, HEADER_BYTES);
  // Version 1 has the same signature, and no snapshots.
  const count = header.readUInt32BE(4) < 2 ? 0 : header.readUInt32BE(60);
  if (count > MAX_SNAPSHOTS) throw corrupt(`it states ${count} snapshots`);
  const start = Number(header.readBigUInt64BE(64));
  const snapshots: Qcow2Snapshot[] = [];
  for (let at = start; snapshots.length < count; ) {
    const entry = await read(at, ENTRY_BYTES);
    const extraBytes = entry.readUInt32BE(36);
    const nameAt = extraBytes + entry.readUInt16BE(12);
    const restBytes = nameAt + entry.readUInt16BE(14);
    if (extraBytes > MAX_EXTRA_BYTES || at + restBytes - start > MAX_TABLE_BYTES)
      throw corrupt('its snapshot table is too large');
    const rest = await read(at + ENTRY_BYTES, restBytes);
    const sizeBytes = Number(extraBytes >= 16 ? rest.readBigUInt64BE(8) : header.readBigUInt64BE(24));
    if (!Number.isSafeInteger(sizeBytes)) throw corrupt(`a snapshot states a size of ${sizeBytes} bytes`);
    snapshots.push({
      id: rest.toString('utf8', extraBytes, nameAt),
      name: rest.toString('utf8', nameAt),
      dateNs: BigInt(entry.readUInt32BE(16)) * 1_000_000_000n + BigInt(entry.readUInt32BE(20)),
      sizeBytes,
      vmStateBytes: extraBytes >= 8 ? Number(rest.readBigUInt64BE(0)) : entry.readUInt32BE(32),
      l1Table: { offset: entry.readBigUInt64BE(0), entries: entry.readUInt32BE(8) },
    });
    at += ENTRY_BYTES + Math.ceil(restBytes / 8) * 8;
  }
  return snapshots;
}

/**
 * Returns the file as it would read with the snapshot as its active disk. QEMU's own `--load-snapshot` keeps the active
 * disk's size, so it cuts off a larger snapshot, and `qemu-img map` lacks it.
 */
export async function withActiveSnapshot(file: ImageSource, snapshot: Qcow2Snapshot): Promise<ImageSource> {
  const header = Buffer.from(await file.read(0, AUTOCLEAR_END));
  header.writeBigUInt64BE(BigInt(snapshot.sizeBytes), 24);
  header.writeUInt32BE(snapshot.l1Table.entries, 36);
  header.writeBigUInt64BE(snapshot.l1Table.offset, 40);
  // Bitmaps have the size of the active disk, and QEMU refuses one that does not fit.
  if (header.readUInt32BE(4) >= 3) header.writeBigUInt64BE(0n, AUTOCLEAR_END - 8);
  return {
    ...file,
    async read(offset, length, into) {
      const data = await file.read(offset, length, into);
      if (offset < header.length) header.copy(data, 0, offset);
      return data;
    },
  };
}
