/** Tombstones keep the data of replaced and deleted objects for downloads in flight, until they are purged. */

import type { TableEntry } from '../../mapper/index.ts';
import { snapshotReferenceOf } from '../codec.ts';
import {
  accountKey,
  diskKey,
  type ObjectKey,
  parseTombstoneKey,
  prefixEnd,
  snapshotKey,
  TOMBSTONES,
  tombstoneKey,
} from '../core/keys.ts';
import { hasPieces } from '../core/pieces.ts';
import type { ObjectRecord } from '../core/records.ts';
import { tombstoneEntry, tombstoneOf } from '../object-codec.ts';
import { addToCount } from './account-counts.ts';
import { type IndexClock, isAfter } from './index-clock.ts';
import type { MaintenanceTask } from './maintenance.ts';
import type { ObjectServiceOptions } from './object-service.ts';
import { contentKeys, type PieceLists } from './piece-lists.ts';
import { entryPages } from './scans.ts';
import type { Steps } from './step.ts';

/** The longest time that a download may take. It is longer than any client retries an upload. */
export const TOMBSTONE_MS = 2 * 3_600_000;
/** Tombstones are not ordered by time, so each pass scans all of them. */
const SCAN_EVERY_MS = 10 * 60_000;

export class Tombstones {
  readonly task: MaintenanceTask;
  private readonly options: ObjectServiceOptions;
  private readonly indexClock: IndexClock;
  private readonly steps: Steps;
  private readonly lists: PieceLists;
  /** The key at which the current pass continues. */
  private cursor: Uint8Array = TOMBSTONES;
  private nextScanMs = 0;

  constructor(
    options: ObjectServiceOptions,
    indexClock: IndexClock,
    steps: Steps,
    lists: PieceLists,
    task: MaintenanceTask,
  ) {
    this.task = task;
    this.options = options;
    this.indexClock = indexClock;
    this.steps = steps;
    this.lists = lists;
  }

  /** The tombstone becomes the holder of the object's content. */
  entryFor(place: ObjectKey, object: ObjectRecord): TableEntry {
    const { upload, etag, modifiedAtMs, blocks, snapshot, pieces, list } = object;
    const content = { snapshot: snapshot?.id ?? null, ...(pieces && { pieces }), ...(list && { list }) };
    return tombstoneEntry(
      tombstoneKey(place, upload),
      { ...this.indexClock.now(), ...content, etag, modifiedAtMs },
      blocks,
    );
  }

  /** Scans up to `limit` tombstones and removes those that had expired at `atMs`. Returns true if the pass has more. */
  async purgeExpired(limit: number, atMs: number): Promise<boolean> {
    const { clock } = this.options;
    if (clock.nowMs() < this.nextScanMs) return false;
    const { entries, next } = await this.task.scan({ from: this.cursor, to: prefixEnd(TOMBSTONES), limit });
    const newestExpired = await this.indexClock.before(TOMBSTONE_MS, atMs);
    const isExpired = (entry: TableEntry) => !isAfter(tombstoneOf(entry)!, newestExpired);
    await this.task.batch(entries, (some) => this.purge(some.filter(isExpired)));
    this.cursor = next ?? TOMBSTONES;
    if (next === null) this.nextScanMs = clock.nowMs() + SCAN_EVERY_MS;
    return next !== null;
  }

  /** Purges all tombstones from before `atMs` that have data. */
  async releaseData(atMs: number): Promise<void> {
    const { epoch } = this.options;
    const isDue = (entry: TableEntry) => {
      const tombstone = tombstoneOf(entry)!;
      const hasData = entry.blocks.length > 0 || tombstone.snapshot !== null || hasPieces(tombstone);
      return hasData && isAfter({ epoch, atMs }, tombstone);
    };
    for await (const entries of entryPages(this.task, TOMBSTONES))
      await this.task.batch(entries, (some) => this.purge(some.filter(isDue)));
  }

  /** Releases the content of the tombstones, and removes them with their disk layouts and snapshots. */
  private async purge(entries: readonly TableEntry[]) {
    if (entries.length === 0) return;
    const purged = entries.map((entry) => ({
      key: entry.key,
      ...parseTombstoneKey(entry.key),
      ...tombstoneOf(entry)!,
    }));
    const snapshots = purged.flatMap(({ snapshot }) => snapshot ?? []);
    const dependents = [
      ...purged.flatMap(({ place, upload }) => ['auto', 'raw'].map((reading) => diskKey(place, upload, reading))),
      ...snapshots.map(snapshotKey),
    ];
    const keys = purged.flatMap((each) => [each.key, ...contentKeys(each.place.account, each)]);
    const accounts = purged.flatMap(({ place, snapshot }) => (snapshot === null ? [] : [accountKey(place.account)]));
    await this.steps.run(null, [...keys, ...dependents, ...accounts], (step) => {
      for (const id of snapshots) {
        const { account } = snapshotReferenceOf(step.get(snapshotKey(id)));
        if (account !== null) addToCount(step, account, 'hiddenSnapshots', -1);
      }
      for (const { key, place } of purged) {
        const tombstone = tombstoneOf(step.get(key));
        if (tombstone === null) continue;
        this.lists.release(step, place.account, tombstone);
        step.remove(key);
      }
      for (const key of dependents) if (step.get(key) !== null) step.remove(key);
    });
    // The index no longer refers to these snapshots. If the call fails, the next owner drops them.
    if (snapshots.length > 0) await this.options.snapshots.drop(snapshots);
  }
}
