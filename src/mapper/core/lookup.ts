/** Results of a map lookup other than a generation. */
import type { PageRef } from '../../base/index.ts';

export { PARTIAL } from './leaf.ts';
/** The block has no block object and reads as zeros. */
export const ABSENT = 0;
/** A page on the path is not loaded. */
export const MISSING = -2;
/** There is no further entry. */
export const END = -3;

/** A page that must be loaded, and its expected position in the tree. */
export interface MissingPage extends PageRef {
  /** Null for a root, whose own level determines the height of the tree. */
  readonly level: number | null;
  readonly first: number;
}
