/** Storage for the registry backup, which consists of parts and belongs to no volume. */

/** A set is one backup and has a single writer. Both numbers are integers, and `set` is below 2^53. */
export interface PartName {
  readonly set: number;
  readonly part: number;
}

export interface BackupParts {
  /** Returns null if the part does not exist. */
  readPart(name: PartName): Promise<Uint8Array | null>;
  /**
   * Replaces a part atomically and durably; after an error it is either the old or the new one. If a full store refuses
   * it, the error is `no-space`.
   */
  writePart(name: PartName, bytes: Uint8Array): Promise<void>;
  /** Resolves to true if the part existed. */
  removePart(name: PartName): Promise<boolean>;
  /** Lists the parts of all sets, unordered. This may take as long as listing the whole store. */
  listParts(): Promise<readonly PartName[]>;
}
