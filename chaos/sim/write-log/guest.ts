/** A client with several requests in flight, which overlap freely. It reuses each buffer after the response. */
import { type ArchipelagoError, SECTOR_BYTES } from '../../../src/base/index.ts';
import { IO_READ, IO_WRITE, IO_ZERO, type IoKind, VolumeIo } from '../../../src/volume/index.ts';
import type { WriteLog } from '../../../src/volume/write-log/write-log.ts';
import { Violation } from '../../checkers/checker.ts';
import type { Below } from './blocks.ts';
import type { Oracle } from './oracle.ts';
import { BLOCK_SECTORS, fillSectors, valuesOf } from './sectors.ts';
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
  private readonly sectors: number;
  private readonly depth: number;
  private readonly largeShare: number;
  private readonly readShare: number;
  /** Null while no owner has a lease: the responses of any other are discarded. */
  private owner: Owner | null = null;
  private lastValue = 0;
  private hotSector = 0;

  constructor(world: World, oracle: Oracle, sectors: number) {
    this.world = world;
    this.oracle = oracle;
    this.sectors = sectors;
    this.depth = world.pick([1, 4, 16, 32]);
    this.largeShare = world.pick([0.01, 0.1, 0.3]);
    this.readShare = world.pick([0.1, 0.4]);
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

  submit(kind: IoKind, first: number, sectors: number): void {
    const { owner, oracle, world } = this;
    if (owner === null) return;
    const io = new Request();
    Object.assign(io, { kind, offset: first * SECTOR_BYTES, length: sectors * SECTOR_BYTES });
    if (kind !== IO_ZERO) io.data = Buffer.allocUnsafe(io.length).fill(0xee);
    io.takesHoles = world.random.chance(0.5);
    const value = kind === IO_WRITE ? ++this.lastValue : 0;
    if (kind === IO_WRITE) fillSectors(io.data, first, () => value);
    const change = kind === IO_READ ? null : oracle.begin(first, sectors, value);
    const beganAt = oracle.now();
    const mustBeInPlace = owner.process.hasSeenFull;
    let responses = 0;
    io.done = (error) => {
      if (++responses > 1)
        world.fail(new Violation('one-response', `the request at sector ${first} has two responses`));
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
    const sectors = isLarge ? world.pick([17, 40, BLOCK_SECTORS, 200]) : world.pick([1, 3, 8, 8, 8, 16]);
    if (random.chance(0.03)) this.hotSector = random.below(this.sectors);
    const near = random.chance(0.5) ? this.hotSector + random.below(24) : random.below(this.sectors);
    const alignment = sectors % 8 === 0 && random.chance(0.8) ? Math.min(sectors, BLOCK_SECTORS) : 1;
    const first = Math.min(near - (near % alignment), this.sectors - sectors);
    this.submit(kind, first, sectors);
    // A second reader watches changes while their outcome is open.
    if (kind !== IO_READ && random.chance(isLarge ? 0.6 : 0.05))
      world.scheduler.in(3 * random.unit(), () => this.isPaused || this.submit(IO_READ, first, sectors));
  }

  private checkRead({ offset, data, hole }: VolumeIo, beganAt: number): void {
    const first = offset / SECTOR_BYTES;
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
