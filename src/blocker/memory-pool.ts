/** The block objects of one pool in the memory driver. All stores with the same content share it. */
import type { Generation } from '../base/index.ts';
import { SparseBytes } from './memory-object.ts';
import type { ObjectName } from './store.ts';

/** Generations and indexes are safe integers, so doubles represent them exactly. Nested maps avoid string keys. */
export type ByGeneration<Value> = Map<number, Map<number, Value>>;

export interface StoredObject extends ObjectName {
  bytes: SparseBytes;
  /** The epoch of the last owner that created or fenced the object, or the stamp of a move. It never decreases. */
  epoch: number;
  removed: boolean;
}

/** The epoch of an object that was not created by an owner. */
export const NO_OWNER = 0;

export class MemoryPool {
  readonly name: string;
  readonly objects: ByGeneration<StoredObject> = new Map();
  usedBytes = 0;
  /** Limits only uploads and moves, in a store that has classes and a clock. */
  capacityBytes = Number.POSITIVE_INFINITY;
  /** While this is true, each operation in the pool fails as in a deleted one. */
  isLost = false;

  constructor(name: string) {
    this.name = name;
  }

  find({ generation, index }: ObjectName): StoredObject | undefined {
    return this.objects.get(generation)?.get(index);
  }

  /** Creates an empty object. Returns null if the object already exists. */
  create(generation: Generation, index: number, epoch: number): StoredObject | null {
    let siblings = this.objects.get(generation);
    if (siblings === undefined) {
      siblings = new Map();
      this.objects.set(generation, siblings);
    }
    if (siblings.has(index)) return null;
    const object: StoredObject = { generation, index, bytes: new SparseBytes(), epoch, removed: false };
    siblings.set(index, object);
    return object;
  }

  write(object: StoredObject, offset: number, data: Uint8Array): void {
    this.usedBytes += object.bytes.write(offset, data);
  }

  /** Replaces or creates an object. It keeps its epoch. */
  restore(name: ObjectName, bytes: Uint8Array): void {
    const object = this.create(name.generation, name.index, NO_OWNER) ?? this.find(name)!;
    this.usedBytes -= object.bytes.allocatedBytes;
    object.bytes = new SparseBytes();
    this.write(object, 0, bytes);
  }

  /** Returns the freed bytes. */
  remove(object: StoredObject): number {
    const { allocatedBytes } = object.bytes;
    this.usedBytes -= allocatedBytes;
    object.removed = true;
    removeName(this.objects, object);
    return allocatedBytes;
  }
}

export function removeName(names: ByGeneration<unknown>, { generation, index }: ObjectName): void {
  const siblings = names.get(generation);
  siblings?.delete(index);
  if (siblings?.size === 0) names.delete(generation);
}
