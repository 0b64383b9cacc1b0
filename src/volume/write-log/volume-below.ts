import { ArchipelagoError } from '../../base/index.ts';
import type { VolumeIo } from '../device.ts';
import type { Piece } from './overlay.ts';

/**
 * The volume below a write log: its map and block objects. It must execute overlapping operations in the order of the
 * calls. It confirms the ownership before a response, and fences earlier owners. A change that has
 * failed may have had any part of its effect, but has none later.
 */
export interface VolumeBelow {
  /** The clients' changes that have no response yet. */
  readonly changesInFlight: number;
  /** Returns true if a write in place would need a map record. A wrong result costs only time. */
  changesEntry(write: VolumeIo): boolean;
  /** Returns true if the write may touch a block on the damage record. */
  isDamaged(write: VolumeIo): boolean;
  /** Executes an I/O and responds to it. */
  passOn(io: VolumeIo): void;
  /** Executes an I/O without a response. It must not wait for free space, and a discard that keeps data must reject. */
  execute(io: VolumeIo): Promise<void>;
  /** Sends the response to an I/O that was not passed on. */
  respond(io: VolumeIo, error: ArchipelagoError | null): void;
  /**
   * Writes ascending pieces of one block durably, with at most one map record. It must run while the volume admits no
   * I/O, and must not wait for free space.
   */
  writeHome(block: number, pieces: readonly Piece[], evenWhenFull: boolean): Promise<void>;
}

/** Resolves to the error of the I/O, or to null. */
export function executeBelow(below: VolumeBelow, io: VolumeIo): Promise<ArchipelagoError | null> {
  return below.execute(io).then(
    () => null,
    (error: unknown) => ArchipelagoError.from(error, `I/O at byte ${io.offset}`),
  );
}
