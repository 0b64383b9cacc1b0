/** The pool of one class in RADOS. It is opened on first use, so that a lost pool affects only its own data. */
import { ArchipelagoError, DEFAULT_CLASS, hasReason } from '../../base/index.ts';
import { type Pool, poolLost } from '../classes/pool.ts';
import { measureRanges } from '../ranges.ts';
import type { ObjectName, ObjectRange } from '../store.ts';
import { BLOCK, GUARD, inPool, REMOVE, STAMP } from './binding.ts';
import type { RadosClient, RadosOperation } from './client.ts';
import { EXISTS, MISSING, radosError } from './errors.ts';
import { CREATE, EXPECTED_OBJECT_BYTES, restoreBlock } from './objects.ts';
import { extentsOfWrites } from './operation-shapes.ts';
import type { Superblocks } from './superblock.ts';

export interface PoolIdentity {
  readonly className: string;
  /** Ceph's name of the pool. */
  readonly name: string;
  /** The client's number for the pool. */
  readonly number: number;
}

export class ClassPool implements Pool, PoolIdentity {
  readonly className: string;
  readonly name: string;
  readonly number: number;
  /** The kind of the pool's block objects, for the binding. */
  readonly kind: number;
  isOpen = false;
  private readonly client: RadosClient;
  private readonly superblocks: Superblocks;
  private opening: Promise<void> | null = null;

  constructor(client: RadosClient, superblocks: Superblocks, { className, name, number }: PoolIdentity) {
    this.client = client;
    this.superblocks = superblocks;
    this.className = className;
    this.name = name;
    this.number = number;
    this.kind = inPool(BLOCK, number);
  }

  get description(): string {
    return this.className === DEFAULT_CLASS ? 'the blocks pool' : `the class '${this.className}'`;
  }

  open(): Promise<void> {
    if (this.isOpen) return Promise.resolve();
    this.opening ??= this.client
      .openPool(this.number, this.name)
      .then(() => this.superblocks.checkClass(this))
      .then(
        () => {
          this.isOpen = true;
        },
        (error: unknown) => Promise.reject(this.asLost(error)),
      )
      .finally(() => (this.opening = null));
    return this.opening;
  }

  /** Runs work that needs the open pool. After the pool's loss, the next work looks its name up again. */
  async use<Result>(work: () => Promise<Result>): Promise<Result> {
    await this.open();
    try {
      return await work();
    } catch (error) {
      if (!hasReason(error, 'pool-lost')) throw error;
      this.isOpen = false;
      throw poolLost(this.className, `Ceph's pool '${this.name}' no longer exists`, error);
    }
  }

  async sizeOf({ generation, index }: ObjectName): Promise<number | null> {
    return this.use(async () => {
      const { result } = await this.client.callIn(this.number, (cluster, slot, binding) =>
        binding.stat(cluster, slot, this.kind, generation, index),
      );
      if (result < 0 && result !== MISSING) throw radosError(result, `looking up object ${generation}/${index}`);
      return result === MISSING ? null : result;
    });
  }

  async read(name: ObjectName, into: Uint8Array): Promise<boolean> {
    if (into.byteLength === 0) return (await this.sizeOf(name)) !== null;
    const length = await this.run(name, MISSING, { bytes: into });
    if (length >= 0) into.fill(0, length);
    return length >= 0;
  }

  async create(name: ObjectName, ranges: readonly ObjectRange[], epoch: number): Promise<boolean> {
    const data = { extents: extentsOfWrites(ranges), length: measureRanges(ranges) };
    return (await this.run(name, EXISTS, { steps: CREATE, epoch, expectedBytes: EXPECTED_OBJECT_BYTES, ...data })) >= 0;
  }

  async stamp(name: ObjectName, epoch: number): Promise<boolean> {
    return (await this.run(name, MISSING, { steps: GUARD | STAMP, epoch })) >= 0;
  }

  async remove(name: ObjectName, epoch: number): Promise<void> {
    await this.run(name, MISSING, { steps: GUARD | REMOVE, epoch });
  }

  restore(name: ObjectName, bytes: Uint8Array): Promise<void> {
    return this.use(() => restoreBlock(this.client, this.kind, name, bytes));
  }

  private run({ generation, index }: ObjectName, tolerated: number, fields: Partial<RadosOperation>): Promise<number> {
    const address = { kind: this.kind, first: generation, second: index };
    return this.use(async () => {
      const result = await this.client.run((operation) => Object.assign(operation, address, fields));
      if (result >= 0 || result === tolerated) return result;
      throw radosError(result, `object ${generation}/${index} of class '${this.className}'`);
    });
  }

  private asLost(error: unknown): unknown {
    const isLost = hasReason(error, 'pool-lost') || (error instanceof ArchipelagoError && error.code === 'not-found');
    if (!isLost) return error;
    return poolLost(this.className, `Ceph's pool '${this.name}' does not exist, or is not the original one`, error);
  }
}
