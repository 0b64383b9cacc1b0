/** A client with several requests in flight, which overlap freely. It reuses each buffer after the response. */
import type { ArchipelagoError } from '../../../src/base/index.ts';
import { IO_READ, IO_WRITE, IO_ZERO, type IoKind, VolumeIo } from '../../../src/volume/index.ts';
import type { WriteLog } from '../../../src/volume/write-log/write-log.ts';
import { Violation } from '../../checkers/checker.ts';
import type { Below } from './blocks.ts';
import { BLOCK_CELLS, CELL_BYTES, fillCells, SECTOR_CELLS, valuesOf } from './cells.ts';
import type { Oracle } from './oracle.ts';
import type { Process, World } from './world.ts';

export interface Owner {
  readonly process: Process;
  readonly below: Below;
  readonly log: WriteLog;
}

class Request extends VolumeIo {
  done: (error: ArchipelagoError | null) => void = () => {};
}

export class Guest {
  inFlight = 0;
  acknowledgedChanges = 0;
  errors = 0;
  /** The requests that it may still submit. */
  budget = 0;
  isPaused = false;
  private readonly world: World;
  private readonly oracle: Oracle;
  private readonly cells: number;
  private readonly depth: number;
  private readonly largeShare: number;
  private readonly readShare: number;
  private readonly unalignedShare: number;
  /** Null while no owner has a lease: the responses of any other are discarded. */
  private owner: Owner | null = null;
  private lastValue = 0;
  private hotCell = 0;

  constructor(world: World, oracle: Oracle, cells: number) {
    this.world = world;
    this.oracle = oracle;
    this.cells = cells;
    this.depth = world.pick([1, 4, 16, 32]);
    this.largeShare = world.pick([0.01, 0.1, 0.3]);
    this.readShare = world.pick([0.1, 0.4]);
    this.unalignedShare = world.pick([0, 0.03, 0.2]);
  }

  connect(owner: Owner | null): void {
    this.oracle.endAll();
    this.inFlight = 0;
    this.owner = owner;
  }

  /** Submits requests until the queue is full or the budget is used. */
  fill(): void {
    while (this.owner !== null && this.budget > 0 && this.inFlight < this.depth) {
      this.budget--;
      this.submitAny();
    }
  }

  submit(kind: IoKind, first: number, cells: number): void {
    const { owner, oracle, world } = this;
    if (owner === null) return;
    const io = new Request();
    Object.assign(io, { kind, offset: first * CELL_BYTES, length: cells * CELL_BYTES });
    if (kind !== IO_ZERO) io.data = Buffer.allocUnsafe(io.length).fill(0xee);
    io.takesHoles = world.random.chance(0.5);
    const value = kind === IO_WRITE ? ++this.lastValue : 0;
    if (kind === IO_WRITE) fillCells(io.data, first, () => value);
    const change = kind === IO_READ ? null : oracle.begin(first, cells, value);
    const beganAt = oracle.now();
    const mustBeInPlace = owner.process.hasSeenFull;
    let responses = 0;
    io.done = (error) => {
      if (++responses > 1) world.fail(new Violation('one-response', `the request at cell ${first} has two responses`));
      if (this.owner !== owner) return;
      if (change !== null) oracle.end(change, error === null);
      if (error !== null) this.errors++;
      else if (change === null) this.checkRead(io, beganAt);
      else this.countChange(owner.below.inPlace.has(io), mustBeInPlace && owner.process.hasSeenFull);
      io.data.fill(0xee);
      this.inFlight--;
      if (world.random.chance(0.3)) this.fill();
      else world.scheduler.in(0.3 * world.random.unit(), () => this.fill());
    };
    this.inFlight++;
    if (change !== null) owner.below.changesInFlight++;
    owner.log.submit(io);
  }

  private submitAny(): void {
    const { world } = this;
    const { random } = world;
    const isLarge = random.chance(this.largeShare);
    const changeKind = random.chance(isLarge ? 0.4 : 0.03) ? IO_ZERO : IO_WRITE;
    const kind = random.chance(this.readShare) ? IO_READ : changeKind;
    const sectors = isLarge ? world.pick([17, 40, BLOCK_CELLS / SECTOR_CELLS, 200]) : world.pick([1, 3, 8, 8, 8, 16]);
    let cells = sectors * SECTOR_CELLS;
    if (random.chance(0.03)) this.hotCell = random.below(this.cells);
    const near = random.chance(0.5) ? this.hotCell + random.below(24 * SECTOR_CELLS) : random.below(this.cells);
    const alignment = sectors % 8 === 0 && random.chance(0.8) ? Math.min(cells, BLOCK_CELLS) : SECTOR_CELLS;
    let first = Math.min(near - (near % alignment), this.cells - cells);
    if (random.chance(this.unalignedShare)) {
      const splitsFirst = random.chance(0.5);
      if (splitsFirst) first++;
      cells -= splitsFirst && sectors > 1 ? world.pick([1, 2]) : 1;
    }
    this.submit(kind, first, cells);
    // A second reader watches changes while their outcome is open.
    if (kind !== IO_READ && random.chance(isLarge ? 0.6 : 0.05))
      world.scheduler.in(3 * random.unit(), () => this.isPaused || this.submit(IO_READ, first, cells));
  }

  private checkRead({ offset, data, hole }: VolumeIo, beganAt: number): void {
    const first = offset / CELL_BYTES;
    try {
      this.oracle.checkRead('a read', first, valuesOf(hole ? data.fill(0) : data, first), beganAt);
    } catch (error) {
      this.world.fail(error);
    }
  }

  private countChange(isInPlace: boolean, mustBeInPlace: boolean): void {
    this.acknowledgedChanges++;
    if (isInPlace) return;
    this.world.count('loggedWrites');
    if (mustBeInPlace) this.world.fail(new Violation('full-store', 'a write was logged after a refusal for space'));
  }
}
