/** Tombstones keep the data of replaced and deleted objects for downloads in flight, until they are purged. */
import type { TableEntry } from '../../mapper/index.ts';
import { LISTED_AT_ONCE } from '../calls.ts';
import { tombstoneEntry, tombstoneOf } from '../codec.ts';
import {
  diskKey,
  type ObjectKey,
  parseTombstoneKey,
  prefixEnd,
  snapshotKey,
  TOMBSTONES,
  tombstoneKey,
} from '../core/keys.ts';
import type { ObjectRecord } from '../core/records.ts';
import { type IndexClock, isAfter } from './index-clock.ts';
import type { ObjectServiceOptions } from './object-service.ts';

/** The longest time that a download may take. It is longer than any client retries an upload. */
export const TOMBSTONE_MS = 2 * 3_600_000;
/** Tombstones are not ordered by time, so each pass scans all of them. */
const SCAN_EVERY_MS = 10 * 60_000;

export class Tombstones {
  private readonly options: ObjectServiceOptions;
  private readonly indexClock: IndexClock;
  /** The key at which the current pass continues. */
  private cursor: Uint8Array = TOMBSTONES;
  private nextScanMs = 0;

  constructor(options: ObjectServiceOptions, indexClock: IndexClock) {
    this.options = options;
    this.indexClock = indexClock;
  }

  entryFor(place: ObjectKey, { upload, etag, modifiedAtMs, blocks, snapshot }: ObjectRecord): TableEntry {
    const tombstone = { ...this.indexClock.now(), snapshot: snapshot?.id ?? null, etag, modifiedAtMs };
    return tombstoneEntry(tombstoneKey(place, upload), tombstone, blocks);
  }

  /** Scans up to `limit` tombstones and removes those that had expired at `atMs`. Returns true if the pass has more. */
  async purgeExpired(limit: number, atMs: number): Promise<boolean> {
    const { table, clock } = this.options;
    if (clock.nowMs() < this.nextScanMs) return false;
    const { entries, next } = await table.scan({ from: this.cursor, to: prefixEnd(TOMBSTONES), limit });
    const newestExpired = await this.indexClock.before(TOMBSTONE_MS, atMs);
    const expired = entries.filter((entry) => !isAfter(tombstoneOf(entry)!, newestExpired));
    await this.purge(expired, () => null);
    this.cursor = next ?? TOMBSTONES;
    if (next === null) this.nextScanMs = clock.nowMs() + SCAN_EVERY_MS;
    return next !== null;
  }

  /** Releases the data of all tombstones from before `atMs`. The records stay, because they identify retries. */
  async releaseData(atMs: number): Promise<void> {
    const { table, epoch } = this.options;
    for (let from: Uint8Array | null = TOMBSTONES; from !== null; ) {
      const { entries, next } = await table.scan({ from, to: prefixEnd(TOMBSTONES), limit: LISTED_AT_ONCE });
      const withData = entries.filter((entry) => {
        const tombstone = tombstoneOf(entry)!;
        return (entry.blocks.length > 0 || tombstone.snapshot !== null) && isAfter({ epoch, atMs }, tombstone);
      });
      await this.purge(withData, (entry) => tombstoneEntry(entry.key, { ...tombstoneOf(entry)!, snapshot: null }, []));
      from = next;
    }
  }

  /** Removes the disk layouts and snapshots of the tombstones. `remainder` returns the record that stays of each. */
  private async purge(entries: readonly TableEntry[], remainder: (entry: TableEntry) => TableEntry | null) {
    if (entries.length === 0) return;
    const disks = entries.flatMap(({ key }) => {
      const { place, upload } = parseTombstoneKey(key);
      return ['auto', 'raw'].map((reading) => diskKey(place, upload, reading));
    });
    const snapshots = entries.flatMap((entry) => tombstoneOf(entry)?.snapshot ?? []);
    const keys = [...entries.map(({ key }) => key), ...disks, ...snapshots.map(snapshotKey)];
    await this.options.table.change(keys, (found) => {
      const stored = found.filter((entry) => entry !== null);
      const put = stored.filter(({ key }) => key[0] === TOMBSTONES[0]).flatMap((entry) => remainder(entry) ?? []);
      const kept = new Set(put.map(({ key }) => key));
      return { result: null, put, remove: stored.map(({ key }) => key).filter((key) => !kept.has(key)) };
    });
    // The index no longer refers to these snapshots. If the call fails, the next owner drops them.
    if (snapshots.length > 0) await this.options.snapshots.drop(snapshots);
  }
}
