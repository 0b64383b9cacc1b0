/**
 * Parses one journal segment: its header, its chain of frames, and any frames recognizable after the end of the chain.
 */
import {
  ArchipelagoError,
  assert,
  crc32,
  type Epoch,
  type Generation,
  hex16,
  SECTOR_BYTES,
  type VolumeId,
  viewOf,
} from '../../base/index.ts';
import { readContentRoot } from './content-roots.ts';
import { extentFormBytes, fromBitmapForm, readExtentForm } from './entry-codec.ts';
import {
  CHECKSUM_BYTES,
  FLAG_SYNC_MARKER,
  FRAME_HEADER_BYTES,
  FRAME_MAGIC,
  FRAME_OVERHEAD_BYTES,
  frameSeed,
  JOURNAL_VERSION,
  type JournalTail,
  RECORD_ABSENT,
  RECORD_BYTES,
  RECORD_COLD,
  RECORD_CONTENT_CHANGED,
  RECORD_CONTENT_ROOT,
  RECORD_EXTENTS,
  RECORD_FENCED,
  RECORD_FENCED_BELOW,
  RECORD_HOT,
  RECORD_KEYS,
  RECORD_NAMING,
  RECORD_PARTIAL,
  RECORD_PLACED_PARTIAL,
  RECORD_PLAIN,
  RECORD_TAKEOVER,
  RECORD_TRUNCATE,
  RECORD_WRITER,
  SEGMENT_FIXED_BYTES,
  SEGMENT_MAGIC,
} from './journal.ts';
import { INDEX_LIMIT } from './page.ts';
import type { LoggedChange, MapChange } from './types.ts';
import { readWriter, writerBytes } from './writer.ts';

const TWO_TO_32 = 0x1_0000_0000;

export interface ParsedHeader {
  /** Length of the header in bytes. */
  readonly length: number;
  readonly checksum: number;
  /** CRC-32 of the boot id. */
  readonly boot: number;
  readonly epoch: Epoch;
  readonly predecessor: JournalTail | null;
}

/** An intact frame. */
export interface Frame {
  readonly start: number;
  readonly end: number;
  readonly checksum: number;
  readonly boot: number;
  /** For a sync marker, the number of frames of the segment that it covers; otherwise null. */
  readonly covers: number | null;
  readonly records: number;
}

export interface ParsedSegment {
  readonly number: number;
  readonly view: DataView;
  /** Stored length in bytes. */
  readonly length: number;
  /** Null when the header does not parse. */
  readonly header: ParsedHeader | null;
  /** The unbroken chain of frames that starts at the header. */
  readonly frames: readonly Frame[];
  /** The end offset of that chain. */
  readonly validEnd: number;
  /** Intact frames of this segment after `validEnd`, which are not part of the chain. */
  readonly survivors: readonly Frame[];
}

/**
 * Throws `unsupported-version`, or `corrupt` if the bytes belong to another segment. The result describes any lesser
 * damage.
 */
export function parseSegment(bytes: Uint8Array, volume: VolumeId, number: number): ParsedSegment {
  const view = viewOf(bytes);
  const seed = frameSeed(volume, number);
  const header = parseHeader(bytes, view, volume, number);
  const frames: Frame[] = [];
  let at = header?.length ?? 0;
  if (header !== null) {
    let previous = header.checksum;
    for (;;) {
      const frame = frameAt(bytes, view, at, seed);
      if (frame === null || !belongs(view, frame, header)) break;
      if (view.getUint32(at + 8) !== frames.length + 1 || view.getUint32(at + 12) !== previous) break;
      if ((frame.covers ?? 0) > frames.length)
        throw damaged({ number }, at, `has a sync marker for ${frame.covers} frames after only ${frames.length}`);
      frames.push(frame);
      previous = frame.checksum;
      at = frame.end;
    }
  }
  const survivors: Frame[] = [];
  for (let scan = at; scan + FRAME_OVERHEAD_BYTES <= bytes.byteLength; ) {
    const frame = bytes[scan] === FRAME_MAGIC >>> 24 ? frameAt(bytes, view, scan, seed) : null;
    if (frame !== null && (header === null || belongs(view, frame, header))) survivors.push(frame);
    scan = frame?.end ?? scan + 1;
  }
  return { number, view, length: bytes.byteLength, header, frames, validEnd: at, survivors };
}

/**
 * Returns true if an interrupted append explains the bytes after `validEnd`, assuming no power failure. Such an append
 * leaves a prefix of a frame. A failed write-back or a file server may also leave zeroed sectors.
 */
export function endsInTornFrame({ view, number, validEnd, length }: ParsedSegment, volume: VolumeId): boolean {
  for (let at = validEnd; at < length; at += SECTOR_BYTES - (at % SECTOR_BYTES)) {
    if (bytesAt(view, at, Math.min(length, at + SECTOR_BYTES - (at % SECTOR_BYTES))).every((byte) => byte === 0))
      return true;
  }
  const restBytes = length - validEnd;
  if (restBytes < FRAME_OVERHEAD_BYTES) return true;
  const seed = frameSeed(volume, number);
  // An intact frame outside the chain is not damage: it is left over from an earlier use of the segment.
  if (frameAt(bytesAt(view, 0, length), view, validEnd, seed) !== null) return true;
  if (view.getUint32(validEnd) !== FRAME_MAGIC || view.getUint32(validEnd + 4) <= restBytes) return false;
  // The frame may be complete, with a damaged length field.
  const rest = Uint8Array.from(bytesAt(view, validEnd, length));
  viewOf(rest).setUint32(4, restBytes);
  return frameAt(rest, viewOf(rest), 0, seed) === null;
}

/**
 * Returns true if a failed write-back explains why a sync marker has survived without the frames before it. A marker
 * may be appended to the sector that holds its unsynced frames. If the kernel has dropped that sector by then, it reads
 * the older content from the disk, with zeros in place of those frames. The sync of such a marker always fails.
 */
export function followsDroppedFrames({ view, header, validEnd, survivors }: ParsedSegment, marker: Frame): boolean {
  if (header === null || Math.floor(marker.start / SECTOR_BYTES) !== Math.floor(validEnd / SECTOR_BYTES)) return false;
  const gapEnd = (survivors[0] ?? marker).start;
  return gapEnd > validEnd && bytesAt(view, validEnd, gapEnd).every((byte) => byte === 0);
}

/** Returns the epoch of the last owner that started a segment, or null if there is none. */
export function newestEpoch(
  segments: Iterable<{ readonly number: number; readonly bytes: Uint8Array }>,
  volume: VolumeId,
): Epoch | null {
  let newest: Epoch | null = null;
  for (const { number, bytes } of segments) {
    const epoch = parseSegment(bytes, volume, number).header?.epoch;
    if (epoch !== undefined && epoch > (newest ?? 0)) newest = epoch;
  }
  return newest;
}

/**
 * Appends a frame's records to `changes`. The frame passed its checksum, so an invalid record was either written
 * incorrectly or damaged in memory.
 */
export function decodeRecords(segment: ParsedSegment, frame: Frame, changes: LoggedChange[]): void {
  const { view } = segment;
  const end = frame.end - CHECKSUM_BYTES;
  let at = frame.start + FRAME_HEADER_BYTES;
  for (let record = 0; record < frame.records; record++) {
    if (at >= end) throw damaged(segment, at, `has ${record} of ${frame.records} records in a frame`);
    const kind = view.getUint8(at);
    const fixed = RECORD_BYTES[kind];
    if (fixed === undefined) throw newer(segment, at, `a record of kind ${kind}`);
    const length = kind === RECORD_KEYS && at + fixed <= end ? fixed + view.getUint32(at + 1) : fixed;
    if (at + length > end) throw damaged(segment, at, 'has a record that is longer than its frame');
    const change: LoggedChange =
      kind === RECORD_KEYS
        ? { kind: 'keys', bytes: bytesAt(view, at + fixed, at + length) }
        : decodeRecord(segment, kind, at, end);
    changes.push(change);
    if (change.kind === 'writer') at += 1 + writerBytes(change.writer);
    else at += length + (kind === RECORD_EXTENTS && 'entry' in change ? extentFormBytes(change.entry) : 0);
  }
  if (at !== end) throw damaged(segment, at, 'has extra bytes after the last record of a frame');
}

function bytesAt(view: DataView, start: number, end: number): Uint8Array {
  return new Uint8Array(view.buffer, view.byteOffset + start, end - start);
}

function decodeRecord(segment: ParsedSegment, kind: number, at: number, frameEnd: number): MapChange {
  const { view } = segment;
  const number = (place: number, above: number, below: number): number => {
    const value = view.getUint32(place) * TWO_TO_32 + view.getUint32(place + 4);
    if (value <= above || value > below) throw damaged(segment, place, `has the invalid number ${value} in a record`);
    return value;
  };
  const generation = (place: number, above = 0): Generation =>
    number(place, above, Number.MAX_SAFE_INTEGER) as Generation;
  const index = (): number => number(at + 1, -1, INDEX_LIMIT - 1);
  switch (kind) {
    case RECORD_ABSENT:
      return { kind: 'absent', index: index() };
    case RECORD_PLAIN:
      return { kind: 'plain', index: index(), generation: generation(at + 9) };
    case RECORD_PARTIAL:
    case RECORD_PLACED_PARTIAL: {
      const entry = fromBitmapForm(index(), {
        generation: generation(at + 9),
        base: generation(at + 17, -1),
        baseIndex: kind === RECORD_PARTIAL ? index() : number(at + 33, -1, Number.MAX_SAFE_INTEGER),
        presenceHigh: view.getUint32(at + 25),
        presenceLow: view.getUint32(at + 29),
      });
      return { kind: 'partial', index: index(), entry };
    }
    case RECORD_EXTENTS: {
      const entry = readExtentForm(view, at + 9, frameEnd, index());
      if (entry === null) throw damaged(segment, at, 'has a record with invalid extents');
      return { kind: 'partial', index: index(), entry };
    }
    case RECORD_TRUNCATE:
      return { kind: 'truncate', index: number(at + 1, -1, INDEX_LIMIT) };
    case RECORD_TAKEOVER:
      return { kind: 'takeover', generation: generation(at + 1) };
    case RECORD_WRITER: {
      const writer = readWriter(view, at + 1, frameEnd);
      if (writer === null) throw damaged(segment, at, 'has an invalid record of a writer');
      return { kind: 'writer', writer };
    }
    case RECORD_CONTENT_ROOT: {
      const root = readContentRoot(view, at + 1);
      if (root === null) throw damaged(segment, at, 'has an invalid content root');
      return { kind: 'contentRoot', root };
    }
    case RECORD_CONTENT_CHANGED:
      return { kind: 'contentChanged' };
    case RECORD_FENCED:
      return { kind: 'fenced' };
    case RECORD_HOT:
    case RECORD_COLD:
      return { kind: kind === RECORD_HOT ? 'hot' : 'cold', first: index(), end: number(at + 9, index(), INDEX_LIMIT) };
    case RECORD_FENCED_BELOW:
      return { kind: 'fencedBelow', index: number(at + 1, -1, INDEX_LIMIT) };
    default: {
      assert(kind === RECORD_NAMING, 'a kind with a length is decoded');
      const closeOthers = view.getUint8(at + 9);
      if (closeOthers > 1) throw damaged(segment, at, 'has a naming record with an invalid flag');
      return { kind: 'naming', generation: generation(at + 1), closeOthers: closeOthers === 1 };
    }
  }
}

function parseHeader(bytes: Uint8Array, view: DataView, volume: VolumeId, number: number): ParsedHeader | null {
  if (bytes.byteLength < SEGMENT_FIXED_BYTES + CHECKSUM_BYTES || view.getUint32(0) !== SEGMENT_MAGIC) return null;
  const length = view.getUint32(8);
  if (length < SEGMENT_FIXED_BYTES + CHECKSUM_BYTES || length > bytes.byteLength) return null;
  const checksum = view.getUint32(length - CHECKSUM_BYTES);
  if (crc32(bytes.subarray(0, length - CHECKSUM_BYTES)) !== checksum) return null;
  const version = view.getUint16(4);
  const where = { number };
  if (version > JOURNAL_VERSION) throw newer(where, 4, `version ${version}`);
  const counter = (at: number): number => {
    const value = view.getUint32(at) * TWO_TO_32 + view.getUint32(at + 4);
    if (!Number.isSafeInteger(value)) throw damaged(where, at, 'has an invalid number');
    return value;
  };
  if (version === 0 || view.getUint16(6) !== length - SEGMENT_FIXED_BYTES - CHECKSUM_BYTES)
    throw damaged(where, 4, 'has an invalid header');
  if (counter(16) !== volume || counter(32) !== number)
    throw damaged(where, 16, `is segment ${counter(32)} of volume ${counter(16)}`);
  const boot = crc32(bytes.subarray(SEGMENT_FIXED_BYTES, length - CHECKSUM_BYTES));
  const tail: JournalTail = {
    segment: counter(40),
    length: counter(48),
    checksum: view.getUint32(12),
    boot: view.getUint32(56),
  };
  if (tail.length > 0 && tail.segment >= number) throw damaged(where, 40, `continues from segment ${tail.segment}`);
  return { length, checksum, boot, epoch: counter(24) as Epoch, predecessor: tail.length === 0 ? null : tail };
}

/** Returns the frame at offset `at`, if it is intact and belongs to this volume and segment number. */
function frameAt(bytes: Uint8Array, view: DataView, at: number, seed: number): Frame | null {
  if (at + FRAME_OVERHEAD_BYTES > bytes.byteLength || view.getUint32(at) !== FRAME_MAGIC) return null;
  const length = view.getUint32(at + 4);
  const end = at + length;
  if (length < FRAME_OVERHEAD_BYTES || end > bytes.byteLength) return null;
  const checksum = view.getUint32(end - CHECKSUM_BYTES);
  if (crc32(bytes.subarray(at, end - CHECKSUM_BYTES), seed) !== checksum) return null;
  const covers = (view.getUint8(at + 24) & FLAG_SYNC_MARKER) === 0 ? null : view.getUint32(at + 32);
  return { start: at, end, checksum, boot: view.getUint32(at + 20), covers, records: view.getUint32(at + 28) };
}

function belongs(view: DataView, frame: Frame, header: ParsedHeader): boolean {
  return view.getUint32(frame.start + 16) === header.checksum && frame.boot === header.boot;
}

/** Returns the error for a damaged segment. */
export function damaged(segment: { readonly number: number }, position: number, what: string): ArchipelagoError {
  return new ArchipelagoError('corrupt', `journal segment ${hex16(segment.number)} at byte ${position} ${what}`, {
    hint: 'restore the volume from a snapshot, or the segment from a copy',
  });
}

function newer(segment: { readonly number: number }, position: number, what: string): ArchipelagoError {
  return new ArchipelagoError(
    'unsupported-version',
    `journal segment ${hex16(segment.number)} at byte ${position} has ${what}; ` +
      `this program supports version ${JOURNAL_VERSION}`,
    { hint: 'update this node' },
  );
}
