/**
 * The lengths of the block objects of closed generations. A file that has lost its end would otherwise read as zeros
 * there, like a sparse one. `lengths/<generation>` is written once, after a snapshot has closed the generation:
 *
 *     0  u32 CRC-32 of the rest    4  u32 version, 1    8  u64 generation
 *    16  for each object, by ascending index: u64 index, u32 length
 *
 * Invariant: no object is ever made shorter than its recorded length. The file is not synced, and one that is missing
 * or torn only disables the check. In a shared directory, no host may cache sizes or names (`shared-probe.ts`).
 */
import {
  ArchipelagoError,
  BoundedMap,
  crc32,
  type Generation,
  hex16,
  isSystemError,
  readCounter,
  viewOf,
  writeCounter,
} from '../../../base/index.ts';
import type { ObjectLengths, ObjectName } from '../../store.ts';
import { BLOCKS, LENGTHS, lengthsPath, objectPath } from '../layout.ts';
import { entries } from '../listing.ts';
import type { FileStoreParts } from '../parts.ts';

const VERSION = 1;
const HEAD_BYTES = 16;
const ENTRY_BYTES = 12;
const CACHED_BYTES = 16 << 20;
/** The memory of a cached table besides its entries. */
const TABLE_BYTES = 256;
/** Further generations stay unrecorded. */
const MAX_WAITING = 4096;
/** A stop waits this long for the generations that are not recorded yet. */
const CLOSE_MS = 2000;
const SCAN_BATCH = 256;

type Parts = Pick<FileStoreParts, 'directory' | 'files' | 'dataFiles' | 'clock' | 'log'>;

export class RecordedLengths implements ObjectLengths {
  private readonly parts: Parts;
  private readonly tables = new BoundedMap<number, DataView>(CACHED_BYTES, (table) => TABLE_BYTES + table.byteLength);
  private readonly loads = new Map<number, Promise<DataView | null>>();
  /** Generations take turns, which leaves libuv's few threads to guest I/O. */
  private recording = Promise.resolve();
  private waiting = 0;
  private deadlineMs = Number.POSITIVE_INFINITY;

  constructor(parts: Parts) {
    this.parts = parts;
  }

  record(generation: Generation): void {
    if (this.waiting === MAX_WAITING) return;
    this.waiting++;
    this.recording = this.recording
      .then(() => this.write(generation))
      .catch((error: unknown) =>
        this.parts.log.info({ generation, error: String(error) }, 'cannot record the lengths of block objects'),
      )
      .finally(() => this.waiting--);
  }

  close(): Promise<void> {
    this.deadlineMs = this.parts.clock.nowMs() + CLOSE_MS;
    return this.recording;
  }

  /** Returns 0 if no length is recorded. */
  async lengthOf({ generation, index }: ObjectName): Promise<number> {
    const table = await this.tableOf(generation);
    if (table === null) return 0;
    for (let low = 0, high = countOf(table); low < high; ) {
      const middle = (low + high) >>> 1;
      const entry = entryAt(table, middle);
      if (entry.index === index) return entry.length;
      if (entry.index < index) low = middle + 1;
      else high = middle;
    }
    return 0;
  }

  async isTruncated(name: ObjectName): Promise<boolean> {
    return this.isShorterThan(name, await this.lengthOf(name));
  }

  async *listTruncated(): AsyncGenerator<readonly ObjectName[]> {
    const { files, directory } = this.parts;
    for await (const { name } of entries(files, `${directory}/${LENGTHS}`)) {
      const generation = Number.parseInt(name, 16) as Generation;
      const table = /^[0-9a-f]{16}$/.test(name) ? await this.tableOf(generation) : null;
      for (let first = 0; table !== null && first < countOf(table); first += SCAN_BATCH) {
        const truncated: ObjectName[] = [];
        for (let place = first; place < Math.min(first + SCAN_BATCH, countOf(table)); place++) {
          const { index, length } = entryAt(table, place);
          if (await this.isShorterThan({ generation, index }, length)) truncated.push({ generation, index });
        }
        yield truncated;
      }
    }
  }

  /** Removes the file of a generation that has no objects left. */
  async removeIfUnused(generation: Generation): Promise<void> {
    const { files, directory } = this.parts;
    if ((await this.sizeOf(`${directory}/${BLOCKS}/${hex16(generation)}`)) !== null) return;
    this.tables.delete(generation);
    const path = lengthsPath(directory, generation);
    await files.promises.unlink(path).catch((error: unknown) => nullIfMissing(error, `removing ${path}`));
  }

  private async write(generation: Generation): Promise<void> {
    const { files, dataFiles, directory, clock } = this.parts;
    const objects: { index: number; length: number }[] = [];
    for await (const { name } of entries(files, `${directory}/${BLOCKS}/${hex16(generation)}`)) {
      if (clock.nowMs() > this.deadlineMs) return;
      const index = Number.parseInt(name, 16);
      const length = /^[0-9a-f]{8,16}$/.test(name) && (await this.sizeOf(objectPath(directory, generation, index)));
      if (length) objects.push({ index, length });
    }
    if (objects.length === 0) return;
    const bytes = new Uint8Array(HEAD_BYTES + objects.length * ENTRY_BYTES);
    const view = viewOf(bytes);
    view.setUint32(4, VERSION);
    writeCounter(view, 8, generation);
    for (const [place, { index, length }] of objects.sort((a, b) => a.index - b.index).entries()) {
      writeCounter(view, HEAD_BYTES + place * ENTRY_BYTES, index);
      view.setUint32(HEAD_BYTES + place * ENTRY_BYTES + 8, length);
    }
    view.setUint32(0, crc32(bytes.subarray(4)));
    await dataFiles.promises.mkdir(`${directory}/${LENGTHS}`, { recursive: true, mode: 0o700 });
    await dataFiles.promises.writeFile(lengthsPath(directory, generation), bytes, { mode: 0o600 });
    // GC may have removed the last object meanwhile.
    await this.removeIfUnused(generation);
  }

  /** An absent table is not cached, because the generation's owner may still be writing it. */
  private async tableOf(generation: Generation): Promise<DataView | null> {
    const known = this.tables.touch(generation) ?? this.loads.get(generation);
    if (known !== undefined) return known;
    const load = this.load(generation).finally(() => this.loads.delete(generation));
    this.loads.set(generation, load);
    return load;
  }

  private async load(generation: Generation): Promise<DataView | null> {
    const { files, directory } = this.parts;
    const path = lengthsPath(directory, generation);
    const bytes = await files.promises
      .readFile(path)
      .catch((error: unknown) => nullIfMissing(error, `reading ${path}`));
    if (bytes === null || bytes.length < HEAD_BYTES || (bytes.length - HEAD_BYTES) % ENTRY_BYTES !== 0) return null;
    const view = viewOf(bytes);
    const isIntact = view.getUint32(0) === crc32(bytes.subarray(4)) && view.getUint32(4) === VERSION;
    const isValid = isIntact && view.getBigUint64(8) === BigInt(generation) && hasValidIndexes(view);
    return isValid ? this.tables.set(generation, view) : null;
  }

  /** A missing object is not truncated: GC may have removed it. */
  private async isShorterThan({ generation, index }: ObjectName, length: number): Promise<boolean> {
    return length > 0 && ((await this.sizeOf(objectPath(this.parts.directory, generation, index))) ?? length) < length;
  }

  private sizeOf(path: string): Promise<number | null> {
    return this.parts.files.promises.stat(path).then(
      ({ size = 0 }) => size,
      (error: unknown) => nullIfMissing(error, `looking up ${path}`),
    );
  }
}

const countOf = (table: DataView) => (table.byteLength - HEAD_BYTES) / ENTRY_BYTES;

/** A counter has at most 53 bits. */
function hasValidIndexes(table: DataView): boolean {
  for (let at = HEAD_BYTES; at < table.byteLength; at += ENTRY_BYTES) if (table.getUint32(at) >= 2 ** 21) return false;
  return true;
}

function entryAt(table: DataView, place: number) {
  const at = HEAD_BYTES + place * ENTRY_BYTES;
  return { index: readCounter(table, at), length: table.getUint32(at + 8) };
}

function nullIfMissing(error: unknown, what: string): null {
  if (isSystemError(error, 'ENOENT')) return null;
  throw ArchipelagoError.from(error, what);
}

export function truncatedError(path: string, sizeBytes: number, recordedBytes: number): ArchipelagoError {
  // NBD carries no hint, so the message names the next step.
  const message = `${path} is truncated to ${sizeBytes} of ${recordedBytes} bytes; run \`archipelago scrub run\``;
  return new ArchipelagoError('io-error', message, {
    hint: 'restore the file; the scrub names what is affected, and lets backups and rescues continue without it',
  });
}
