/** The workload that ages a volume: small scattered changes, and sequential streams with changes just ahead of them. */

import { ABSENT } from '../../../src/mapper/index.ts';
import { IO_READ, IO_WRITE, IO_ZERO } from '../../../src/volume/device.ts';
import type { ServedVolume } from '../../../src/volume/serving/served-volume.ts';
import { randomIo, readAtStaleOwner, submit } from './guests.ts';
import { truncate } from './maintenance.ts';
import { type Disk, MAX_IN_FLIGHT } from './setting.ts';
import type { VolumeSimulation } from './simulation.ts';

const PAGE_SECTORS = 8;

/** A guest that reads or writes sequentially. */
interface Stream {
  readonly kind: typeof IO_READ | typeof IO_WRITE;
  readonly requestSectors: number;
  next: number;
  requestsLeft: number;
  /** The owner that has received the last request. */
  owner: ServedVolume | null;
}

/** A read that was on its way to an owner when that owner lost its lease. */
interface LateRead {
  readonly owner: ServedVolume;
  readonly sector: number;
}

export class AgedGuests {
  private readonly sim: VolumeSimulation;
  private readonly ordinaryIos: number;
  /** A stream continues across snapshots and ownerships. */
  private readonly streams = new WeakMap<Disk, Stream>();
  private readonly lateReads = new WeakMap<Disk, LateRead>();
  private lastSector: number;

  constructor(sim: VolumeSimulation, ordinaryIos: number) {
    this.sim = sim;
    this.ordinaryIos = ordinaryIos;
    this.lastSector = sim.geometry.usedBlocks[0]! * sim.geometry.blockSectors;
  }

  request(volume: Disk): void {
    const { sim } = this;
    if (!volume.served?.admits || volume.inFlight >= MAX_IN_FLIGHT) return;
    if (this.lateReads.has(volume) && sim.prng.chance(0.1)) this.deliverLateRead(volume);
    if (sim.prng.chance(this.ordinaryIos)) randomIo(sim, volume);
    else if (sim.prng.chance(0.6)) this.advanceStream(volume);
    else this.change(volume, sim.prng.chance(0.3) ? this.lastSector : this.drawSector());
  }

  private deliverLateRead(volume: Disk): void {
    const { owner, sector } = this.lateReads.get(volume)!;
    this.lateReads.delete(volume);
    if (this.sim.isStale(owner) && owner.admits) readAtStaleOwner(this.sim, volume, owner, sector);
  }

  /** Favors the first block, so that it is written between most snapshots. */
  private drawSector(): number {
    const { prng, geometry } = this.sim;
    const block = prng.chance(0.4) ? geometry.usedBlocks[0]! : this.sim.pick(geometry.usedBlocks);
    return block * geometry.blockSectors + prng.below(geometry.sectorsIn(block));
  }

  private change(volume: Disk, sector: number): void {
    const { prng, geometry } = this.sim;
    const alignment = this.sim.pick([1, 2, Math.min(PAGE_SECTORS, geometry.blockSectors / 64)]);
    const first = sector - (sector % alignment);
    const count = geometry.clip(first, alignment * (prng.chance(0.8) ? 1 : 3));
    if (count === 0) return;
    this.lastSector = sector;
    const block = Math.floor(sector / geometry.blockSectors);
    // In a block of zeros, most reads from a wrong source would go unnoticed.
    if (volume.served?.pages.generationOf(block) === ABSENT && prng.chance(0.8))
      submit(this.sim, volume, IO_WRITE, block * geometry.blockSectors, geometry.sectorsIn(block), false);
    else submit(this.sim, volume, prng.chance(0.15) ? IO_ZERO : IO_WRITE, first, count, prng.chance(0.1));
  }

  private advanceStream(volume: Disk): void {
    const { prng, geometry } = this.sim;
    const stream = this.streams.get(volume) ?? this.startStream(volume);
    for (let burst = 1 + prng.below(4); burst > 0 && volume.served?.admits; burst--) {
      const count = geometry.clip(stream.next, stream.requestSectors);
      if (count === 0 || stream.requestsLeft-- === 0) {
        this.streams.delete(volume);
        return;
      }
      if (stream.owner !== null && this.sim.isStale(stream.owner)) {
        this.lateReads.set(volume, { owner: stream.owner, sector: stream.next });
        this.change(volume, stream.next);
      } else if (prng.chance(0.004)) this.sim.guard(truncate(this.sim, volume));
      else if (prng.chance(0.04)) this.change(volume, stream.next + prng.below(6 * count));
      else {
        submit(this.sim, volume, stream.kind, stream.next, count, false);
        stream.next += count;
      }
      stream.owner = volume.served;
    }
  }

  private startStream(volume: Disk): Stream {
    const { sim } = this;
    const isWriter = sim.prng.chance(0.35);
    const requestSectors = sim.pick([1, 2, 3, PAGE_SECTORS]);
    const sector = this.drawSector();
    const stream: Stream = {
      kind: isWriter ? IO_WRITE : IO_READ,
      requestSectors,
      owner: null,
      next: sector - (sector % requestSectors),
      requestsLeft: 5 + sim.prng.below(isWriter ? 10 : 60),
    };
    this.streams.set(volume, stream);
    return stream;
  }
}
