/**
 * The layout and the writer of journal segments. `replay.ts` reads them.
 *
 * One process writes a segment, during one boot of its host: a segment header, then one frame for each append. Version
 * 1, all integers big-endian. The header:
 *
 *      0  4  magic 'ArJs'
 *      4  2  version
 *      6  2  length of the boot id
 *      8  4  length of the header, including the checksum
 *     12  4  checksum of the predecessor's last valid frame (of its header, if it has no valid frame)
 *     16  8  volume id
 *     24  8  epoch under which the segment was started
 *     32  8  number of this segment
 *     40  8  number of the predecessor
 *     48  8  valid length of the predecessor, in bytes; zero if there is no predecessor
 *     56  4  CRC-32 of the predecessor's boot id
 *     60  4  zero
 *     64     boot id, UTF-8
 *    end  4  CRC-32 of all preceding bytes
 *
 * The predecessor fields state exactly where the journal continues from. Bytes beyond the predecessor's valid length,
 * and whole segments in between, were void when this segment was started (a torn tail, or records whose data a power
 * failure had lost). They stay void, whatever is written later.
 *
 * A frame:
 *
 *      0  4  magic 'ArJf'
 *      4  4  length of the frame, including the checksum
 *      8  4  position in the segment, counting frames from 1
 *     12  4  checksum of the previous frame, or of the segment header
 *     16  4  checksum of the segment header
 *     20  4  CRC-32 of the boot id
 *     24  1  flags: bit 0 sync marker
 *     25  3  zero
 *     28  4  number of records
 *     32  4  for a sync marker: the number of frames of this segment that it covers
 *     36     records
 *    end  4  CRC-32 of all preceding bytes, seeded with the volume id and the segment number
 *
 * A sync marker guarantees that, when its frame was appended, all earlier segments and the covered frames at the start
 * of this one were durable, together with the data and directories that their records refer to. It guarantees nothing
 * for the frames in between, which may have been appended while the sync was in flight. The marker itself is certain to
 * survive a power failure only once it is synced too.
 *
 * The checksums at offsets 12 and 16 tie a frame to its position: a frame from another epoch, or one left over from a
 * truncation, breaks the chain. A frame can still be recognized on its own, which distinguishes damage before it from a
 * torn tail.
 *
 * A record starts with its kind (1 byte). Field sizes are in bytes:
 *
 *      1  absent: index (8)
 *      2  plain: index (8), generation (8)
 *      3  partial: index (8), the entry in the bitmap form of `entry-codec.ts` (24)
 *      4  truncate: index (8)
 *      5  naming: generation (8), 1 if the other generations are closed (1)
 *      6  partial whose base has another index: like 3, then the index of the base (8)
 *      7  takeover, after which the earlier generations are unclean: generation (8)
 *      8  fenced: no generation is unclean any more
 *     10  keys, in a table: length (4), then that many bytes, which are sealed in an encrypted store
 *     11  hot: first index (8), index after the last (8)
 *     12  cold: like 11
 *     13  fenced below: index (8)
 *     14  partial: index (8), the entry in extent form
 *     15  writer: the record of `writer.ts`
 *     16  content root: the root of `content-roots.ts`
 *     17  content changed: no content root remains
 *
 * In every version, the magic, the version and the length of the segment header are at these offsets, and its checksum
 * is last.
 */
import {
  assert,
  broken,
  crc32,
  type Epoch,
  unreachable,
  type VolumeId,
  viewOf,
  writeCounter,
} from '../../base/index.ts';
import { CONTENT_ROOT_BYTES, writeContentRoot } from './content-roots.ts';
import { type BlockEntry, hasBitmapForm } from './entry.ts';
import { BITMAP_FORM_BYTES, baseIndexOf, extentFormBytes, writeBitmapForm, writeExtentForm } from './entry-codec.ts';
import { INDEX_LIMIT } from './page.ts';
import type { LoggedChange } from './types.ts';
import { WRITER_FIXED_BYTES, writerBytes, writeWriter } from './writer.ts';

export const JOURNAL_VERSION = 1;
export const SEGMENT_MAGIC = 0x41724a73;
export const FRAME_MAGIC = 0x41724a66;
export const SEGMENT_FIXED_BYTES = 64;
export const FRAME_HEADER_BYTES = 36;
export const CHECKSUM_BYTES = 4;
export const FRAME_OVERHEAD_BYTES = FRAME_HEADER_BYTES + CHECKSUM_BYTES;
export const FLAG_SYNC_MARKER = 1;

export const RECORD_ABSENT = 1;
export const RECORD_PLAIN = 2;
export const RECORD_PARTIAL = 3;
export const RECORD_TRUNCATE = 4;
export const RECORD_NAMING = 5;
export const RECORD_PLACED_PARTIAL = 6;
export const RECORD_TAKEOVER = 7;
export const RECORD_FENCED = 8;
export const RECORD_KEYS = 10;
export const RECORD_HOT = 11;
export const RECORD_COLD = 12;
export const RECORD_FENCED_BELOW = 13;
export const RECORD_EXTENTS = 14;
export const RECORD_WRITER = 15;
export const RECORD_CONTENT_ROOT = 16;
export const RECORD_CONTENT_CHANGED = 17;
/** Size of a record by kind, excluding its variable-length part. A kind without an entry belongs to a newer version. */
export const RECORD_BYTES: readonly (number | undefined)[] = [
  undefined,
  9,
  17,
  33,
  9,
  10,
  41,
  9,
  1,
  undefined,
  5,
  17,
  17,
  9,
  9,
  1 + WRITER_FIXED_BYTES,
  1 + CONTENT_ROOT_BYTES,
  1,
];
const RECORD_BYTES_MAX = 41;

const FIRST_BUFFER_BYTES = 4096;

/** The end of the journal, from which the next segment continues. */
export interface JournalTail {
  readonly segment: number;
  /** Valid length of the segment, in bytes. */
  readonly length: number;
  /** Checksum of the last frame within that length, or of the segment header. */
  readonly checksum: number;
  /** CRC-32 of the boot id under which the segment was written. */
  readonly boot: number;
}

export interface SegmentIdentity {
  readonly volume: VolumeId;
  readonly epoch: Epoch;
  readonly segment: number;
  /**
   * Identifies the period during which unsynced appends cannot be lost: the host's boot id. Any constant will do if the
   * store makes each append durable before it acknowledges it.
   */
  readonly bootId: string;
  /** The end of the journal before this segment; null if the volume header covers all earlier changes. */
  readonly predecessor: JournalTail | null;
}

function encodeSegmentHeader(identity: SegmentIdentity): Uint8Array {
  const { predecessor, segment } = identity;
  assert(
    predecessor === null || (predecessor.segment < segment && predecessor.length > 0),
    'a predecessor is an earlier, non-empty segment',
  );
  const bootId = new TextEncoder().encode(identity.bootId);
  assert(bootId.byteLength < 0x1_0000, 'a boot id is short');
  const length = SEGMENT_FIXED_BYTES + bootId.byteLength + CHECKSUM_BYTES;
  const bytes = new Uint8Array(length);
  const view = viewOf(bytes);
  view.setUint32(0, SEGMENT_MAGIC);
  view.setUint16(4, JOURNAL_VERSION);
  view.setUint16(6, bootId.byteLength);
  view.setUint32(8, length);
  view.setUint32(12, predecessor?.checksum ?? 0);
  writeCounter(view, 16, identity.volume);
  writeCounter(view, 24, identity.epoch);
  writeCounter(view, 32, segment);
  writeCounter(view, 40, predecessor?.segment ?? 0);
  writeCounter(view, 48, predecessor?.length ?? 0);
  view.setUint32(56, predecessor?.boot ?? 0);
  bytes.set(bootId, SEGMENT_FIXED_BYTES);
  view.setUint32(length - CHECKSUM_BYTES, crc32(bytes.subarray(0, length - CHECKSUM_BYTES)));
  return bytes;
}

/** Returns the seed of a frame's checksum. */
export function frameSeed(volume: VolumeId, segment: number): number {
  const bytes = new Uint8Array(16);
  const view = viewOf(bytes);
  writeCounter(view, 0, volume);
  writeCounter(view, 8, segment);
  return crc32(bytes);
}

export function bootChecksum(bootId: string): number {
  return crc32(new TextEncoder().encode(bootId));
}

/**
 * Builds the frames of one segment. Call `begin`, `add` for each record, and `finish`, then append the result at
 * `start`. If the append fails, append the same bytes at the same offset again. Two buffers alternate, so that one
 * frame can be built while the previous one is in flight: the bytes that `finish` returns stay valid until the second
 * `begin` after it.
 *
 * The first append includes the segment header, so a segment exists from its first frame on.
 */
export class FrameWriter {
  readonly identity: SegmentIdentity;
  private readonly header: Uint8Array;
  private readonly headerChecksum: number;
  private readonly bootChecksum: number;
  private readonly seed: number;
  /** The buffer being filled, and the buffer whose append may be in flight. */
  private bytes = new Uint8Array(FIRST_BUFFER_BYTES);
  private view = viewOf(this.bytes);
  private otherBytes = new Uint8Array(FIRST_BUFFER_BYTES);
  private otherView = viewOf(this.otherBytes);
  /** Offset of the frame in the buffer. In the first append, the frame follows the segment header. */
  private frameAt = 0;
  private at = 0;
  private records = 0;
  private open = false;
  private sequence = 0;
  private checksum: number;
  /** The value of `checksum` before the last finished frame. */
  private checksumBefore: number;
  private startPosition = 0;
  private endPosition = 0;

  constructor(identity: SegmentIdentity) {
    this.identity = identity;
    this.header = encodeSegmentHeader(identity);
    this.headerChecksum = viewOf(this.header).getUint32(this.header.byteLength - CHECKSUM_BYTES);
    this.checksum = this.headerChecksum;
    this.checksumBefore = this.checksum;
    this.bootChecksum = bootChecksum(identity.bootId);
    this.seed = frameSeed(identity.volume, identity.segment);
  }

  /** The segment offset at which the result of the last `finish` must be appended. */
  get start(): number {
    return this.startPosition;
  }

  /** Length of the segment, including the last finished frame. */
  get length(): number {
    return this.endPosition;
  }

  /** Frames finished so far. */
  get frames(): number {
    return this.sequence;
  }

  /** Number of records in the open frame. */
  get pending(): number {
    return this.open ? this.records : 0;
  }

  /**
   * The end of the journal including the last finished frame, which is the predecessor of the next segment. That frame
   * must be appended before this value is used. Null if there is no journal.
   */
  get tail(): JournalTail | null {
    if (this.sequence === 0) return this.identity.predecessor;
    return {
      segment: this.identity.segment,
      length: this.endPosition,
      checksum: this.checksum,
      boot: this.bootChecksum,
    };
  }

  begin(): void {
    assert(!this.open, 'one frame is open at a time');
    const { bytes, view } = this;
    this.bytes = this.otherBytes;
    this.view = this.otherView;
    this.otherBytes = bytes;
    this.otherView = view;
    this.open = true;
    this.records = 0;
    this.frameAt = this.sequence === 0 ? this.header.byteLength : 0;
    this.at = this.frameAt + FRAME_HEADER_BYTES;
    this.reserve(RECORD_BYTES_MAX);
  }

  add(change: LoggedChange): void {
    assert(this.open, 'records are added to an open frame');
    // Never write a record that the reader would reject.
    if ('index' in change) {
      const last = change.kind === 'truncate' || change.kind === 'fencedBelow' ? INDEX_LIMIT : INDEX_LIMIT - 1;
      if (!(change.index >= 0 && change.index <= last)) broken(`block index out of range: ${change.index}`);
    }
    if ('generation' in change) assert(change.generation > 0, 'generation zero is never allocated');
    this.reserve(RECORD_BYTES_MAX);
    const view = this.view;
    const at = this.at;
    switch (change.kind) {
      case 'absent':
        this.addNumbers(RECORD_ABSENT, change.index, -1);
        break;
      case 'plain':
        this.addNumbers(RECORD_PLAIN, change.index, change.generation);
        break;
      case 'partial':
        this.addPartial(change.index, change.entry);
        break;
      case 'truncate':
        this.addNumbers(RECORD_TRUNCATE, change.index, -1);
        break;
      case 'naming':
        this.addNumbers(RECORD_NAMING, change.generation, -1);
        view.setUint8(at + 9, change.closeOthers ? 1 : 0);
        this.at = at + 10;
        break;
      case 'takeover':
        this.addNumbers(RECORD_TAKEOVER, change.generation, -1);
        break;
      case 'contentRoot':
        view.setUint8(at, RECORD_CONTENT_ROOT);
        this.at = writeContentRoot(view, at + 1, change.root);
        break;
      case 'fenced':
      case 'contentChanged':
        view.setUint8(at, change.kind === 'fenced' ? RECORD_FENCED : RECORD_CONTENT_CHANGED);
        this.at = at + 1;
        break;
      case 'hot':
      case 'cold':
        assert(change.first >= 0 && change.first < change.end && change.end <= INDEX_LIMIT, 'a range has valid blocks');
        this.addNumbers(change.kind === 'hot' ? RECORD_HOT : RECORD_COLD, change.first, change.end);
        break;
      case 'fencedBelow':
        this.addNumbers(RECORD_FENCED_BELOW, change.index, -1);
        break;
      case 'writer':
        this.reserve(1 + writerBytes(change.writer));
        this.view.setUint8(at, RECORD_WRITER);
        this.at = writeWriter(this.view, at + 1, change.writer);
        break;
      case 'keys':
        this.addBytes(change.bytes);
        break;
      default:
        unreachable(change, 'logged change');
    }
    this.records++;
  }

  /**
   * Closes the frame and returns the bytes to append at `start`. For a sync marker, `covered` is the number of frames
   * of this segment that it covers; otherwise it is null.
   */
  finish(covered: number | null): Uint8Array {
    assert(this.open, 'only an open frame is finished');
    assert(covered === null || covered <= this.sequence, 'a sync marker covers only earlier frames');
    this.open = false;
    const { view, frameAt } = this;
    const end = this.at + CHECKSUM_BYTES;
    this.sequence++;
    view.setUint32(frameAt, FRAME_MAGIC);
    view.setUint32(frameAt + 4, end - frameAt);
    view.setUint32(frameAt + 8, this.sequence);
    view.setUint32(frameAt + 12, this.checksum);
    view.setUint32(frameAt + 16, this.headerChecksum);
    view.setUint32(frameAt + 20, this.bootChecksum);
    view.setUint32(frameAt + 24, covered === null ? 0 : FLAG_SYNC_MARKER << 24);
    view.setUint32(frameAt + 28, this.records);
    view.setUint32(frameAt + 32, covered ?? 0);
    this.checksumBefore = this.checksum;
    this.checksum = crc32(this.bytes.subarray(frameAt, this.at), this.seed);
    view.setUint32(this.at, this.checksum);
    if (frameAt > 0) this.bytes.set(this.header);
    this.startPosition = this.endPosition;
    this.endPosition += end;
    return this.bytes.subarray(0, end);
  }

  /**
   * Discards the last finished frame, of which no byte may have been appended; the next frame replaces it. Call at most
   * once per frame.
   */
  takeBack(): void {
    assert(!this.open && this.endPosition > this.startPosition, 'only a finished frame is discarded');
    this.sequence--;
    this.checksum = this.checksumBefore;
    this.endPosition = this.startPosition;
  }

  private addNumbers(kind: number, first: number, second: number): void {
    this.view.setUint8(this.at, kind);
    writeCounter(this.view, this.at + 1, first);
    this.at += 9;
    if (second < 0) return;
    writeCounter(this.view, this.at, second);
    this.at += 8;
  }

  private addPartial(index: number, entry: BlockEntry): void {
    const [own] = entry.sources;
    assert(own.generation > 0 && own.index === index, 'a partial entry has an own object');
    if (!hasBitmapForm(entry)) {
      this.addNumbers(RECORD_EXTENTS, index, -1);
      this.reserve(extentFormBytes(entry));
      this.at = writeExtentForm(this.view, this.at, entry);
      return;
    }
    const baseIndex = baseIndexOf(entry);
    this.addNumbers(baseIndex === index ? RECORD_PARTIAL : RECORD_PLACED_PARTIAL, index, -1);
    writeBitmapForm(this.view, this.at, entry);
    this.at += BITMAP_FORM_BYTES;
    if (baseIndex === index) return;
    writeCounter(this.view, this.at, baseIndex);
    this.at += 8;
  }

  private addBytes(bytes: Uint8Array): void {
    this.reserve(RECORD_BYTES_MAX + bytes.byteLength);
    this.view.setUint8(this.at, RECORD_KEYS);
    this.view.setUint32(this.at + 1, bytes.byteLength);
    this.bytes.set(bytes, this.at + 5);
    this.at += 5 + bytes.byteLength;
  }

  /** Grows the buffer to hold `bytes` more, plus the checksum. */
  private reserve(bytes: number): void {
    const needed = this.at + bytes + CHECKSUM_BYTES;
    if (needed <= this.bytes.byteLength) return;
    let size = this.bytes.byteLength;
    while (size < needed) size *= 2;
    const grown = new Uint8Array(size);
    grown.set(this.bytes.subarray(0, this.at));
    this.bytes = grown;
    this.view = viewOf(grown);
  }
}
