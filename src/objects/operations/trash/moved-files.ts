/**
 * Follows moves for a restore of a point in time. A file that has moved since then gets its earlier content under its
 * present name. Its former name returns only if that is selected too, and one of these holds:
 *
 * - the file has left the selection;
 * - the file itself was renamed, and not merely a folder above it;
 * - its present name has another file's content to restore.
 */
import { ArchipelagoError, forEachBounded } from '../../../base/index.ts';
import type { ObjectKey } from '../../core/keys.ts';
import { contentIdentity, type NamedNumber } from '../../core/moves.ts';
import type { ObjectRecord } from '../../core/records.ts';
import { numberOf, writtenAt } from '../../core/versions.ts';
import type { RestorableVersion, TrashPage, TrashRange } from '../../trash/calls.ts';
import { hasSameState } from '../../trash/states.ts';
import type { ObjectCore } from '../context.ts';
import { scanVersions, versionsAfter, versionsOfName } from '../version-scans.ts';

const PAGE_ROWS = 2000;
const PAGE_NAMES = 128;
const PARALLEL_NAMES = 16;

/** The version that a file had at the time. */
interface Origin {
  readonly name: string;
  readonly record: ObjectRecord;
}

interface Arrival {
  readonly origin: Origin;
  /** The file's last version at its present name, current or deleted. */
  readonly last: number;
}

/** The restore of one moved file. `deleted` returns a deleted one first, together with its shares and links. */
export interface MovedFile {
  readonly name: string;
  readonly deleted: RestorableVersion | null;
  /** Null if the file's last version has the content of that time. */
  readonly earlier: RestorableVersion | null;
}

const baseName = (name: string) => name.replace(/^.*\/(?=.)/s, '');

export class MovedFiles {
  private readonly core: ObjectCore;
  private readonly range: TrashRange;
  private readonly atMs: number;

  constructor(core: ObjectCore, range: TrashRange, atMs: number) {
    this.core = core;
    this.range = range;
    this.atMs = atMs;
  }

  /** Whether `list` has this version under another name. */
  async hasFollowed({ name, version, current, hasMoved }: RestorableVersion): Promise<boolean> {
    if (!hasMoved || current !== null) return false;
    const present = await this.presentName({ name, version });
    if (present === name || !this.isSelected(present) || baseName(present) !== baseName(name)) return false;
    const [record, found] = await Promise.all([this.read({ name, version }), this.findOrigin(present)]);
    const restored = found && ('origin' in found ? found.origin : found);
    return record !== null && restored !== null && contentIdentity(restored.record) === contentIdentity(record);
  }

  /** Returns a page of the selected names that did not have their file at that time. `next` is the next `marker`. */
  async list(marker: string): Promise<TrashPage<MovedFile>> {
    const names = new Set<string>();
    let [count, previous, next]: [number, string, string | null] = [0, marker, null];
    for await (const row of scanVersions(this.core, this.range, { prefix: this.range.prefix, marker })) {
      if (row.name !== previous && (count >= PAGE_ROWS || names.size >= PAGE_NAMES)) {
        next = previous;
        break;
      }
      if (row.movedFrom !== undefined && (!row.isLatest || row.modifiedAtMs > this.atMs)) names.add(row.name);
      [count, previous] = [count + 1, row.name];
    }
    const rows: MovedFile[] = [];
    await forEachBounded(names, PARALLEL_NAMES, async (name) => {
      const file = await this.describe(name);
      if (file !== null) rows.push(file);
    });
    return { rows, next };
  }

  private async describe(name: string): Promise<MovedFile | null> {
    const found = await this.findOrigin(name);
    if (found === null || !('origin' in found)) return null;
    const { origin } = found;
    if (this.isSelected(origin.name) && baseName(origin.name) !== baseName(name)) return null;
    const { object } = await this.core.index.look(this.keyOf(name));
    const last = object ?? (await this.read({ name, version: found.last }));
    if (last === null) return null;
    const deleted = object === null ? await this.rowOf({ name, version: found.last }) : null;
    if (hasSameState(last, origin.record)) return deleted && { name, deleted, earlier: null };
    const earlier = await this.rowOf({ name: origin.name, version: numberOf(origin.record) });
    // A last version that only a copy could return would be replaced at once.
    return { name, deleted: deleted?.markers.length && !deleted.isManifest ? deleted : null, earlier };
  }

  /** Returns an `Origin` if the name itself had a file at that time, which the scan of old versions finds too. */
  private async findOrigin(name: string): Promise<Origin | Arrival | null> {
    const { atMs } = this;
    const arrivals: { readonly record: ObjectRecord; readonly last: number }[] = [];
    let covered: Arrival | null = null;
    let [endMs, last, hasLeft, isCovered] = [Number.POSITIVE_INFINITY, 0, false, false];
    for await (const row of versionsOfName(this.core, this.keyOf(name))) {
      const record = await this.read({ name, version: numberOf(row) });
      if (record === null) continue;
      const sinceMs = writtenAt(record);
      if (record.isMarker) [last, hasLeft] = [0, record.isMoved === true];
      else {
        last ||= numberOf(record);
        if (sinceMs <= atMs && !isCovered) return { name, record };
        // The trash of a renamed folder arrives with its own times, above newer versions.
        if (sinceMs <= atMs && atMs < endMs && !hasLeft) covered ??= { origin: { name, record }, last };
        if (sinceMs > atMs && record.movedFrom !== undefined && !hasLeft) arrivals.push({ record, last });
      }
      [endMs, isCovered] = [sinceMs, isCovered || sinceMs <= atMs];
    }
    if (covered !== null) return covered;
    for (const arrival of arrivals) {
      const origin = await this.traceBack(arrival.record.movedFrom!);
      if (origin !== null) return { origin, last: arrival.last };
    }
    return null;
  }

  /** Searches the run that ends with the source of a move, and the runs from which moves have led to it. */
  private async traceBack({ name, version }: NamedNumber): Promise<Origin | null> {
    const earlier: NamedNumber[] = [];
    let isFirst = true;
    for await (const row of versionsOfName(this.core, this.keyOf(name), version)) {
      // A source that has returned to its name is another file.
      if (row.isMarker || (isFirst && (numberOf(row) !== version || row.isLatest))) break;
      isFirst = false;
      const record = await this.read({ name, version: numberOf(row) });
      if (record !== null && writtenAt(record) <= this.atMs) return { name, record };
      if (record?.movedFrom !== undefined) earlier.push(record.movedFrom);
    }
    for (const source of earlier) {
      const origin = await this.traceBack(source);
      if (origin !== null) return origin;
    }
    return null;
  }

  /** Returns the name at which the file of a version exists, or was deleted. */
  private async presentName(start: NamedNumber): Promise<string> {
    for (let { name, version } = start; ; ) {
      for await (const row of versionsAfter(this.core, this.keyOf(name), version)) {
        if (row.isMarker) break;
        version = numberOf(row);
      }
      const target = (await this.read({ name, version }))?.movedTo;
      if (target === undefined) return name;
      ({ name, version } = target);
    }
  }

  /** Throws, so that the client repeats the page, if the version has just gone, or the owner has version 0.7.0. */
  private async rowOf({ name, version }: NamedNumber): Promise<RestorableVersion> {
    for (let cursor: string | null = ''; cursor !== null; ) {
      const page: Awaited<ReturnType<ObjectCore['index']['restorableVersions']>> =
        await this.core.index.restorableVersions({ ...this.range, prefix: `${name}\0`, cursor, version });
      const row = page.rows.filter((each) => 'name' in each).find((each) => each.version === version);
      if (row !== undefined) return row;
      cursor = page.next;
    }
    throw new ArchipelagoError('unavailable', `the index has not listed version ${version} of a moved file`);
  }

  private isSelected(name: string): boolean {
    return `${name}\0`.startsWith(this.range.prefix);
  }

  private keyOf(name: string): ObjectKey {
    return { account: this.range.account, container: this.range.container, name };
  }

  private read({ name, version }: NamedNumber): Promise<ObjectRecord | null> {
    return this.core.index.findVersion({ ...this.keyOf(name), version });
  }
}
