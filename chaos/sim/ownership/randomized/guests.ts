/**
 * Guests that use one volume concurrently, each from some node. A guest outlives the data process that serves it: its
 * unacknowledged writes may or may not have taken effect, and it reattaches on the same or another node.
 */
import type { ArchipelagoError, Prng } from '../../../../src/base/index.ts';
import { CHUNK_BYTES } from '../../../../src/blocker/chunk-table.ts';
import {
  type Device,
  IO_FLUSH,
  IO_READ,
  IO_WRITE,
  IO_ZERO,
  type IoKind,
  VolumeIo,
} from '../../../../src/volume/device.ts';
import { Violation } from '../../../checkers/checker.ts';
import { fillSector, SECTOR_BYTES } from '../../../checkers/never-torn-nor-foreign.ts';
import { BLOCK_BYTES } from '../cluster.ts';
import { writeIn } from '../ledger.ts';
import type { Change, GuestRead } from './account.ts';
import { SLOW_DISK_MS } from './cached-store.ts';
import type { DataProcess } from './data-process.ts';
import type { SimNode } from './node.ts';
import type { OwnershipSimulation } from './simulation.ts';

const BLOCK_SECTORS = BLOCK_BYTES / SECTOR_BYTES;
const CHUNK_SECTORS = CHUNK_BYTES / SECTOR_BYTES;
const MAX_REQUEST_SECTORS = 3;
/** The content of a buffer that no read has filled. */
const UNFILLED = 0xee;
const RETRY_MS = 100;
/** The latency of the guest's socket. */
const SOCKET_MS = 0.05;

class GuestIo extends VolumeIo {
  private readonly finished: (error: ArchipelagoError | null) => void;

  constructor(finished: (error: ArchipelagoError | null) => void) {
    super();
    this.finished = finished;
  }

  override done(error: ArchipelagoError | null): void {
    this.finished(error);
  }
}

export class Guest {
  inFlight = 0;
  readonly name: string;
  private readonly sim: OwnershipSimulation;
  private readonly random: Prng;
  private node: SimNode;
  private device: Device | null = null;
  private process: DataProcess | null = null;
  private attaching = false;
  private moving = false;
  private readonly changes = new Set<Change>();
  private readonly reads = new Set<GuestRead>();
  /** Incremented whenever an attachment ends, so that its pending callbacks are ignored. */
  private life = 0;
  /** The next sector of its sequential stream. */
  private streamSector = 0;

  constructor(sim: OwnershipSimulation, name: string, node: SimNode, random: Prng) {
    this.sim = sim;
    this.name = name;
    this.node = node;
    this.random = random;
  }

  get isAttached(): boolean {
    return this.device !== null;
  }

  get isGone(): boolean {
    return this.device === null && !this.attaching;
  }

  start(): void {
    this.next();
  }

  /** Reattaches on another node once all requests have completed. */
  move(to: SimNode): void {
    this.moving = true;
    this.node = to;
  }

  /** Moves to a node, unless the guest is already on it or moving to it. */
  sit(at: SimNode): void {
    if (at !== this.node) this.move(at);
  }

  /** Handles the death of a data process. In a power failure, the guest also loses its own state. */
  died(process: DataProcess): void {
    if (this.process !== process) return;
    this.device = null;
    this.process = null;
    this.attaching = false;
    this.moving = false;
    this.inFlight = 0;
    for (const change of this.changes) this.sim.account.abandon(change);
    this.changes.clear();
    for (const guestRead of this.reads) this.sim.account.abandonRead(guestRead);
    this.reads.clear();
    this.life++;
    if (this.random.chance(0.3)) this.node = this.sim.pickNode();
  }

  private next(): void {
    const { thinkMs } = this.sim.setting.guests;
    this.sim.scheduler.in(thinkMs * this.random.unit() * 2, () => {
      if (this.sim.guestsStopped) return;
      this.turn();
      this.next();
    });
  }

  private turn(): void {
    if (this.sim.isSettling) return;
    if (this.sim.reverts.guestsLeave) this.detach();
    else if (this.device === null) this.attach();
    else if (this.moving) this.detach();
    else if (this.inFlight < this.sim.setting.guests.depth) this.request();
  }

  private attach(): void {
    const { data } = this.node;
    if (this.attaching || data === null || !data.serving) {
      if (!this.attaching && this.random.chance(0.1)) this.node = this.sim.pickNode();
      return;
    }
    this.attaching = true;
    this.process = data;
    const { life } = this;
    this.node.dataHost.in(SOCKET_MS, () => {
      data.volumes.attach('v').then(
        (device) => {
          if (life !== this.life) return;
          this.attaching = false;
          this.device = device;
        },
        () => {
          // The volume had no owner in time, or this node has not applied its creation yet.
          if (life !== this.life) return;
          this.sim.scheduler.in(RETRY_MS, () => {
            if (life === this.life) this.attaching = false;
          });
        },
      );
    });
  }

  private detach(): void {
    const { device, process } = this;
    if (this.inFlight > 0 || device === null || process === null) return;
    this.life++;
    this.device = null;
    this.process = null;
    this.moving = false;
    void device.close();
  }

  private request(): void {
    const { random, sim } = this;
    const { writes } = sim.setting.guests;
    const { guestsOnly } = sim;
    if (guestsOnly === 'flush') this.flush();
    else if (guestsOnly === 'read') this.read();
    else if (random.chance(0.08)) this.flush();
    else if (random.chance(writes)) this.change();
    else this.read();
  }

  private change(): void {
    const { account } = this.sim;
    const [first, count] = this.range();
    const whole = this.random.chance(this.sim.setting.guests.empties);
    const start = whole ? first - (first % BLOCK_SECTORS) : first;
    const sectors = whole ? BLOCK_SECTORS : count;
    const isZero = whole || this.random.chance(0.05);
    const write = isZero ? 0 : account.nextWrite();
    const fua = this.random.chance(0.1);
    const words = new Uint32Array((sectors * SECTOR_BYTES) / 4);
    for (let at = 0; at < sectors; at++) fillSector(words, at, write, start + at);
    // For a whole block, only the sectors that guests read are recorded.
    const noted = whole ? this.sim.setting.guests.sectors : count;
    const change = account.beginChange(start, noted, write);
    this.changes.add(change);
    this.submit(isZero ? IO_ZERO : IO_WRITE, start, new Uint8Array(words.buffer), fua, () => {
      this.changes.delete(change);
      account.endChange(change, fua);
    });
  }

  private read(): void {
    const { account } = this.sim;
    const [first, count] = this.sim.setting.isAged ? this.advanceStream() : this.range();
    const bytes = new Uint8Array(count * SECTOR_BYTES).fill(UNFILLED);
    const guestRead = account.beginRead(first, count);
    this.reads.add(guestRead);
    this.submit(IO_READ, first, bytes, false, () => {
      this.reads.delete(guestRead);
      account.endRead(guestRead, bytes);
      if (this.sim.setting.cacheBytes) this.reuse(bytes);
    });
  }

  /** The NBD server reuses the buffer of a completed read, so a late read of the cache disk must not reach it. */
  private reuse(bytes: Uint8Array): void {
    bytes.fill(UNFILLED);
    this.sim.scheduler.in(SLOW_DISK_MS, () => {
      if (bytes.some((byte) => byte !== UNFILLED))
        this.sim.fail(new Violation('buffers-are-released', `a read of ${this.name} changed its buffer after its end`));
    });
  }

  private flush(): void {
    const { reference } = this.sim.account;
    const start = reference.now();
    this.submit(IO_FLUSH, 0, new Uint8Array(0), false, () => {
      this.sim.flushes++;
      reference.endFlush(start);
    });
  }

  private range(): [number, number] {
    const { blocks, sectors } = this.sim.setting.guests;
    const block = this.random.below(blocks);
    if (this.sim.setting.cacheBytes && this.random.chance(0.75)) {
      const chunks = sectors / CHUNK_SECTORS;
      const chunk = this.random.below(chunks);
      return [block * BLOCK_SECTORS + chunk * CHUNK_SECTORS, (1 + this.random.below(chunks - chunk)) * CHUNK_SECTORS];
    }
    const first = this.random.below(sectors);
    return [block * BLOCK_SECTORS + first, 1 + this.random.below(Math.min(sectors - first, MAX_REQUEST_SECTORS))];
  }

  private advanceStream(): [number, number] {
    return [this.streamSector++ % this.sim.setting.guests.sectors, 1];
  }

  private submit(kind: IoKind, first: number, data: Uint8Array, fua: boolean, succeeded: () => void): void {
    const { device, life, sim } = this;
    if (device === null) return;
    const io = new GuestIo((error) => {
      sim.scheduler.in(SOCKET_MS, () => {
        if (life !== this.life) return;
        this.inFlight--;
        sim.judge(() => {
          if (error === null) succeeded();
          else sim.guestError(this.name, kind, error);
        });
      });
    });
    io.kind = kind;
    io.offset = first * SECTOR_BYTES;
    io.length = data.byteLength;
    io.data = data;
    io.fua = fua;
    this.inFlight++;
    this.node.dataHost.in(SOCKET_MS, () => {
      if (life === this.life) device.submit(io);
    });
  }
}

export function found(bytes: Uint8Array, first: number): number[] {
  return Array.from({ length: bytes.byteLength / SECTOR_BYTES }, (_, at) =>
    writeIn(bytes.subarray(at * SECTOR_BYTES, (at + 1) * SECTOR_BYTES), first + at),
  );
}
