/**
 * A volume's log in the maps pool. The object `header.<volume>` contains the header, and each segment is an object
 * `journal.<volume>.<segment>`. The attribute `epoch` of each object is the epoch of the owner that sealed or created
 * it. The header's attribute `segments` lists the segments that may exist, each as a big-endian u32. A segment is added
 * to the list before its object is created, and its object is removed before it leaves the list.
 *
 * Once a new owner has sealed the header, the previous owner cannot extend the list, so the list contains every segment
 * that the previous owner can still write. If a listed segment has no object, the new owner creates an empty one, so
 * that a creation still in flight fails.
 *
 * A seal without a takeover must leave the header's epoch to its owner. It is the empty object
 * `journal.<volume>.ffffffff`, which is never listed. The log is sealed for all epochs below that object's.
 *
 * The list ends with `SLOTS_MARK` if the log may have the slots of `slots.ts`. Other logs need no operation for slots.
 */
import { ArchipelagoError, type Epoch, type VolumeId, viewOf } from '../../base/index.ts';
import { volumeText } from '../errors.ts';
import type { JournalSegment } from '../store.ts';
import {
  CREATE_EXCLUSIVE,
  EPOCH_ATTRIBUTE,
  EVEN_WHEN_FULL,
  GUARD,
  HEADER,
  JOURNAL,
  REMOVE,
  SEGMENTS_ATTRIBUTE,
  SLOTS_ATTRIBUTE,
  STAMP,
  SUCCEED,
  WRITES,
} from './binding.ts';
import type { RadosClient } from './client.ts';
import { EXISTS, MISSING, NO_DATA, radosError, STALE, staleEpoch } from './errors.ts';

/** Headers and segments are read in chunks of this size. */
const PIECE_BYTES = 256 * 1024;
const MAX_SEGMENTS = 4096;
/** A higher count is damage: so many slots would hold 256 GiB. */
const MAX_SLOTS = 65_536;
const READ_ATTEMPTS = 8;
const SEAL_SEGMENT = 0xffff_ffff;
/** An entry of the segment list that is no segment. */
export const SLOTS_MARK = 0xffff_fffe;

export const segmentsIn = (listed: readonly number[]): number[] => listed.filter((entry) => entry !== SLOTS_MARK);

export interface StoredLog {
  /** The epoch of the owner that last created or sealed the log; null if there was no log. */
  readonly epoch: Epoch | null;
  readonly header: Uint8Array | null;
  readonly segments: readonly JournalSegment[];
  /** The segment list, ascending. */
  readonly listed: readonly number[];
}

/** Seals the log, so that no epoch below `epoch` can modify it, and only then reads it. */
export async function sealAndReadLog(client: RadosClient, volume: VolumeId, epoch: Epoch): Promise<StoredLog> {
  const before = await sealHeader(client, volume, epoch);
  const listed = await readList(client, volume);
  await Promise.all(segmentsIn(listed).map((segment) => sealOrCreate(client, JOURNAL, volume, segment, epoch)));
  const header = await readObject(client, HEADER, volume, 0);
  return { epoch: before, header: contentOf(header), segments: await readSegments(client, volume, listed), listed };
}

/** Implements `BlockStore.sealLog`. */
export async function sealLog(client: RadosClient, volume: VolumeId, below: Epoch): Promise<void> {
  try {
    const epoch = await readEpoch(client, volume);
    if (epoch !== null && epoch < below) await sealOrCreate(client, JOURNAL, volume, SEAL_SEGMENT, below);
  } catch (error) {
    // The log is sealed for a higher epoch already, or its header has lost the epoch, which fails every check.
    if (!(error instanceof ArchipelagoError && (error.code === 'stale-epoch' || error.code === 'corrupt'))) throw error;
  }
}

/** Implements `VolumeStore.isUnsealed`. */
export async function isUnsealed(client: RadosClient, volume: VolumeId, epoch: Epoch): Promise<boolean> {
  try {
    // The seal is read first, because `removeLog` removes it after the header.
    const guarded = await mutateLog(client, JOURNAL, volume, SEAL_SEGMENT, epoch, GUARD);
    return (guarded >= 0 || guarded === MISSING) && (await readEpoch(client, volume)) === epoch;
  } catch {
    // An unreadable log counts as sealed.
    return false;
  }
}

/** A header object is empty if a takeover created it and no owner has written it. */
function contentOf(header: Uint8Array | null): Uint8Array | null {
  return header === null || header.byteLength === 0 ? null : header;
}

export async function readHeader(client: RadosClient, volume: VolumeId): Promise<Uint8Array | null> {
  return contentOf(await readObject(client, HEADER, volume, 0));
}

/**
 * Reads the log without becoming its owner, or returns null if there is none. The read is consistent because the header
 * must be the same before and after it.
 */
export async function readLog(client: RadosClient, volume: VolumeId): Promise<StoredLog | null> {
  let header = await readObject(client, HEADER, volume, 0);
  for (let attempt = 0; attempt < READ_ATTEMPTS; attempt++) {
    if (header === null) return null;
    const epoch = await readEpoch(client, volume);
    const listed = await readList(client, volume);
    const segments = await readSegments(client, volume, listed);
    const again = await readObject(client, HEADER, volume, 0);
    if (again !== null && Buffer.compare(header, again) === 0)
      return { epoch, header: contentOf(header), segments, listed };
    header = again;
  }
  throw new ArchipelagoError(
    'unavailable',
    `cannot get a consistent read of the log of ${volumeText(volume)}: its owner keeps replacing the header`,
  );
}

/** Removes the header, the segments, the slots and the seal, regardless of their epoch. */
export async function removeLog(client: RadosClient, volume: VolumeId): Promise<void> {
  const listed = await readList(client, volume);
  for (const slot of await possibleSlots(client, volume, listed))
    await removeObject(client, WRITES, volume, slot, volume);
  for (const segment of segmentsIn(listed)) await removeObject(client, JOURNAL, volume, segment, volume);
  await removeObject(client, HEADER, volume, 0, volume);
  // In the other order the log would be unsealed for a moment. In this one, a crash can leave an empty object behind.
  await removeObject(client, JOURNAL, volume, SEAL_SEGMENT, volume);
}

export async function removeObject(
  client: RadosClient,
  kind: number,
  first: number,
  second: number,
  volume: VolumeId | null = null,
): Promise<boolean> {
  const result = await client.run((operation) => {
    operation.kind = kind;
    operation.first = first;
    operation.second = second;
    operation.volume = volume;
    operation.steps = REMOVE;
  });
  if (result < 0 && result !== MISSING) throw radosError(result, `removing object ${first}/${second}`);
  return result >= 0;
}

/**
 * Seals the header and resolves to the previous owner's epoch, or null if there was none. The result must be exact: an
 * owner that sealed the header after our read and then wrote would otherwise go unnoticed. The seal is therefore a
 * compare-and-swap on the stored epoch.
 */
async function sealHeader(client: RadosClient, volume: VolumeId, epoch: Epoch): Promise<Epoch | null> {
  for (;;) {
    const before = await readEpoch(client, volume);
    if (before !== null && before > epoch) throw staleEpoch(volume, epoch);
    const sealed = await mutateLog(
      client,
      HEADER,
      volume,
      0,
      epoch,
      before === null ? CREATE_EXCLUSIVE | STAMP : SUCCEED | STAMP,
      before ?? 0,
    );
    if (sealed >= 0) return before;
    if (sealed !== STALE && sealed !== EXISTS && sealed !== MISSING)
      throw radosError(sealed, `sealing the header of ${volumeText(volume)}`);
  }
}

/** Seals a segment or a slot. A missing one is created empty. */
export async function sealOrCreate(
  client: RadosClient,
  kind: number,
  volume: VolumeId,
  number: number,
  epoch: Epoch,
): Promise<void> {
  const [whole, part] = kind === JOURNAL ? ['the journal', 'a journal segment'] : ['the write log', `slot ${number}`];
  for (;;) {
    const sealed = await mutateLog(client, kind, volume, number, epoch, GUARD | STAMP);
    if (sealed >= 0) return;
    if (sealed === STALE) throw staleEpoch(volume, epoch);
    if (sealed !== MISSING) throw radosError(sealed, `sealing ${whole} of ${volumeText(volume)}`);
    const created = await mutateLog(client, kind, volume, number, epoch, CREATE_EXCLUSIVE | STAMP);
    if (created >= 0) return;
    // If another owner created the object first, the next iteration seals it like any other.
    if (created !== EXISTS) throw radosError(created, `creating ${part} of ${volumeText(volume)}`);
  }
}

/**
 * Runs even in a full cluster: a takeover creates at most a few empty objects, and the volume cannot be read without
 * it.
 */
function mutateLog(
  client: RadosClient,
  kind: number,
  volume: VolumeId,
  segment: number,
  epoch: Epoch,
  steps: number,
  expected = 0,
): Promise<number> {
  return client.run((operation) => {
    operation.kind = kind;
    operation.volume = volume;
    operation.first = volume;
    operation.second = segment;
    operation.epoch = epoch;
    operation.steps = steps | EVEN_WHEN_FULL;
    operation.length = expected;
  });
}

/** Returns the segment list of a volume's header. The result is empty if there is no header or no list. */
export async function readList(client: RadosClient, volume: VolumeId): Promise<number[]> {
  const bytes = new Uint8Array(4 * MAX_SEGMENTS);
  const length = (await readAttribute(client, volume, SEGMENTS_ATTRIBUTE, bytes)) ?? 0;
  const view = viewOf(bytes);
  return Array.from({ length: length / 4 }, (_, place) => view.getUint32(4 * place));
}

/** Returns null if there is no header, or if it has no valid count. */
export async function readSlotCount(client: RadosClient, volume: VolumeId): Promise<number | null> {
  const bytes = new Uint8Array(4);
  const length = await readAttribute(client, volume, SLOTS_ATTRIBUTE, bytes);
  const count = viewOf(bytes).getUint32(0);
  return length === bytes.byteLength && count <= MAX_SLOTS ? count : null;
}

/** Returns the slots that may exist: the counted ones, and the next, which an owner creates before it counts it. */
export async function possibleSlots(
  client: RadosClient,
  volume: VolumeId,
  listed: readonly number[],
): Promise<number[]> {
  if (!listed.includes(SLOTS_MARK)) return [];
  const count = (await readSlotCount(client, volume)) ?? 0;
  return Array.from({ length: count + 1 }, (_, slot) => slot);
}

/** Returns null if there is no header. */
async function readEpoch(client: RadosClient, volume: VolumeId): Promise<Epoch | null> {
  const bytes = new Uint8Array(8);
  const length = await readAttribute(client, volume, EPOCH_ATTRIBUTE, bytes);
  if (length === null) return null;
  if (length !== bytes.byteLength) {
    throw new ArchipelagoError(
      'corrupt',
      `the header of ${volumeText(volume)} has lost the attribute of its owner's epoch`,
      {
        hint: 'another program has modified objects in this pool; restore the volume from a backup',
      },
    );
  }
  return Number(viewOf(bytes).getBigUint64(0)) as Epoch;
}

/** Resolves to the attribute's length, to 0 if the header lacks the attribute, or to null if there is no header. */
async function readAttribute(
  client: RadosClient,
  volume: VolumeId,
  attribute: number,
  into: Uint8Array,
): Promise<number | null> {
  const { result } = await client.call('read', (cluster, slot, binding) =>
    binding.readAttribute(cluster, slot, volume, attribute, into),
  );
  if (result === MISSING) return null;
  if (result === NO_DATA) return 0;
  if (result < 0) throw radosError(result, `reading an attribute of the header of ${volumeText(volume)}`);
  return result;
}

export function encodeList(segments: readonly number[]): Uint8Array {
  if (segments.length > MAX_SEGMENTS) {
    throw new ArchipelagoError('unavailable', `a journal has ${segments.length} segments`, {
      hint: 'it is checkpointed as soon as the store accepts writes',
    });
  }
  const bytes = new Uint8Array(4 * segments.length);
  const view = viewOf(bytes);
  segments.forEach((segment, place) => {
    view.setUint32(4 * place, segment);
  });
  return bytes;
}

/**
 * Reads the segments sequentially, from last to first. A running owner finishes a segment before it starts the next, so
 * the result is the journal at one point in time and never has a gap.
 */
async function readSegments(
  client: RadosClient,
  volume: VolumeId,
  listed: readonly number[],
): Promise<JournalSegment[]> {
  const segments: JournalSegment[] = [];
  for (const number of segmentsIn(listed).toReversed()) {
    const bytes = await readObject(client, JOURNAL, volume, number);
    if (bytes !== null) segments.push({ number, bytes });
  }
  return segments.reverse();
}

/** Reads a whole object. Returns null if it does not exist. */
export async function readObject(
  client: RadosClient,
  kind: number,
  first: number,
  second: number,
): Promise<Uint8Array | null> {
  const pieces: Uint8Array[] = [];
  for (let offset = 0; ; offset += PIECE_BYTES) {
    const piece = new Uint8Array(PIECE_BYTES);
    const result = await client.run((operation) => {
      operation.kind = kind;
      operation.first = first;
      operation.second = second;
      operation.offset = offset;
      operation.bytes = piece;
    });
    if (result === MISSING) return null;
    if (result < 0) throw radosError(result, `reading object ${first}/${second}`);
    pieces.push(piece.subarray(0, result));
    if (result < PIECE_BYTES) break;
  }
  return pieces.length === 1 ? (pieces[0] as Uint8Array).slice() : Buffer.concat(pieces);
}
