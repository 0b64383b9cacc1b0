/**
 * Replays a journal: determines which changes are valid and where the journal ends.
 *
 * - Segments are followed backwards from the last one with a valid header. Each records its predecessor and the
 *   predecessor's valid length.
 * - The tail of the last segment may be torn, so bytes that do not parse there are discarded. They are damage instead
 *   (the error `corrupt`) if later bytes prove that they were once intact: a sync marker that covers them or, under the
 *   current boot, any valid frame. Under the current boot, an invalid last frame of full length is damage too. If the
 *   store's appends are atomic, nothing is ever torn. A sync marker proves nothing about zeros in its own sector.
 * - A predecessor that lacks the bytes that its successor records is damage too, unless the power failed before either
 *   was durable. In that case both were written under the same boot, not the current one, and no sync marker follows.
 *   Replay ends there.
 * - Frames from an earlier boot are valid as far as a sync marker covers them. In a self-contained log, whose records
 *   refer to nothing that can be lost with them, all intact frames are valid. Frames that a segment of another boot
 *   adopted as its predecessor count as covered: they were read after a power failure, so they were durable.
 */
import { assert, type Epoch, hex16, type VolumeId } from '../../base/index.ts';
import { bootChecksum, type JournalTail } from './journal.ts';
import {
  damaged,
  decodeRecords,
  endsInTornFrame,
  type Frame,
  followsDroppedFrames,
  type ParsedSegment,
  parseSegment,
} from './segment.ts';
import type { LoggedChange } from './types.ts';

export interface ReplayOptions {
  readonly volume: VolumeId;
  /** The current boot id; see `SegmentIdentity.bootId`. */
  readonly bootId: string;
  /** The segment that the header points to. Lower segments are obsolete. */
  readonly fromSegment: number;
  /** The reader's epoch, which no segment may exceed. */
  readonly epoch?: Epoch;
  /** The data that a record refers to was durable before the record was written. */
  readonly isSelfContained?: boolean;
  /** The store appends each frame atomically. */
  readonly isExact?: boolean;
}

export interface Replay {
  readonly changes: LoggedChange[];
  /** The end of the journal, which is the predecessor of the next segment. Null if nothing is valid. */
  readonly tail: JournalTail | null;
  /** The valid length of each segment, in bytes. */
  readonly lengths: ReadonlyMap<number, number>;
  /** The epoch of the owner that wrote the last valid frame; null if there is none. */
  readonly epoch: Epoch | null;
  /** The number of the next segment, above all that were found. Never append to a segment that was found. */
  readonly nextSegment: number;
  /** Some bytes at the end did not parse, or a segment at the end has no valid header. */
  readonly torn: boolean;
  /** The position of the first such bytes; null if nothing was torn. */
  readonly tornAt: { readonly segment: number; readonly position: number } | null;
  /** Records that parsed but were discarded, because a power failure may have lost the data that they refer to. */
  readonly droppedRecords: number;
}

/** A segment and those of its frames that belong to the journal. */
interface Link {
  readonly segment: ParsedSegment;
  readonly frames: readonly Frame[];
}

/** The segments that make up the journal, in order. */
interface Chain {
  readonly links: readonly Link[];
  /** The position at which a power failure broke the chain. */
  readonly brokenAt: Replay['tornAt'];
  /** Number of records after that position. */
  readonly lostRecords: number;
}

/** `segments` are as the store returned them, in any order. Throws `corrupt` or `unsupported-version`. */
export function decodeSegments(
  segments: readonly { readonly number: number; readonly bytes: Uint8Array }[],
  options: ReplayOptions,
): Replay {
  const parsed = segments
    .filter((segment) => segment.number >= options.fromSegment)
    .sort((a, b) => a.number - b.number)
    .map((segment) => parseSegment(segment.bytes, options.volume, segment.number));
  for (let i = 1; i < parsed.length; i++)
    assert((parsed[i] as ParsedSegment).number > (parsed[i - 1] as ParsedSegment).number, 'a segment is given once');
  const boot = bootChecksum(options.bootId);
  const highest = parsed.at(-1)?.number;
  const nextSegment = highest === undefined ? options.fromSegment : highest + 1;
  let last = parsed.length - 1;
  let tornAt: Replay['tornAt'] = null;
  // Skip trailing segments without a header: the process or host died while the header was being written.
  for (; last >= 0 && (parsed[last] as ParsedSegment).header === null; last--) {
    const segment = parsed[last] as ParsedSegment;
    rejectSurvivors(segment, boot);
    rejectDamagedEnd(segment, boot, options);
    tornAt = { segment: segment.number, position: 0 };
  }
  if (last < 0)
    return {
      changes: [],
      tail: null,
      lengths: new Map(),
      epoch: null,
      nextSegment,
      torn: tornAt !== null,
      tornAt,
      droppedRecords: 0,
    };
  const end = parsed[last] as ParsedSegment;
  rejectSurvivors(end, boot);
  rejectDamagedEnd(end, boot, options);
  if (end.validEnd < end.length) tornAt = { segment: end.number, position: end.validEnd };
  const chain = followBack(parsed, end, boot, options);
  const validFrames = options.isSelfContained ? Number.POSITIVE_INFINITY : countValidFrames(chain.links, boot);
  return collect(chain, validFrames, nextSegment, chain.brokenAt ?? tornAt);
}

/** Throws if a frame after the first unparsable byte of a segment proves that the bytes before it were once intact. */
function rejectSurvivors(segment: ParsedSegment, boot: number): void {
  for (const frame of segment.survivors) {
    const covered = frame.covers !== null && frame.covers > segment.frames.length;
    if (covered && !followsDroppedFrames(segment, frame))
      throw damaged(segment, segment.validEnd, 'does not parse, but a later sync marker shows that it was durable');
    if (frame.boot === boot) throw damaged(segment, segment.validEnd, 'does not parse, but a later frame does');
  }
}

/** Throws if the unparsable bytes at the end of a segment cannot be a torn append. */
function rejectDamagedEnd(segment: ParsedSegment, boot: number, { isExact, volume }: ReplayOptions): void {
  if (segment.validEnd === segment.length) return;
  if (isExact) throw damaged(segment, segment.validEnd, 'does not parse, and this store never tears an append');
  if (segment.header?.boot !== boot || endsInTornFrame(segment, volume)) return;
  throw damaged(segment, segment.validEnd, 'has a damaged last frame');
}

/** Follows the chain of predecessors back from the last segment. */
function followBack(parsed: readonly ParsedSegment[], end: ParsedSegment, boot: number, options: ReplayOptions): Chain {
  let brokenAt: Replay['tornAt'] = null;
  let lostRecords = 0;
  let links: Link[] = [];
  let current = end;
  let frames = end.frames;
  checkEpoch(end, options.epoch);
  for (;;) {
    links.unshift({ segment: current, frames });
    const tail = current.header?.predecessor ?? null;
    if (tail === null || tail.segment < options.fromSegment) return { links, brokenAt, lostRecords };
    let before = parsed.find((segment) => segment.number === tail.segment);
    const within = before === undefined ? null : framesUpTo(before, tail);
    if (within === null) {
      rejectBreak(before, current, links, boot, tail);
      // The frames after the break were not durable either, so the journal ends with the part before it.
      brokenAt = { segment: tail.segment, position: before?.validEnd ?? 0 };
      for (const link of links) for (const frame of link.frames) lostRecords += frame.records;
      links = [];
      // If the predecessor's header is lost too, only the numbers identify the segment before it. That segment is as
      // the writer of the lost one found it.
      if (!before?.header)
        before = parsed.filter((segment) => segment.number < tail.segment && segment.header !== null).at(-1);
      if (before === undefined) return { links, brokenAt, lostRecords };
      rejectSurvivors(before, boot);
    }
    assert(before !== undefined, 'a link has a segment');
    checkEpoch(before, current.header?.epoch);
    current = before;
    frames = within ?? before.frames;
  }
}

/** Returns the frames within `tail`, or null if no frame ends there or its checksum differs. */
function framesUpTo(segment: ParsedSegment, tail: JournalTail): readonly Frame[] | null {
  const { header } = segment;
  if (header === null) return null;
  if (tail.length === header.length) return tail.checksum === header.checksum ? [] : null;
  const place = segment.frames.findIndex((frame) => frame.end === tail.length);
  if (place < 0 || segment.frames[place]?.checksum !== tail.checksum) return null;
  return segment.frames.slice(0, place + 1);
}

/**
 * Throws unless a power failure explains why `before` lacks the bytes that `after` records. `links` holds `after` and
 * its successors.
 */
function rejectBreak(
  before: ParsedSegment | undefined,
  after: ParsedSegment,
  links: readonly Link[],
  boot: number,
  tail: JournalTail,
): void {
  const where = before ?? { number: tail.segment };
  const position = before?.validEnd ?? 0;
  const what = `lacks the ${tail.length} bytes that segment ${hex16(after.number)} continues from`;
  if (before !== undefined) rejectSurvivors(before, boot);
  if (position >= tail.length)
    throw damaged(where, tail.length, `contradicts segment ${hex16(after.number)}, which continues from there`);
  const hasSyncMarker = ({ segment, frames }: Link): boolean =>
    [...frames, ...segment.survivors].some((frame) => frame.covers !== null);
  if (links.some(hasSyncMarker))
    throw damaged(where, position, `${what}, but a sync marker shows that they were durable`);
  if (tail.boot === boot) throw damaged(where, position, `${what}, although the host has not rebooted since`);
  if (tail.boot !== after.header?.boot)
    throw damaged(where, position, `${what}, which were durable when that segment was started`);
}

/** Builds the result from the first `validFrames` frames. */
function collect(chain: Chain, validFrames: number, nextSegment: number, tornAt: Replay['tornAt']): Replay {
  const changes: LoggedChange[] = [];
  const lengths = new Map<number, number>();
  let tail: JournalTail | null = null;
  let epoch: Epoch | null = null;
  let seen = 0;
  let droppedRecords = chain.lostRecords;
  for (const { segment, frames } of chain.links) {
    const { header } = segment;
    assert(header !== null, 'a segment of the chain has a header');
    if (seen < validFrames || (seen === validFrames && tail === null))
      tail = { segment: segment.number, length: header.length, checksum: header.checksum, boot: header.boot };
    for (const frame of frames) {
      if (seen < validFrames) {
        decodeRecords(segment, frame, changes);
        epoch = header.epoch;
        lengths.set(segment.number, frame.end);
        tail = { segment: segment.number, length: frame.end, checksum: frame.checksum, boot: header.boot };
      } else droppedRecords += frame.records;
      seen++;
    }
  }
  return { changes, tail, lengths, epoch, nextSegment, torn: tornAt !== null, tornAt, droppedRecords };
}

/** Returns the number of valid frames in the chain. */
function countValidFrames(chain: readonly Link[], boot: number): number {
  let seen = 0;
  let durable = 0;
  let lastBoot: number | undefined;
  for (const { segment, frames } of chain) {
    const own = segment.header?.boot;
    if (lastBoot !== undefined && own !== lastBoot) durable = seen;
    lastBoot = own;
    const segmentStart = seen;
    for (const frame of frames) {
      if (frame.covers !== null) durable = Math.max(durable, segmentStart + frame.covers);
      seen++;
    }
    // A sync marker counts even after a gap in frames that it does not cover, because it was written after the sync.
    for (const { covers } of segment.survivors)
      if (covers !== null) durable = Math.max(durable, segmentStart + Math.min(covers, frames.length));
  }
  return lastBoot === boot ? seen : durable;
}

function checkEpoch(segment: ParsedSegment, limit: Epoch | undefined): void {
  const epoch = segment.header?.epoch;
  if (epoch === undefined || limit === undefined || epoch <= limit) return;
  throw damaged(segment, 0, `was started under epoch ${epoch}, after epoch ${limit}`);
}
