/** Measures what the data in a store occupies. A meter changes nothing, and syncs nothing. */
import type { Generation, VolumeId } from '../base/index.ts';
import type { CollectedKind, ObjectName, VolumeLog } from './store.ts';

/** Sizes are allocated bytes, without holes and without replicas. Anything that does not exist has the size 0. */
export interface SpaceMeter {
  sizesOf(kind: CollectedKind, names: readonly ObjectName[]): Promise<number[]>;
  /** Returns the space that is freed in addition when the last object, or the last page, of a generation is removed. */
  overheadOf(kind: CollectedKind, generation: Generation): Promise<number>;
  sizeOfLog(volume: VolumeId): Promise<number>;
  /** Like `BlockStore.readLog`, but the result need not be durable. */
  peekLog(volume: VolumeId): Promise<VolumeLog | null>;
}
