/** A real store for the sweep: nodes open it through its driver, and the sweep modifies it directly. */
import type { NodeStore, UserKey } from '../../src/blocker/index.ts';

/** A file, or a RADOS object with its extended attributes. */
export interface RawObject {
  readonly data: Buffer;
  readonly attributes: Readonly<Record<string, Buffer>>;
}

/** All objects of a store, by name. */
export type StoreImage = ReadonlyMap<string, RawObject>;

/**
 * All but `block` are metadata. A `backup increment` is a part of a registry backup other than the first. A `key slot`
 * is one of a slot's two copies, or its MAC.
 */
export type ObjectKind = 'block' | 'log' | 'backup increment' | 'key slot' | 'note' | 'other';

export interface SweptStore {
  /** Present if the store is encrypted. */
  readonly key: UserKey | undefined;
  /** Whether an append is atomic and durable once it is acknowledged. */
  readonly isExact: boolean;
  readonly hasWriteLogs: boolean;
  /** Opens the store as a starting node does. */
  open(mustExist: boolean): Promise<NodeStore>;
  /** Simulates the loss of the page cache for later starts. */
  reboot(): void;
  save(): Promise<StoreImage>;
  /** Replaces everything. No node may have the store open. */
  load(image: StoreImage): Promise<void>;
  get(name: string): Promise<RawObject | null>;
  /** Writes in place, so an open file descriptor sees the change. Null deletes the object. */
  set(name: string, object: RawObject | null): Promise<void>;
  /** The log and the number of a journal segment; null for any other object. */
  segmentOf(name: string): { readonly log: number; readonly segment: number } | null;
  kindOf(name: string): ObjectKind;
  dispose(): Promise<void>;
}
