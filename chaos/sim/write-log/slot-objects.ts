/**
 * The slots as RADOS stores them. An operation is atomic, and compares its epoch with that of its own object only.
 * Operations arrive in any order. One that fails may have been executed, or may still arrive.
 */
import type { ArchipelagoError } from '../../../src/base/index.ts';
import type { SlotStore } from '../../../src/blocker/index.ts';
import { injected, type Process, type World } from './world.ts';

interface Guarded {
  epoch: number;
}

interface SlotObject extends Guarded {
  /** The writes since the last replacement. */
  chunks: Uint8Array[];
}

const lengthOf = ({ chunks }: SlotObject): number => chunks.reduce((sum, chunk) => sum + chunk.byteLength, 0);

export class SlotObjects {
  isFull = false;
  /** The share of writes that an OSD holds for longer than a takeover takes. */
  stalledShare = 0;
  private readonly world: World;
  private readonly header = { epoch: 0, count: 0 };
  private readonly objects = new Map<number, SlotObject>();
  /** No request of an epoch up to this one arrives any more. */
  private lostUpTo = 0;

  constructor(world: World) {
    this.world = world;
  }

  get count(): number {
    return this.header.count;
  }

  get bytes(): number {
    return [...this.objects.values()].reduce((sum, object) => sum + lengthOf(object), 0);
  }

  storeOf(process: Process): SlotStore {
    const { epoch } = process;
    const request = <Result>(execute: () => Result) => this.request(process, execute, 1);
    return {
      sealHeader: () => request(() => this.seal(this.header, epoch).count),
      sealAndRead: async (slot) => {
        const object = await request(() => this.objects.has(slot) && this.seal(this.objectOf(slot), epoch));
        return object ? request(() => Buffer.concat(object.chunks)) : null;
      },
      create: (slot) =>
        request(() => {
          if (!this.objects.has(slot)) this.objects.set(slot, { epoch, chunks: [] });
          this.seal(this.objectOf(slot), epoch);
        }),
      setCount: (count) =>
        request(() => {
          this.guard(this.header, epoch).count = count;
        }),
      write: (slot, position, bytes, evenWhenFull) => {
        // librados copies the data.
        const copy = new Uint8Array(bytes);
        const write = () => this.write(this.guard(this.objectOf(slot), epoch), position, copy, evenWhenFull);
        if (!this.world.random.chance(this.stalledShare)) return this.request(process, write, 4);
        return this.world.sleep(30).then(() => this.request(process, write, 4));
      },
    };
  }

  /** Removes a slot or its last frames, or flips a bit, while no owner runs. Returns the function that restores it. */
  damage(lastEpoch: number): () => void {
    this.lostUpTo = lastEpoch;
    const slot = this.world.random.below(this.count);
    const object = this.objects.get(slot);
    if (object === undefined) return () => {};
    const { chunks } = object;
    if (this.world.random.chance(0.2)) this.objects.delete(slot);
    else if (chunks.length > 0 && this.world.random.chance(0.25)) object.chunks = [this.flipBit(Buffer.concat(chunks))];
    else object.chunks = chunks.slice(0, this.world.random.below(chunks.length + 1) >> 1);
    const damaged = object.chunks;
    return () => {
      if (object.chunks === damaged) object.chunks = chunks;
      this.objects.set(slot, object);
    };
  }

  private flipBit(bytes: Uint8Array): Uint8Array {
    bytes[this.world.random.below(bytes.byteLength)]! ^= 0x10;
    return bytes;
  }

  private write(object: SlotObject, position: number, bytes: Uint8Array, evenWhenFull: boolean): void {
    if (this.isFull && !evenWhenFull && position + bytes.byteLength > lengthOf(object)) {
      this.world.count('refusedAppends');
      throw injected('no-space');
    }
    if (position === 0 && object.chunks.length > 0 && bytes.byteLength > 0) this.world.count('reusedSlots');
    if (position === 0) object.chunks = bytes.byteLength === 0 ? [] : [bytes];
    else if (position === lengthOf(object)) object.chunks.push(bytes);
    else {
      const content = Buffer.alloc(Math.max(lengthOf(object), position + bytes.byteLength));
      content.set(Buffer.concat(object.chunks));
      content.set(bytes, position);
      object.chunks = [content];
    }
  }

  private objectOf(slot: number): SlotObject {
    const object = this.objects.get(slot);
    if (object === undefined) throw injected('not-found');
    return object;
  }

  private guard<Target extends Guarded>(object: Target, epoch: number): Target {
    if (object.epoch <= epoch) return object;
    this.world.count('fencedRequests');
    throw injected('stale-epoch');
  }

  private seal<Target extends Guarded>(object: Target, epoch: number): Target {
    this.guard(object, epoch).epoch = epoch;
    return object;
  }

  private request<Result>(process: Process, execute: () => Result, errorFactor: number): Promise<Result> {
    const { world } = this;
    return new Promise((resolve, reject) => {
      const fail = (error: ArchipelagoError) =>
        process.receive(() => {
          if (error.code === 'no-space') process.hasSeenFull = true;
          reject(error);
        });
      const fault = world.random.chance(errorFactor * world.errorRate) ? world.pick(['lost', 'stored', 'late']) : null;
      const arrive = () => {
        if (process.epoch <= this.lostUpTo) return;
        try {
          const result = execute();
          if (fault === null) process.receive(() => resolve(result));
        } catch (error) {
          if (fault === null) fail(error as ArchipelagoError);
        }
      };
      if (fault === 'late') world.scheduler.in(world.pick([3, 10, 100]) * world.random.unit(), arrive);
      else if (fault !== 'lost') world.send(arrive);
      if (fault === null) return;
      world.count(`${fault}Failures`);
      world.send(() => fail(injected('timeout')));
    });
  }
}
