/** The calls with which a gateway has the index owner create a volume's map from the pieces of objects. */
import type { Generation, PageRef } from '../../base/index.ts';
import type { ObjectKey } from '../core/keys.ts';

/** The bytes from `start` to `end` of one upload of an object. */
export interface ObjectRange {
  readonly key: ObjectKey;
  readonly upload: string;
  readonly start: number;
  readonly end: number;
}

export interface MapPart {
  /** From the result of the previous part. Null starts a map. */
  readonly generation: Generation | null;
  /** The disk offset of the first range. The ranges follow each other without gaps. */
  readonly offset: number;
  readonly ranges: readonly ObjectRange[];
  readonly isLast: boolean;
}

export interface PieceMapCalls {
  /**
   * Adds a part to a map. Only the root of the last part is durable; see `DiskMap` for its lifetime.
   * `uneven`: the pieces do not coincide with the blocks of the disk. `stale`: an object was replaced, or the
   * owner no longer has the earlier parts.
   */
  mapPieces(part: MapPart): Promise<{ generation: Generation; root: PageRef | null } | 'uneven' | 'stale'>;
}
