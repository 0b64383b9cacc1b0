/** What a store keeps for nobody's volume: the parts of copies of the registry. */

/** A set is one copy; who writes one is alone with it. Both are whole numbers, a set's below 2^53. */
export interface PartName {
  readonly set: number;
  readonly part: number;
}

export interface CopyParts {
  /** Null where there is no such part. */
  readPart(name: PartName): Promise<Uint8Array | null>;
  /**
   * Replaces a part as a whole, durably; after an error it is the old one or the new. In a store that is full it fails
   * with `no-space`, where it fails.
   */
  writePart(name: PartName, bytes: Uint8Array): Promise<void>;
  /** Resolves to whether it was there. */
  removePart(name: PartName): Promise<boolean>;
  /** All of all sets, in no order. May take as long as listing the store does. */
  listParts(): Promise<readonly PartName[]>;
}
