/**
 * Branded identifiers. Each is 64 bits wide on disk and on the wire. In memory it is a number, because it comes from a
 * counter that starts at one and never reaches 2^53. `assertCounter` guards every read.
 */
import { broken } from './assert.ts';

declare const brand: unique symbol;
type Branded<Name extends string> = number & { readonly [brand]: Name };

/** The id of a volume or snapshot. It is never reused. */
export type VolumeId = Branded<'VolumeId'>;
/** The ownership epoch of a volume, incremented with each change of owner. */
export type Epoch = Branded<'Epoch'>;
/** A cluster-unique number that is part of the names of new objects. Zero is never allocated. */
export type Generation = Branded<'Generation'>;
/** Counts the starts of a node's processes that may own volumes. */
export type LivenessEpoch = Branded<'LivenessEpoch'>;
/** Index of a block within a volume: offset divided by the block size. */
export type BlockIndex = Branded<'BlockIndex'>;

/**
 * A reference to an immutable page of a map. It carries the page's checksum, so that a parent validates its children,
 * and its number of entries, so that the root alone gives the size of a map.
 */
export interface PageRef {
  readonly generation: Generation;
  readonly sequence: number;
  /** CRC-32 of the page's bytes. */
  readonly checksum: number;
  /** The number of present entries in this subtree. */
  readonly blocks: number;
}

/** Asserts that a value read from disk or the wire is a non-negative safe integer. */
export function assertCounter(value: number, what: string): void {
  if (!(Number.isSafeInteger(value) && value >= 0)) broken(`${what} is not a counter: ${value}`);
}
