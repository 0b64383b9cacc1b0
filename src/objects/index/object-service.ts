/**
 * The rules for accounts, containers and objects. The owner of the object index applies them in serial atomic steps.
 * Each step reads all records that its decision depends on, including those for conditions and counts.
 */
import { ArchipelagoError, assert, type Clock, type Generation } from '../../base/index.ts';
import { type Decision, type Table, type TableEntry, toText } from '../../mapper/index.ts';
import type { Commit, ObjectCalls, PackedList, Refusal } from '../calls.ts';
import { type Attempt, type Committed, LISTED_AT_ONCE, REMOVED_AT_ONCE, type Refused, type Request } from '../calls.ts';
import {
  accountEntry,
  accountOf,
  bareEntry,
  containerEntry,
  containerOf,
  objectEntry,
  objectOf,
  snapshotTag,
  tombstoneOf,
} from '../codec.ts';
import { updateCounts } from '../core/changes.ts';
import { type Conditions, evaluateConditions } from '../core/conditions.ts';
import { mergeMetadata } from '../core/copies.ts';
import { headersProblem, mergeHeaders } from '../core/headers.ts';
import {
  accountKey,
  containerKey,
  containersOf,
  type ObjectKey,
  objectKey,
  objectsOf,
  parseExpiryKey,
  prefixEnd,
  RECEIPTS,
  snapshotKey,
  stampOf,
  TOMBSTONES,
  tombstoneKey,
} from '../core/keys.ts';
import { Listing, type ListQuery } from '../core/listing.ts';
import type { AccountRecord, ContainerRecord, Headers, ObjectRecord, Tombstone } from '../core/records.ts';
import { packList, type StoredRow } from '../packed-list.ts';
import { dueExpiries, unexpired, updateExpiryKeys } from './expiry.ts';
import { IndexClock } from './index-clock.ts';
import type { KeptSnapshots } from './kept-snapshots.ts';
import { Receipts } from './receipts.ts';
import { TOMBSTONE_MS, Tombstones } from './tombstones.ts';
import { KEPT_OPEN_MS } from './upload-generations.ts';

/**
 * An owner records its tenure only after this time, when it has closed the generations of all disk maps that previous
 * owners created.
 */
const RECORD_EVERY_MS = KEPT_OPEN_MS;

export interface ObjectServiceOptions {
  readonly table: Table;
  readonly clock: Clock;
  /** The epoch of this ownership. */
  readonly epoch: number;
  /** Called in the step that commits. A closed generation never reopens. */
  readonly isOpen: (generation: Generation) => boolean;
  readonly snapshots: KeptSnapshots;
  /**
   * Called in each step that makes the index grow, with the size of its new data. Throws `no-space` to refuse the step.
   */
  readonly admit?: (dataBytes: number) => void;
}

/** The records that a step on an object reads. */
interface StepRecords {
  readonly container: ContainerRecord | null;
  readonly object: ObjectRecord | null;
  /** Like `object`, but includes an expired object. */
  readonly before: ObjectRecord | null;
}

/** `after` is the object's new record, or null to remove it. Without `after`, nothing changes. */
interface Step<Result> {
  readonly result: Result;
  readonly after?: ObjectRecord | null;
}

export class ObjectService implements ObjectCalls {
  readonly tombstones: Tombstones;
  readonly options: ObjectServiceOptions;
  private readonly indexClock: IndexClock;
  private readonly receipts: Receipts;
  private recordedMs: number;

  constructor(options: ObjectServiceOptions) {
    this.options = options;
    this.indexClock = new IndexClock(options);
    this.receipts = new Receipts(options.table, this.indexClock);
    this.tombstones = new Tombstones(options, this.indexClock);
    this.recordedMs = this.indexClock.beganMs;
  }

  stamp(): string {
    return stampOf(this.indexClock.now());
  }

  async once({ attempt, name, request }: Request<'once'>): Promise<{ result: unknown } | null> {
    if (await this.receipts.hasExpired(attempt)) return null;
    return { result: await this[name](request as never, attempt) };
  }

  async look({ account, container, name }: Request<'look'>): ReturnType<ObjectCalls['look']> {
    const { table } = this.options;
    const [accountFound, containerFound, objectFound] = await Promise.all([
      table.get(accountKey(account)),
      container === null ? null : table.get(containerKey(account, container)),
      container === null || name === null ? null : table.get(objectKey({ account, container, name })),
    ]);
    return {
      account: accountOf(accountFound),
      container: containerOf(containerFound),
      object: this.unlessExpired(objectOf(objectFound)),
    };
  }

  containers({ account, query }: Request<'containers'>): Promise<PackedList> {
    return this.list(containersOf(account), query);
  }

  objects({ account, container, query }: Request<'objects'>): Promise<PackedList> {
    return this.list(objectsOf(account, container), query);
  }

  private async list(scope: Uint8Array, query: ListQuery): Promise<PackedList> {
    const listing = new Listing<StoredRow>(scope, { ...query, limit: Math.min(query.limit, LISTED_AT_ONCE) });
    for (let scan = listing.next(); scan !== null; scan = listing.next()) {
      const { entries, next } = await this.options.table.scanValues(scan);
      listing.take(
        entries.map(([key, record]) => ({ name: toText(key.slice(scope.length)), record })),
        next,
      );
    }
    return packList(listing.found);
  }

  changeAccount(
    { account, headers }: Request<'changeAccount'>,
    attempt: Attempt | null = null,
  ): Promise<Refused | null> {
    const key = accountKey(account);
    return this.receipts.change(attempt, [key], ([found = null]) => {
      const before = this.accountIn(found);
      const after = { ...before, headers: mergeHeaders(before.headers, headers) };
      if (headersProblem(after.headers) !== null) return done(refusal('too-many-headers'));
      if (found === null || hasGrown(before.headers, after.headers)) this.options.admit?.(0);
      return done(null, [accountEntry(key, after)]);
    });
  }

  changeContainer(
    { account, container, headers, mayCreate }: Request<'changeContainer'>,
    attempt: Attempt | null = null,
  ): Promise<Refused | { isNew: boolean }> {
    const [accountAt, containerAt] = [accountKey(account), containerKey(account, container)];
    return this.receipts.change<Refused | { isNew: boolean }>(
      attempt,
      [accountAt, containerAt],
      ([accountFound = null, containerFound = null]) => {
        const before = containerOf(containerFound);
        const isNew = before === null;
        if (isNew && !mayCreate) return done(refusal('no-container'));
        const now = this.options.clock.wallMs();
        const after: ContainerRecord = {
          ...(before ?? { objects: 0, bytes: 0, createdAtMs: now }),
          headers: mergeHeaders(before?.headers ?? {}, headers),
          modifiedAtMs: now,
        };
        if (headersProblem(after.headers) !== null) return done(refusal('too-many-headers'));
        if (isNew || hasGrown(before.headers, after.headers)) this.options.admit?.(0);
        const put = [containerEntry(containerAt, after)];
        const counted = this.accountIn(accountFound);
        if (isNew) put.push(accountEntry(accountAt, { ...counted, containers: counted.containers + 1 }));
        return done({ isNew }, put);
      },
    );
  }

  removeContainer(
    { account, container }: Request<'removeContainer'>,
    attempt: Attempt | null = null,
  ): Promise<Refused | null> {
    const [accountAt, containerAt] = [accountKey(account), containerKey(account, container)];
    return this.receipts.change(attempt, [accountAt, containerAt], ([accountFound = null, containerFound = null]) => {
      const before = containerOf(containerFound);
      if (before === null) return done(refusal('no-container'));
      if (before.objects > 0) return done(refusal('not-empty'));
      const counted = this.accountIn(accountFound);
      assert(counted.containers > 0, 'the account counts its container');
      return done(null, [accountEntry(accountAt, { ...counted, containers: counted.containers - 1 })], [containerAt]);
    });
  }

  commit(
    { size, blockBytes, blocks, etag, contentType, headers, deleteAt, ...request }: Request<'commit'>,
    attempt: Attempt | null = null,
  ): Promise<Refused | Committed> {
    const { upload, generation } = request;
    const isNamed = blocks.every((run) => run.generation === generation);
    assert(isNamed, 'all blocks of an upload are in one generation');
    return this.commitObject(request, attempt, null, (modifiedAtMs) => {
      this.options.admit?.(size);
      return {
        upload,
        size,
        blockBytes,
        blocks,
        snapshot: null,
        etag,
        contentType,
        headers: mergeHeaders({}, headers),
        deleteAt,
        modifiedAtMs,
      };
    });
  }

  copy(
    { from, fromConditions, isFresh, contentType, headers, deleteAt, ...request }: Request<'copy'>,
    attempt: Attempt | null = null,
  ): Promise<Refused | Committed> {
    const { upload } = request;
    return this.commitObject(request, attempt, from, (modifiedAtMs, source) => {
      if (source === null) return refusal('no-object');
      if (evaluateConditions(fromConditions, source) !== 'met') return refusal('unmet');
      // Each object must have its own snapshot.
      if (source.snapshot !== null)
        throw new ArchipelagoError('conflict', 'the source object has become a copy of a snapshot', {
          hint: 'copy it again',
        });
      const metadata = mergeMetadata({ isFresh, contentType, headers, deleteAt }, source);
      if (headersProblem(metadata.headers) !== null) return refusal('too-many-headers');
      this.options.admit?.(0);
      return { ...source, ...metadata, upload, modifiedAtMs };
    });
  }

  async copySnapshot(
    { snapshotId, headers, contentType, deleteAt, ...request }: Request<'copySnapshot'>,
    attempt: Attempt | null = null,
  ): Promise<Refused | Committed> {
    const { snapshots } = this.options;
    // The snapshot may have been removed after an earlier attempt succeeded.
    const kept = await snapshots.keep(snapshotId).catch((error: unknown) => {
      if (ArchipelagoError.from(error, 'copying a snapshot').code !== 'not-found') throw error;
      return null;
    });
    let isNamed = false;
    const result = await this.commitObject(request, attempt, null, (modifiedAtMs) => {
      if (kept === null) return refusal('no-object');
      this.options.admit?.(0);
      isNamed = true;
      const { id, root, sizeBytes: size, blockSizeBytes: blockBytes } = kept;
      const data = { size, blockBytes, blocks: [], snapshot: { id, root }, etag: snapshotTag(id) };
      return {
        upload: request.upload,
        ...data,
        contentType,
        headers: mergeHeaders({}, headers),
        deleteAt,
        modifiedAtMs,
      };
    }).catch(async (error: unknown) => {
      if (kept !== null && !isNamed && ArchipelagoError.from(error, 'copying a snapshot').code === 'no-space')
        await snapshots.drop([kept.id]);
      throw error;
    });
    // After another failure the outcome is unknown, and the next owner cleans up.
    if (kept !== null && !isNamed) await snapshots.drop([kept.id]);
    return result;
  }

  private commitObject(
    { upload, generation, conditions, inPlace, ...place }: Commit,
    attempt: Attempt | null,
    from: ObjectKey | null,
    recordOf: (modifiedAtMs: number, source: ObjectRecord | null) => ObjectRecord | Refused,
  ): Promise<Refused | Committed> {
    const sources = from === null ? [] : [objectKey(from)];
    const keys = [...sources, ...tombstoneKeys(place, upload, attempt)];
    return this.step<Refused | Committed>(place, attempt, keys, ({ container, before, object }, more) => {
      const [source = null, tombstone = null] = from === null ? [null, ...more] : more;
      // A retry without an id: only this request can have stored its upload.
      const done = before?.upload === upload ? before : tombstoneOf(tombstone);
      if (done !== null) return { result: committed(done) };
      if (!this.options.isOpen(generation)) return { result: refusal('closed') };
      if (container === null) return { result: refusal('no-container') };
      if (inPlace !== undefined && object?.etag !== inPlace.etag) return { result: refusal('unmet') };
      if (evaluateConditions(inPlace?.fromConditions ?? conditions, object) !== 'met')
        return { result: refusal('unmet') };
      const metadata = inPlace && mergeMetadata(inPlace, object!);
      if (metadata && headersProblem(metadata.headers) !== null) return { result: refusal('too-many-headers') };
      const record = recordOf(this.options.clock.wallMs(), this.unlessExpired(objectOf(source)));
      return 'refused' in record
        ? { result: record }
        : { result: committed(record), after: { ...record, ...metadata } };
    });
  }

  changeObject(
    { upload, headers, contentType, deleteAt, conditions, ...place }: Request<'changeObject'>,
    attempt: Attempt | null = null,
  ): Promise<Refused | Committed> {
    return this.step<Refused | Committed>(
      place,
      attempt,
      tombstoneKeys(place, upload, attempt),
      ({ object }, [entry = null]) => {
        const tombstone = matchingTombstone(entry, conditions);
        if (tombstone !== null) return { result: committed(tombstone) };
        if (object === null) return { result: refusal('no-object') };
        if (evaluateConditions(conditions, object) !== 'met') return { result: refusal('unmet') };
        const changed = {
          headers: mergeHeaders({}, headers),
          deleteAt,
          contentType: contentType ?? object.contentType,
        };
        if (
          hasGrown({ ...object.headers, type: object.contentType }, { ...changed.headers, type: changed.contentType })
        )
          this.options.admit?.(0);
        const after = { ...object, ...changed, modifiedAtMs: this.options.clock.wallMs() };
        return { result: committed(after), after };
      },
    );
  }

  remove({ upload, conditions, ...place }: Request<'remove'>, attempt: Attempt | null = null): Promise<Refused | null> {
    return this.step<Refused | null>(
      place,
      attempt,
      tombstoneKeys(place, upload, attempt),
      ({ object }, [entry = null]) => {
        return matchingTombstone(entry, conditions) === null ? decideRemoval(object, conditions) : { result: null };
      },
    );
  }

  async removeAll(
    { account, doomed: targets }: Request<'removeAll'>,
    attempt: Attempt | null = null,
  ): Promise<(Refused | null)[]> {
    assert(targets.length <= REMOVED_AT_ONCE, 'a bulk delete is within its limit');
    // Each target has a step of its own, and therefore a receipt of its own.
    const partOf = (index: number) => attempt && { ...attempt, id: `${attempt.id}.${index}` };
    const objects = targets.map(({ container, name }, index) => {
      return name === null
        ? null
        : this.step<Refused | null>({ account, container, name }, partOf(index), [], ({ object }) =>
            decideRemoval(object, {}),
          );
    });
    const results = await Promise.all(objects);
    // Containers come last, so one request can remove a container together with its objects.
    for (const [index, { container, name }] of targets.entries())
      if (name === null) results[index] = await this.removeContainer({ account, container }, partOf(index));
    return results;
  }

  /**
   * Removes expired objects, and tombstones that had expired at `atMs`, scanning up to `limit` of each. Returns true if
   * more work is due: the caller must then yield to requests and call again.
   */
  async sweep(limit: number, atMs: number): Promise<boolean> {
    const { table, clock } = this.options;
    const over = await dueExpiries(table, clock.wallMs(), limit);
    await Promise.all(over.entries.map(({ key }) => this.expire(key)));
    return (await this.tombstones.purgeExpired(limit, atMs)) || over.next !== null;
  }

  /**
   * Records the time until `atMs` for later owners, and removes expired receipts. An index in which nothing ages stays
   * unchanged. Needs feature level 4, and generations that were unneeded at `atMs` must have been closed.
   */
  async recordTime(atMs: number): Promise<void> {
    if (atMs - this.recordedMs < RECORD_EVERY_MS) return;
    const scans = await Promise.all(
      [TOMBSTONES, RECEIPTS].map((from) => this.options.table.scanValues({ from, to: prefixEnd(from), limit: 1 })),
    );
    if (scans.every(({ entries, next }) => entries.length === 0 && next === null)) return;
    await this.indexClock.record(atMs, TOMBSTONE_MS);
    this.recordedMs = atMs;
    await this.receipts.removeExpired(atMs);
  }

  private expire(key: Uint8Array): Promise<null> {
    const { seconds, place } = parseExpiryKey(key);
    return this.step(place, null, [], ({ before }) =>
      before?.deleteAt === seconds ? { result: null, after: null } : { result: null },
    );
  }

  /** Runs one atomic step on an object, together with its counts, tombstone, snapshot reference and expiry key. */
  private step<Result>(
    place: ObjectKey,
    attempt: Attempt | null,
    more: readonly Uint8Array[],
    decide: (found: StepRecords, more: readonly (TableEntry | null)[]) => Step<Result>,
  ): Promise<Result> {
    const [accountAt, containerAt, objectAt] = [
      accountKey(place.account),
      containerKey(place.account, place.container),
      objectKey(place),
    ];
    const keys = [accountAt, containerAt, objectAt, ...more];
    return this.receipts.change(attempt, keys, ([account = null, counting = null, there = null, ...rest]) => {
      const [container, before] = [containerOf(counting), objectOf(there)];
      const { result, after } = decide({ container, before, object: this.unlessExpired(before) }, rest);
      if (after === undefined) return done(result);
      assert(container !== null, 'an object is in a container');
      const put = after === null ? [] : [objectEntry(objectAt, after)];
      const remove = after === null ? [objectAt] : [];
      if (before === null || after === null || before.size !== after.size) {
        const counted = updateCounts({ account: this.accountIn(account), container }, before, after);
        put.push(accountEntry(accountAt, counted.account), containerEntry(containerAt, counted.container));
      }
      if (before !== null && before.upload !== after?.upload) put.push(this.tombstones.entryFor(place, before));
      if (after !== null && after.snapshot !== null && after.snapshot.id !== before?.snapshot?.id)
        put.push(bareEntry(snapshotKey(after.snapshot.id)));
      updateExpiryKeys(place, [before, after], { put, remove });
      return done(result, put, remove);
    });
  }

  /** An account gets its record with the first change that must be stored. */
  private accountIn(entry: TableEntry | null): AccountRecord {
    return (
      accountOf(entry) ?? { containers: 0, objects: 0, bytes: 0, createdAtMs: this.options.clock.wallMs(), headers: {} }
    );
  }

  private unlessExpired(object: ObjectRecord | null): ObjectRecord | null {
    return unexpired(object, this.options.clock.wallMs());
  }
}

/** A request without an id is recognized by a tombstone instead of a receipt. */
function tombstoneKeys(place: ObjectKey, upload: string, attempt: Attempt | null): Uint8Array[] {
  return attempt === null ? [tombstoneKey(place, upload)] : [];
}

/** Returns the tombstone only if a request with these conditions could have been applied to its object. */
function matchingTombstone(entry: TableEntry | null, { match }: Conditions): Tombstone | null {
  const tombstone = tombstoneOf(entry);
  return match === undefined || evaluateConditions({ match }, tombstone) === 'met' ? tombstone : null;
}

/** Metadata that does not grow can be changed on a full store, so that access can be revoked there. */
function hasGrown(before: Headers, after: Headers): boolean {
  return Buffer.byteLength(JSON.stringify(after)) > Buffer.byteLength(JSON.stringify(before));
}

function decideRemoval(object: ObjectRecord | null, conditions: Conditions): Step<Refused | null> {
  if (object === null) return { result: refusal('no-object') };
  return evaluateConditions(conditions, object) === 'met'
    ? { result: null, after: null }
    : { result: refusal('unmet') };
}

function done<Result>(
  result: Result,
  put: readonly TableEntry[] = [],
  remove: readonly Uint8Array[] = [],
): Decision<Result> {
  return { result, put, remove };
}

function refusal(refused: Refusal): Refused {
  return { refused };
}

function committed({ etag, modifiedAtMs }: Committed): Committed {
  return { etag, modifiedAtMs };
}
