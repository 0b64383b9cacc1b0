/** Storage classes in the memory driver. Each store has its own `ClassPlacement`, as each process has on RADOS. */
import { ArchipelagoError, type Clock, DEFAULT_CLASS } from '../base/index.ts';
import { type ClassDefinition, type ClassList, withClass } from './classes/class-list.ts';
import { ClassPlacement } from './classes/placement.ts';
import { type Pool, type PoolDriver, poolLost } from './classes/pool.ts';
import { PooledClasses } from './classes/pooled-classes.ts';
import type { StoreClasses } from './classes/store-classes.ts';
import { objectExists } from './errors.ts';
import { type MemoryPool, NO_OWNER, type StoredObject } from './memory-pool.ts';
import type { ObjectName, ObjectRange } from './store.ts';
import { UploadGate } from './upload-gate.ts';

/** The store that the classes belong to. */
interface ClassesHost {
  readonly content: { classList: ClassList | null; readonly defaultPool: MemoryPool; pool(name: string): MemoryPool };
  promise<Result>(operation: () => Result, pool?: MemoryPool): Promise<Result>;
}

export class MemoryClasses extends PooledClasses<MemoryClassPool> implements StoreClasses, PoolDriver<MemoryClassPool> {
  readonly defaultPool: MemoryClassPool;
  readonly placement: ClassPlacement<MemoryClassPool>;
  /** Only block objects take space. */
  readonly recordGate = undefined;
  private readonly host: ClassesHost;
  private readonly clock: Clock | undefined;
  private readonly gates = new Map<string, UploadGate>();

  constructor(host: ClassesHost, clock: Clock | undefined) {
    super();
    this.host = host;
    this.clock = clock;
    this.defaultPool = new MemoryClassPool(host, DEFAULT_CLASS, host.content.defaultPool);
    this.defaultPool.isOpen = host.content.classList === null;
    this.placement = new ClassPlacement(this);
    if (host.content.classList !== null) this.placement.expectClasses();
  }

  poolOf({ name, pool }: ClassDefinition): MemoryClassPool {
    return new MemoryClassPool(this.host, name, this.host.content.pool(pool));
  }

  readList(): Promise<ClassList | null> {
    return this.host.promise(() => this.host.content.classList);
  }

  replaceList(next: ClassList): Promise<boolean> {
    const { content } = this.host;
    return this.host.promise(() => {
      if ((content.classList?.revision ?? 0) !== next.revision - 1) return false;
      content.classList = next;
      return true;
    });
  }

  async checkPool(definition: ClassDefinition): Promise<void> {
    if (definition.pool === this.defaultPool.stored.name)
      throw new ArchipelagoError('conflict', `the pool '${definition.pool}' holds the class '${DEFAULT_CLASS}'`);
    await this.poolOf(definition).open();
  }

  async checkAccess(className: string): Promise<void> {
    await (await this.placement.poolOf(className)).use(() => undefined);
  }

  async add(definition: ClassDefinition): Promise<void> {
    await this.checkPool(definition);
    await this.placement.change((list) => withClass(list, definition));
  }

  async countObjects(className: string, limit: number): Promise<number> {
    await this.placement.refresh();
    const pool = await this.placement.poolOf(className);
    const count = () => [...pool.stored.objects.values()].reduce((sum, { size }) => sum + size, 0);
    return Math.min(limit, await pool.use(count));
  }

  gateOf(className: string): UploadGate | undefined {
    const { clock } = this;
    if (clock === undefined) return undefined;
    const measure = async () => {
      const { usedBytes, capacityBytes } = (await this.placement.poolOf(className)).stored;
      return { usedBytes, spareBytes: capacityBytes - usedBytes };
    };
    const gate = this.gates.get(className) ?? new UploadGate({ measure, lagMs: 0, clock });
    this.gates.set(className, gate);
    return gate;
  }

  async writeBlock(name: ObjectName, bytes: Uint8Array, className: string): Promise<void> {
    const pool = await this.placement.poolOf(className);
    const write = async () => {
      if (!(await pool.create(name, [{ offset: 0, bytes }], NO_OWNER))) throw objectExists(name.generation, name.index);
    };
    const undo = () => pool.delete(name);
    await (this.gateOf(className)?.write(bytes.byteLength, write, undo) ?? write());
    await this.confirmUpload(pool, undo);
  }

  protected async releasePool(): Promise<void> {
    // A pool in memory has no superblock.
  }
}

export class MemoryClassPool implements Pool {
  readonly className: string;
  readonly stored: MemoryPool;
  isOpen = false;
  private readonly host: ClassesHost;

  constructor(host: ClassesHost, className: string, stored: MemoryPool) {
    this.host = host;
    this.className = className;
    this.stored = stored;
  }

  async open(): Promise<void> {
    if (!this.isOpen) await this.use(() => undefined);
  }

  use<Result>(operation: () => Result): Promise<Result> {
    const { stored } = this;
    return this.host.promise(() => {
      this.isOpen = !stored.isLost;
      if (stored.isLost) throw poolLost(this.className, `its pool '${stored.name}' no longer exists`);
      return operation();
    }, stored);
  }

  sizeOf(name: ObjectName): Promise<number | null> {
    return this.use(() => this.stored.find(name)?.bytes.length ?? null);
  }

  read(name: ObjectName, into: Uint8Array): Promise<boolean> {
    return this.guarded(name, Number.POSITIVE_INFINITY, (object) => object.bytes.read(0, into));
  }

  create({ generation, index }: ObjectName, ranges: readonly ObjectRange[], stamp: number): Promise<boolean> {
    return this.use(() => {
      const object = this.stored.create(generation, index, stamp);
      if (object !== null) for (const { offset, bytes } of ranges) this.stored.write(object, offset, bytes);
      return object !== null;
    });
  }

  stamp(name: ObjectName, stamp: number): Promise<boolean> {
    return this.guarded(name, stamp, (object) => (object.epoch = stamp));
  }

  async remove(name: ObjectName, stamp: number): Promise<void> {
    await this.guarded(name, stamp, (object) => this.stored.remove(object));
  }

  /** Removes an object whatever its stamp. Resolves to the freed bytes, or to null if the object is missing. */
  delete(name: ObjectName): Promise<number | null> {
    return this.use(() => {
      const object = this.stored.find(name);
      return object === undefined ? null : this.stored.remove(object);
    });
  }

  restore(name: ObjectName, bytes: Uint8Array): Promise<void> {
    return this.use(() => this.stored.restore(name, bytes));
  }

  /** Resolves to false if the object is missing. */
  private guarded(name: ObjectName, stamp: number, action: (object: StoredObject) => unknown): Promise<boolean> {
    return this.use(() => {
      const object = this.stored.find(name);
      if (object === undefined) return false;
      if (object.epoch > stamp)
        throw new ArchipelagoError('stale-epoch', `a later move has stamped object ${name.generation}/${name.index}`);
      action(object);
      return true;
    });
  }
}
