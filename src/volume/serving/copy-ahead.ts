/**
 * Copies shared data into a block's own object ahead of a sequential writer, such as the log of a database. Its next
 * writes are then overwrites, which need no journal record: one round trip instead of two, and one sync (ADR 41).
 *
 * A copy changes no content, and no client waits for its result. It locks and records its range like a write. It is at
 * most as long as the stream so far, so a stream takes at most twice its size.
 */
import { AssertionFailure } from '../../base/index.ts';
import { extentsOf, type UnitRange } from '../../mapper/index.ts';
import type { VolumeIo } from '../device.ts';
import type { Block } from './block.ts';
import { copyBuffers, readComposed } from './composed-reads.ts';
import type { CopyingVolume } from './copy-on-write.ts';
import { GrowingObject } from './growing-object.ts';
import { writeSparse } from './own-object.ts';
import type { Responses } from './responses.ts';

/** Copying starts once this many writes have advanced a stream. */
const MIN_WRITES = 4;
const MAX_AHEAD_BYTES = 1 << 20;
/** For larger writes the copy would cost more than the records that it saves. A flush makes a record cost more. */
const MAX_WRITE_BYTES = 16 << 10;
const MAX_FLUSHED_WRITE_BYTES = 128 << 10;
/** The copies in flight of one volume. Further streams write without one meanwhile. */
const MAX_COPIES = 4;

/** The latest sequential writes to a block, which may have begun in the blocks before it. Offsets are the volume's. */
export interface WriteStream {
  start: number;
  end: number;
  writes: number;
  /** The volume's count of flushes at the last write; -1 before the first. */
  flushes: number;
  /** A copy has failed, as on a full store or with a missing source. The stream gets no other in this block. */
  hasFailed: boolean;
}

export interface StreamedVolume extends CopyingVolume {
  /** Returns true if a change of the block's objects that no client has requested may start now. */
  mayChangeNow(block: Block): boolean;
  endOfBlock(index: number): number;
  blockChanged(block: Block): void;
}

export class CopyAhead {
  private readonly volume: StreamedVolume;
  private readonly blocks: { get(index: number): Block | undefined };
  private readonly responses: Responses;
  private flushes = 0;
  private copies = 0;

  constructor(volume: StreamedVolume, blocks: CopyAhead['blocks'], responses: Responses) {
    this.volume = volume;
    this.blocks = blocks;
    this.responses = responses;
  }

  recordFlush(): void {
    this.flushes++;
  }

  /** Called for each write. Returns true if `advance` should follow its start. */
  recordWrite(block: Block, { offset, length, fua }: VolumeIo): boolean {
    // The copies complete a block before the stream leaves it, and the next block needs the stream's position.
    if (!block.isShared && !continues(block.stream, offset)) return false;
    const stream = this.streamOf(block, offset);
    const isFlushed = fua || stream.flushes !== this.flushes;
    stream.flushes = this.flushes;
    // A log rewrites its last page.
    if (offset + length <= stream.end) return false;
    stream.end = offset + length;
    stream.writes = length <= (isFlushed ? MAX_FLUSHED_WRITE_BYTES : MAX_WRITE_BYTES) ? stream.writes + 1 : 0;
    return stream.writes >= MIN_WRITES && !stream.hasFailed && block.isShared;
  }

  private streamOf(block: Block, offset: number): WriteStream {
    if (continues(block.stream, offset)) return block.stream!;
    const isAtStart = offset === block.index * this.volume.blockSizeBytes;
    const previous = isAtStart ? (this.blocks.get(block.index - 1)?.stream ?? null) : null;
    block.stream = continues(previous, offset)
      ? { ...previous!, hasFailed: false }
      : { start: offset, end: offset, writes: 0, flushes: -1, hasFailed: false };
    return block.stream;
  }

  /** Starts a copy if the stream has used up half of the last one. */
  advance(block: Block): void {
    const { volume } = this;
    const { stream } = block;
    // A client's write must have made a place for the own object, which may need a fold.
    if (stream === null || block.exclusive || (block.writable === null && block.growing === null)) return;
    if (this.copies === MAX_COPIES) return;
    const units = this.findUnits(block, stream);
    const { unitBytes } = volume.rules;
    if (units === null || block.conflicts(units.first * unitBytes, units.end * unitBytes, true)) return;
    if (volume.mayChangeNow(block)) void this.run(block, stream, units);
  }

  /** Returns the first run of shared units after the stream, unless it is still far. */
  private findUnits({ entry, index, writable }: Block, stream: WriteStream): UnitRange | null {
    const { rules, blockSizeBytes } = this.volume;
    const { granuleBytes } = rules;
    const toUnit = (offset: number) => (Math.ceil(offset / granuleBytes) * granuleBytes) / rules.unitBytes;
    const position = stream.end - index * blockSizeBytes;
    const aheadBytes = Math.min(stream.end - stream.start, MAX_AHEAD_BYTES);
    const limit = Math.min(position + aheadBytes, this.volume.endOfBlock(index));
    let first = toUnit(position);
    let end = first;
    for (const extent of extentsOf(entry, first, toUnit(limit))) {
      const isOwn = extent.source === 0 && writable !== null;
      if (isOwn && first === end) first = extent.end;
      else if (isOwn || !rules.mayCopyFrom(entry.sources[extent.source]!)) break;
      end = extent.end;
    }
    return first < end && first * rules.unitBytes <= position + aheadBytes / 2 ? { first, end } : null;
  }

  private async run(block: Block, stream: WriteStream, units: UnitRange): Promise<void> {
    const { volume, responses } = this;
    const { unitBytes } = volume.rules;
    const lock = { startBytes: units.first * unitBytes, endBytes: units.end * unitBytes, changes: true };
    block.begin(lock);
    responses.inFlight++;
    this.copies++;
    try {
      await this.copy(block, units);
    } catch (error) {
      if (error instanceof AssertionFailure) throw error;
      // The client's own writes get the error if it concerns them.
      stream.hasFailed = true;
      block.merge = null;
      if (volume.map.failed) responses.onFailed?.();
    }
    this.copies--;
    block.end(lock);
    volume.blockChanged(block);
    volume.runQueue(block);
    responses.ended();
  }

  private async copy(block: Block, units: UnitRange): Promise<void> {
    const { rules } = this.volume;
    const offset = units.first * rules.unitBytes;
    const bytes = copyBuffers.take(units.end * rules.unitBytes - offset);
    const growing = GrowingObject.acquire(this.volume, block);
    try {
      await readComposed(block, offset, bytes, rules.unitBytes);
      const { own } = await growing.open([]);
      await writeSparse(own, { offset, bytes }, rules.granuleBytes);
      await growing.record([units]);
    } finally {
      growing.release();
      copyBuffers.release(bytes);
    }
  }
}

function continues(stream: WriteStream | null, offset: number): boolean {
  return (
    stream !== null && offset <= stream.end && offset >= stream.end - MAX_FLUSHED_WRITE_BYTES && offset >= stream.start
  );
}
