/**
 * A **content root** is the root of a snapshot whose data the volume still has, although merges have changed its map.
 * Restores and `standby cleanup` compare roots to find out whether a volume was written.
 *
 * 1. Before a merge changes a map that still equals a snapshot, the log records that snapshot's root.
 * 2. A client's first change waits until a record that clears all content roots is durable. A merged block is written
 *    in place, so the map alone would not show that change.
 *
 * Invariant: while the log has a content root, or a record of one is in flight, no change is in flight or starts, and
 * the write log is drained.
 */
import { ArchipelagoError } from '../../base/index.ts';
import type { OpenMap } from '../../mapper/index.ts';
import type { VolumeIo } from '../device.ts';
import type { Responses } from './responses.ts';

export class ContentRoots {
  /** While it is true, each change must go through `clearBefore`. */
  mayExist: boolean;
  private readonly map: OpenMap;
  private readonly responses: Responses;
  private readonly mayRecord: () => boolean;
  private readonly start: (io: VolumeIo) => void;
  private waiting: VolumeIo[] = [];

  constructor(map: OpenMap, responses: Responses, mayRecord: () => boolean, start: (io: VolumeIo) => void) {
    this.map = map;
    this.responses = responses;
    this.mayRecord = mayRecord;
    this.start = start;
    this.mayExist = map.contentRoots.length > 0;
  }

  /** True if the record of a merge must wait for `keep`. */
  get isDue(): boolean {
    return this.map.snapshotRoot !== null && this.responses.changesInFlight === 0 && this.mayRecord();
  }

  /** Call only while `isDue`, within an operation that a drain waits for. */
  keep(): Promise<void> {
    this.mayExist = true;
    return this.map.recordChange({ kind: 'contentRoot', root: this.map.snapshotRoot! });
  }

  async clear(): Promise<void> {
    await this.map.recordEvenWhenFull({ kind: 'contentChanged' });
    await this.map.flush();
  }

  /** Starts an admitted change once the log has no content root. */
  clearBefore(io: VolumeIo): void {
    if (this.waiting.push(io) > 1) return;
    this.clear().then(
      () => this.release(null),
      (error: unknown) => this.release(ArchipelagoError.from(error, 'recording the first change')),
    );
  }

  private release(error: ArchipelagoError | null): void {
    const { responses } = this;
    const { waiting } = this;
    this.waiting = [];
    this.mayExist = error !== null;
    for (const io of waiting) {
      if (error !== null || responses.revoked) responses.respond(io, error);
      else if (!responses.holdChange(io)) this.start(io);
    }
  }
}
