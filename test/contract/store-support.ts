/** Helpers for store tests. */
import { afterEach, beforeEach, expect } from 'vitest';
import type { ArchipelagoError, Epoch, ErrorCode, Generation, VolumeId } from '../../src/base/index.ts';
import {
  type BlockObject,
  type BlockStore,
  encryptStore,
  type NodeStore,
  type StoreWaiter,
  type VolumeStore,
} from '../../src/blocker/index.ts';
import { MasterKey } from '../../src/crypto/master-key.ts';

/** A store as two nodes see it. Both are the same object if the driver supports only one node. */
export interface StoreUnderTest {
  readonly first: NodeStore;
  readonly second: NodeStore;
  /** The unit of its writes and zeroings, if that is more than a byte. */
  readonly alignment?: number;
  end(): Promise<void>;
}

/** Returns the same store with encryption. */
export function encrypted({ first, second, end }: StoreUnderTest): StoreUnderTest {
  const master = new MasterKey();
  return { first: encryptStore(first, master), second: encryptStore(second, master), alignment: 512, end };
}

/** Opens a fresh store for each test. */
export function eachTest(open: () => Promise<StoreUnderTest>): {
  readonly store: NodeStore;
  readonly other: NodeStore;
  /** Rounds an offset or a length up to one that the store can change. */
  aligned(bytes: number): number;
} {
  let current: StoreUnderTest;
  beforeEach(async () => {
    current = await open();
  });
  afterEach(() => current.end());
  return {
    get store() {
      return current.first;
    },
    get other() {
      return current.second;
    },
    aligned: (bytes) => Math.ceil(bytes / (current.alignment ?? 1)) * (current.alignment ?? 1),
  };
}

export const volumeId = (value: number): VolumeId => value as VolumeId;
export const epochOf = (value: number): Epoch => value as Epoch;
export const generationOf = (value: number): Generation => value as Generation;

/**
 * Runs a data-path call to completion. Checks that its waiter is called exactly once, and never from within the call.
 */
export function done(start: (waiter: StoreWaiter) => boolean): Promise<void> {
  return new Promise((resolve, reject) => {
    let returned = false;
    let atOnce = false;
    const waiter: StoreWaiter = {
      storeDone(error: ArchipelagoError | null) {
        if (!returned) reject(new Error('the waiter was called from within the call'));
        else if (atOnce) reject(new Error('the waiter was called although the call was done at once'));
        else if (error === null) resolve();
        else reject(error);
      },
    };
    atOnce = start(waiter);
    returned = true;
    // Wait one event loop iteration, to detect a second completion.
    if (atOnce) setImmediate(resolve);
  });
}

/** Returns `length` non-zero bytes that vary with position and seed. */
export function pattern(seed: number, length: number): Uint8Array {
  const bytes = new Uint8Array(length);
  const period = 255 * 256;
  for (let i = 0; i < Math.min(length, period); i++) bytes[i] = 1 + ((i * 7 + seed * 31 + (i >>> 8)) % 255);
  for (let filled = period; filled < length; filled *= 2) bytes.copyWithin(filled, 0, filled);
  return bytes;
}

/** Reads a range into a dirty buffer, to prove that any zeros were written by the store. */
export async function readOf(object: BlockObject, offset: number, length: number): Promise<Uint8Array> {
  const into = new Uint8Array(length).fill(0xee);
  await done((waiter) => object.read(offset, into, waiter));
  return into;
}

/** Compares bytes without printing megabytes. */
export function expectBytes(actual: Uint8Array, expected: Uint8Array): void {
  if (Buffer.compare(actual, expected) === 0) return;
  expect(actual.byteLength).toBe(expected.byteLength);
  let at = 0;
  while (actual[at] === expected[at]) at++;
  expect.fail(`differs at ${at}: ${actual[at]} for ${expected[at]}`);
}

export async function expectCode(promise: Promise<unknown>, code: ErrorCode): Promise<void> {
  await expect(promise).rejects.toMatchObject({ name: 'ArchipelagoError', code });
}

export async function owner(store: BlockStore, volume = 1, epoch = 1, clean = true): Promise<VolumeStore> {
  return (await store.takeOver(volumeId(volume), epochOf(epoch), clean)).store;
}

export function joined(...parts: Uint8Array[]): Uint8Array {
  return new Uint8Array(Buffer.concat(parts));
}

export const zeros = (length: number): Uint8Array => new Uint8Array(length);
