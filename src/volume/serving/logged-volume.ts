/** The volume below a write log: the blocks of a served volume, as `VolumeBelow` requires them. */
import { ArchipelagoError } from '../../base/index.ts';
import type { ObjectRange } from '../../blocker/index.ts';
import { MISSING, type PagedTree } from '../../mapper/index.ts';
import { VolumeIo } from '../device.ts';
import type { Piece } from '../write-log/overlay.ts';
import { STREAM_BYTES } from '../write-log/policy.ts';
import type { VolumeBelow } from '../write-log/volume-below.ts';
import { notServedNow } from './allocation.ts';
import type { Block } from './block.ts';
import { BlockLock } from './block-lock.ts';
import type { CopyingVolume } from './copy-on-write.ts';
import type { Responses } from './responses.ts';
import { writeScattered } from './scattered-write.ts';

/** The part of the served volume that lies below its write log. */
export interface BlocksBelow extends CopyingVolume {
  readonly pages: PagedTree;
  blockOf(index: number): Block;
  blockChanged(block: Block): void;
  /** Starts an admitted I/O. A read may come from a prefetch. */
  passOn(io: VolumeIo): void;
  /** The same without read-ahead. */
  start(io: VolumeIo): void;
}

/** Executes a client's I/O without responding to it. */
class Execution extends VolumeIo {
  override readonly part = true;
  override spaceDeadlineMs = Number.NEGATIVE_INFINITY;
  readonly outcome = Promise.withResolvers<void>();
  private readonly client: VolumeIo;

  constructor(client: VolumeIo) {
    super();
    this.client = client;
    this.kind = client.kind;
    this.offset = client.offset;
    this.length = client.length;
    this.data = client.data;
    this.precedingBytes = client.precedingBytes;
  }

  override done(error: ArchipelagoError | null): void {
    if (error === null) this.outcome.resolve();
    else this.outcome.reject(error);
  }

  override isAbandoned(): boolean {
    return this.client.isAbandoned();
  }
}

export class LoggedVolume implements VolumeBelow {
  private readonly volume: BlocksBelow;
  private readonly responses: Responses;
  /** Set while no write-home may start. */
  private pause: PromiseWithResolvers<void> | null = null;

  constructor(volume: BlocksBelow, responses: Responses) {
    this.volume = volume;
    this.responses = responses;
  }

  get changesInFlight(): number {
    return this.responses.changesInFlight;
  }

  /** Only the first write of a stream needs a record for an empty block, unless the log keeps the block empty. */
  changesEntry({ offset, length, precedingBytes }: VolumeIo): boolean {
    const { blockSizeBytes, rules } = this.volume;
    const block = this.blockAt(offset);
    if (block === null) return false;
    if (block.object === null) return precedingBytes < STREAM_BYTES;
    const start = offset % blockSizeBytes;
    return !block.owns(start, Math.min(length, blockSizeBytes - start), rules.unitBytes);
  }

  isDamaged({ offset, length }: VolumeIo): boolean {
    const size = this.volume.blockSizeBytes;
    for (let at = offset - (offset % size); at < offset + length; at += size) {
      const block = this.blockAt(at);
      if (block === null) return true;
      for (const source of block.sources) if (block.damage.has(source)) return true;
    }
    return false;
  }

  /** Returns null while the block's entry is unknown. */
  private blockAt(offset: number): Block | null {
    const { volume } = this;
    const index = Math.floor(offset / volume.blockSizeBytes);
    return volume.pages.generationOf(index) === MISSING ? null : volume.blockOf(index);
  }

  passOn(io: VolumeIo): void {
    this.volume.passOn(io);
  }

  execute(io: VolumeIo): Promise<void> {
    const execution = new Execution(io);
    this.volume.start(execution);
    return execution.outcome.promise;
  }

  respond(io: VolumeIo, error: ArchipelagoError | null): void {
    this.responses.finish(io, this.responses.excusesDiscard(io, error) ? null : error);
  }

  /** Holds back the write-homes that have not started. */
  pauseHomes(): void {
    this.pause ??= Promise.withResolvers();
  }

  resumeHomes(): void {
    this.pause?.resolve();
    this.pause = null;
  }

  /** It needs no lease: it changes no content, and a successor fences it like any write in flight. */
  async writeHome(index: number, pieces: readonly Piece[], evenWhenFull: boolean): Promise<void> {
    const { responses } = this;
    const { map, blockSizeBytes } = this.volume;
    while (this.pause !== null) await this.pause.promise;
    if (responses.revoked) throw notServedNow();
    const ranges = pieces.map(({ offset, data }) => ({ offset: offset - index * blockSizeBytes, bytes: data }));
    const write = () => this.writeLocked(index, ranges, evenWhenFull);
    responses.inFlight++;
    try {
      await (evenWhenFull && map.store.forceChanges ? map.store.forceChanges(index, write) : write());
    } finally {
      if (map.failed) responses.onFailed?.();
      responses.ended();
    }
  }

  private async writeLocked(index: number, ranges: readonly ObjectRange[], evenWhenFull: boolean): Promise<void> {
    const { volume } = this;
    const lock = new BlockLock(index, volume.blockSizeBytes);
    volume.start(lock);
    const block = await lock.outcome.promise;
    try {
      await writeScattered(volume, block, ranges, evenWhenFull);
    } catch (error) {
      throw block.describe(ArchipelagoError.from(error, `block ${index}`));
    } finally {
      block.exclusive = false;
      volume.blockChanged(block);
      volume.runQueue(block);
    }
  }
}
