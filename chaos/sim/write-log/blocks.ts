/**
 * The volume below the log, with only the guarantees of `VolumeBelow`. Each block of an I/O is a request of its own,
 * which waits for the owner's earlier requests that conflict with it. An owner fences a block with its first access, so
 * a stale owner can still change the others.
 */
import type { ArchipelagoError } from '../../../src/base/index.ts';
import { IO_READ, IO_WRITE, type VolumeIo } from '../../../src/volume/index.ts';
import type { Piece } from '../../../src/volume/write-log/overlay.ts';
import type { VolumeBelow } from '../../../src/volume/write-log/volume-below.ts';
import { Violation } from '../../checkers/checker.ts';
import { BLOCK_BYTES, BLOCK_CELLS, CELL_BYTES, fillCells, valuesOf } from './cells.ts';
import { injected, type Process, type World } from './world.ts';

/** The stored state, which all owners share. */
export class Blocks {
  readonly values: Int32Array;
  /** 1 for each cell that was written since the last snapshot. Any other needs space and a map record. */
  readonly owned: Uint8Array;
  readonly epochs: number[];
  /** The blocks whose object is missing. Only a change of the whole block succeeds. */
  readonly broken = new Set<number>();
  isFull = false;

  constructor(count: number) {
    this.values = new Int32Array(count * BLOCK_CELLS);
    this.owned = new Uint8Array(count * BLOCK_CELLS);
    this.epochs = new Array(count).fill(0);
  }

  fenceAll(epoch: number): void {
    this.epochs.fill(epoch);
  }
}

interface Request {
  readonly first: number;
  readonly end: number;
  readonly isChange: boolean;
  readonly ended: Promise<unknown>;
}

export class Below implements VolumeBelow {
  changesInFlight = 0;
  /** The I/O that has reached the volume below, and so was not logged. */
  readonly inPlace = new WeakSet<VolumeIo>();
  /** Set while the log starts the write-home of a sector that a change splits. That belongs to the change. */
  isSplitting = false;
  private readonly world: World;
  private readonly blocks: Blocks;
  private readonly process: Process;
  private readonly requests = new Set<Request>();
  private readonly homing = new Set<number>();

  constructor(world: World, blocks: Blocks, process: Process) {
    this.world = world;
    this.blocks = blocks;
    this.process = process;
  }

  changesEntry({ offset, length }: VolumeIo): boolean {
    return this.blocks.owned.subarray(offset / CELL_BYTES, (offset + length) / CELL_BYTES).includes(0);
  }

  /** Half of the missing objects are not on the damage record. */
  isDamaged({ offset }: VolumeIo): boolean {
    const block = Math.floor(offset / BLOCK_BYTES);
    return block % 2 === 1 && this.blocks.broken.has(block);
  }

  passOn(io: VolumeIo): void {
    this.run(io).then(
      () => this.respond(io, null),
      (error: ArchipelagoError) => this.respond(io, error),
    );
  }

  execute(io: VolumeIo): Promise<void> {
    this.world.count(io.kind === IO_READ ? 'patchedReads' : 'cancels');
    return this.run(io);
  }

  respond(io: VolumeIo, error: ArchipelagoError | null): void {
    if (io.kind !== IO_READ) this.changesInFlight--;
    io.done(error);
  }

  async writeHome(block: number, pieces: readonly Piece[], evenWhenFull: boolean): Promise<void> {
    const { world, isSplitting } = this;
    if (!isSplitting && this.homing.has(block))
      world.fail(new Violation('one-map-record', `block ${block} has two write-homes in flight`));
    world.count(isSplitting ? 'splitSectors' : evenWhenFull ? 'forcedHomes' : 'homes');
    const cellsOf = () => {
      const cells = new Map<number, number>();
      for (const { offset, data } of pieces) {
        const first = offset / CELL_BYTES;
        for (const [position, value] of valuesOf(data, first).entries()) cells.set(first + position, value);
      }
      return cells;
    };
    const last = pieces.at(-1) as Piece;
    const [from, to] = [(pieces[0] as Piece).offset, last.offset + last.data.byteLength];
    if (!isSplitting) this.homing.add(block);
    const error = await this.request(from / CELL_BYTES, to / CELL_BYTES, cellsOf, evenWhenFull);
    if (!isSplitting) this.homing.delete(block);
    if (error === null) return;
    if (error.code !== 'no-space') world.count('failedHomes');
    else if (!isSplitting) this.process.hasSeenFull = true;
    throw error;
  }

  private async run(io: VolumeIo): Promise<void> {
    this.inPlace.add(io);
    const start = io.offset / CELL_BYTES;
    const end = start + io.length / CELL_BYTES;
    const parts: Promise<ArchipelagoError | null>[] = [];
    for (let first = start; first < end; first = (Math.floor(first / BLOCK_CELLS) + 1) * BLOCK_CELLS)
      parts.push(this.runPart(io, first, Math.min(end, (Math.floor(first / BLOCK_CELLS) + 1) * BLOCK_CELLS)));
    const error = (await Promise.all(parts)).find((each) => each !== null);
    if (error) throw error;
    if (io.kind !== IO_READ || !io.takesHoles || valuesOf(io.data, start).some((value) => value !== 0)) return;
    io.hole = true;
    io.data.fill(0xdd);
  }

  private runPart(io: VolumeIo, first: number, end: number): Promise<ArchipelagoError | null> {
    const data = io.data.subarray(first * CELL_BYTES - io.offset, end * CELL_BYTES - io.offset);
    if (io.kind === IO_READ) return this.request(first, end, data, false);
    const values = io.kind === IO_WRITE ? valuesOf(data, first) : new Array<number>(end - first).fill(0);
    return this.request(first, end, () => new Map(values.map((value, position) => [first + position, value])), false);
  }

  /** `content` is the buffer of a read, or returns the cells of a change when that starts. */
  private request(first: number, end: number, content: Uint8Array | (() => Map<number, number>), force: boolean) {
    const isChange = typeof content === 'function';
    const earlier = [...this.requests].filter(
      (each) => each.first < end && first < each.end && (isChange || each.isChange),
    );
    const ended = Promise.all(earlier.map((each) => each.ended)).then(
      () =>
        new Promise<ArchipelagoError | null>((resolve) => {
          const operation = isChange ? content() : content;
          this.world.send(() => {
            const error = this.arrive(first, operation, force);
            this.process.receive(() => {
              this.requests.delete(request);
              resolve(error);
            });
          });
        }),
    );
    const request: Request = { first, end, isChange, ended };
    this.requests.add(request);
    return ended;
  }

  private arrive(first: number, operation: Uint8Array | Map<number, number>, force: boolean) {
    const { blocks, world } = this;
    const block = Math.floor(first / BLOCK_CELLS);
    if ((blocks.epochs[block] as number) > this.process.epoch) return injected('stale-epoch');
    blocks.epochs[block] = this.process.epoch;
    const isWhole = operation instanceof Map && operation.size === BLOCK_CELLS;
    if (blocks.broken.has(block) && !isWhole) return injected('not-found');
    if (!(operation instanceof Map)) {
      fillCells(operation, first, (cell) => blocks.values[cell] as number);
      return null;
    }
    if (blocks.isFull && !force && [...operation.keys()].some((cell) => blocks.owned[cell] === 0))
      return injected('no-space');
    const fails = world.random.chance(8 * world.errorRate);
    for (const [cell, value] of operation) {
      if (fails && world.random.chance(0.5)) continue;
      blocks.values[cell] = value;
      blocks.owned[cell] = 1;
    }
    if (fails) return injected('io-error');
    if (blocks.broken.delete(block)) world.count('replacedBlocks');
    return null;
  }
}
