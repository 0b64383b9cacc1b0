/**
 * The rules of accounts, containers and objects. The owner of a table runs them, one step after the other: whatever a
 * step decides by, conditions and counters too, it reads in that step.
 */
import { ArchipelagoError, assert, type Clock, type Generation, type VolumeId } from '../base/index.ts';
import { type Decision, type Table, type TableEntry, toText } from '../mapper/index.ts';
import type { VolumeRecord } from '../registry/index.ts';
import {
  type Attempt,
  type Commit,
  type Committed,
  type ContainerChange,
  type CopyCommit,
  type DiskLayout,
  type DiskQuery,
  type Doomed,
  type Found,
  type LayOut,
  LISTED_AT_ONCE,
  type ObjectCalls,
  type ObjectChange,
  type ObjectRemoval,
  type OnceRequest,
  type PackedList,
  REMOVED_AT_ONCE,
  type Refusal,
  type Refused,
  type SnapshotCopy,
  type SnapshotDisk,
  type UploadCommit,
} from './calls.ts';
import {
  accountEntry,
  accountOf,
  bareEntry,
  containerEntry,
  containerOf,
  diskEntry,
  diskOf,
  graveEntry,
  graveOf,
  objectEntry,
  objectOf,
  snapshotTag,
} from './codec.ts';
import { recounted } from './core/changes.ts';
import { type Conditions, judge } from './core/conditions.ts';
import { copiedMetadata } from './core/copies.ts';
import { headersProblem, merged } from './core/headers.ts';
import {
  accountKey,
  behind,
  buriedAt,
  containerKey,
  containersOf,
  diskKey,
  EXPIRIES,
  expiriesFrom,
  expiryKey,
  expiryOf,
  GRAVES,
  graveKey,
  objectKey,
  objectsOf,
  type Place,
  RECEIPTS,
  SNAPSHOTS,
  snapshotAt,
  snapshotKey,
  stampOf,
} from './core/keys.ts';
import { Listing, type ListQuery } from './core/listing.ts';
import type { AccountRecord, ContainerRecord, Grave, Headers, ObjectRecord } from './core/records.ts';
import { IndexClock, isAfter } from './index-clock.ts';
import { packList, type StoredRow } from './packed-list.ts';
import { Receipts } from './receipts.ts';
import { KEPT_OPEN_MS } from './upload-generations.ts';

/** As long as a download may take, and longer than anybody repeats an upload. */
const GRAVE_MS = 2 * 3_600_000;
const READINGS = ['auto', 'raw'] as const;
/** Graves are in no order of time, so all of them are looked at. */
const WALK_EVERY_MS = 10 * 60_000;
/**
 * An owner records its tenure only after this time, when it has closed the generations of all disk maps that previous
 * owners made.
 */
const RECORD_EVERY_MS = KEPT_OPEN_MS;

export interface ObjectServiceOptions {
  readonly table: Table;
  readonly clock: Clock;
  /** Under which the table is owned. */
  readonly epoch: number;
  /** Asked in the step that commits: a generation that is closed before it stays so. */
  readonly isOpen: (generation: Generation) => boolean;
  readonly snapshots: KeptSnapshots;
  /**
   * Called in each step that makes the index grow, with the size of its new data. Throws `no-space` to refuse the step.
   */
  readonly admit?: (dataBytes: number) => void;
}

/** Snapshots that the registry has for objects. */
export interface KeptSnapshots {
  /** Makes one that has what another has. */
  keep(snapshotId: VolumeId): Promise<Pick<VolumeRecord, 'id' | 'root' | 'sizeBytes' | 'blockSizeBytes'>>;
  drop(snapshots: readonly VolumeId[]): Promise<unknown>;
  /**
   * Drops those that owners before have made, with ids from `from` up to `to`, which is not among them or null for no
   * end, except `named`.
   */
  dropUnnamed(from: VolumeId, to: VolumeId | null, named: readonly VolumeId[]): Promise<unknown>;
}

/** What a step on an object finds. */
interface Surroundings extends Omit<Found, 'account'> {
  /** The same as `object`, also when its time has come. */
  readonly before: ObjectRecord | null;
}

/** `after` is what becomes of the object, null that it is removed; without it nothing is changed. */
interface Step<Result> {
  readonly result: Result;
  readonly after?: ObjectRecord | null;
}

export class ObjectService implements ObjectCalls {
  private readonly options: ObjectServiceOptions;
  private readonly indexClock: IndexClock;
  private readonly receipts: Receipts;
  private recordedMs: number;
  /** Where the walk over the graves goes on. */
  private nextGrave: Uint8Array = GRAVES;
  private nextWalkMs = 0;

  constructor(options: ObjectServiceOptions) {
    this.options = options;
    this.indexClock = new IndexClock(options);
    this.receipts = new Receipts(options.table, this.indexClock);
    this.recordedMs = this.indexClock.beganMs;
  }

  stamp(): string {
    return stampOf(this.indexClock.now());
  }

  async once({ attempt, name, request }: OnceRequest): Promise<{ result: unknown } | null> {
    if (await this.receipts.hasExpired(attempt)) return null;
    return { result: await this[name](request as never, attempt) };
  }

  async look({
    account,
    container,
    name,
  }: {
    account: string;
    container: string | null;
    name: string | null;
  }): Promise<Found> {
    const { table } = this.options;
    const [accountFound, containerFound, objectFound] = await Promise.all([
      table.get(accountKey(account)),
      container === null ? null : table.get(containerKey(account, container)),
      container === null || name === null ? null : table.get(objectKey({ account, container, name })),
    ]);
    return {
      account: accountOf(accountFound),
      container: containerOf(containerFound),
      object: this.living(objectOf(objectFound)),
    };
  }

  containers({ account, query }: { account: string; query: ListQuery }): Promise<PackedList> {
    return this.list(containersOf(account), query);
  }

  objects({
    account,
    container,
    query,
  }: {
    account: string;
    container: string;
    query: ListQuery;
  }): Promise<PackedList> {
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
    { account, headers }: { account: string; headers: Headers },
    attempt: Attempt | null = null,
  ): Promise<Refused | null> {
    const key = accountKey(account);
    return this.receipts.change(attempt, [key], ([found = null]) => {
      const before = this.accountIn(found);
      const after = { ...before, headers: merged(before.headers, headers) };
      if (headersProblem(after.headers) !== null) return done(refusal('too-many-headers'));
      if (found === null || hasGrown(before.headers, after.headers)) this.options.admit?.(0);
      return done(null, [accountEntry(key, after)]);
    });
  }

  changeContainer(
    { account, container, headers, mayCreate }: ContainerChange,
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
          headers: merged(before?.headers ?? {}, headers),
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
    { account, container }: { account: string; container: string },
    attempt: Attempt | null = null,
  ): Promise<Refused | null> {
    const [accountAt, containerAt] = [accountKey(account), containerKey(account, container)];
    return this.receipts.change(attempt, [accountAt, containerAt], ([accountFound = null, containerFound = null]) => {
      const before = containerOf(containerFound);
      if (before === null) return done(refusal('no-container'));
      if (before.objects > 0) return done(refusal('not-empty'));
      const counted = this.accountIn(accountFound);
      assert(counted.containers > 0, 'a container is counted');
      return done(null, [accountEntry(accountAt, { ...counted, containers: counted.containers - 1 })], [containerAt]);
    });
  }

  commit(
    { size, blockBytes, blocks, etag, contentType, headers, deleteAt, ...request }: UploadCommit,
    attempt: Attempt | null = null,
  ): Promise<Refused | Committed> {
    const { upload, generation } = request;
    const isNamed = blocks.every((run) => run.generation === generation);
    assert(isNamed, 'an upload has its names of one generation');
    return this.make(request, attempt, null, (modifiedAtMs) => {
      this.options.admit?.(size);
      return {
        upload,
        size,
        blockBytes,
        blocks,
        snapshot: null,
        etag,
        contentType,
        headers: merged({}, headers),
        deleteAt,
        modifiedAtMs,
      };
    });
  }

  copy(
    { from, fromConditions, isFresh, contentType, headers, deleteAt, ...request }: CopyCommit,
    attempt: Attempt | null = null,
  ): Promise<Refused | Committed> {
    const { upload } = request;
    return this.make(request, attempt, from, (modifiedAtMs, source) => {
      if (source === null) return refusal('no-object');
      if (judge(fromConditions, source) !== 'met') return refusal('unmet');
      // Each object has a snapshot of its own.
      if (source.snapshot !== null)
        throw new ArchipelagoError('conflict', 'the file has become a copy of a snapshot', { hint: 'copy it again' });
      const metadata = copiedMetadata({ isFresh, contentType, headers, deleteAt }, source);
      if (headersProblem(metadata.headers) !== null) return refusal('too-many-headers');
      this.options.admit?.(0);
      return { ...source, ...metadata, upload, modifiedAtMs };
    });
  }

  async copySnapshot(
    { snapshotId, headers, contentType, deleteAt, ...request }: SnapshotCopy,
    attempt: Attempt | null = null,
  ): Promise<Refused | Committed> {
    const { snapshots } = this.options;
    // It may be gone since this was asked first, and done.
    const kept = await snapshots.keep(snapshotId).catch((error: unknown) => {
      if (ArchipelagoError.from(error, 'copying a snapshot').code !== 'not-found') throw error;
      return null;
    });
    let isNamed = false;
    const answer = await this.make(request, attempt, null, (modifiedAtMs) => {
      if (kept === null) return refusal('no-object');
      this.options.admit?.(0);
      isNamed = true;
      const { id, root, sizeBytes: size, blockSizeBytes: blockBytes } = kept;
      const data = { size, blockBytes, blocks: [], snapshot: { id, root }, etag: snapshotTag(id) };
      return { upload: request.upload, ...data, contentType, headers: merged({}, headers), deleteAt, modifiedAtMs };
    }).catch(async (error: unknown) => {
      if (kept !== null && !isNamed && ArchipelagoError.from(error, 'copying a snapshot').code === 'no-space')
        await snapshots.drop([kept.id]);
      throw error;
    });
    // After another failure the outcome is unknown, and the next owner cleans up.
    if (kept !== null && !isNamed) await snapshots.drop([kept.id]);
    return answer;
  }

  /** To be called once, early in an ownership: owners before may have died over a copy. */
  async dropUnnamedSnapshots(): Promise<void> {
    const { table, snapshots } = this.options;
    let first = 0 as VolumeId;
    for (let from: Uint8Array | null = SNAPSHOTS; from !== null; ) {
      const { entries, next } = await table.scan({ from, to: behind(SNAPSHOTS), limit: LISTED_AT_ONCE });
      const named = entries.map(({ key }) => snapshotAt(key));
      const end = next === null ? null : (((named.at(-1) ?? first - 1) + 1) as VolumeId);
      await snapshots.dropUnnamed(first, end, named);
      first = end ?? first;
      from = next;
    }
  }

  private make(
    { upload, generation, conditions, inPlace, ...place }: Commit,
    attempt: Attempt | null,
    from: Place | null,
    recordOf: (modifiedAtMs: number, source: ObjectRecord | null) => ObjectRecord | Refused,
  ): Promise<Refused | Committed> {
    const sources = from === null ? [] : [objectKey(from)];
    const keys = [...sources, ...tombstoneKeys(place, upload, attempt)];
    return this.step<Refused | Committed>(place, attempt, keys, ({ container, before, object }, more) => {
      const [source = null, grave = null] = from === null ? [null, ...more] : more;
      // A retry without an id: only this request can have stored its upload.
      const done = before?.upload === upload ? before : graveOf(grave);
      if (done !== null) return { result: committed(done) };
      if (!this.options.isOpen(generation)) return { result: refusal('closed') };
      if (container === null) return { result: refusal('no-container') };
      if (inPlace !== undefined && object?.etag !== inPlace.etag) return { result: refusal('unmet') };
      if (judge(inPlace?.fromConditions ?? conditions, object) !== 'met') return { result: refusal('unmet') };
      const metadata = inPlace && copiedMetadata(inPlace, object!);
      if (metadata && headersProblem(metadata.headers) !== null) return { result: refusal('too-many-headers') };
      const made = recordOf(this.options.clock.wallMs(), this.living(objectOf(source)));
      return 'refused' in made ? { result: made } : { result: committed(made), after: { ...made, ...metadata } };
    });
  }

  changeObject(
    { upload, headers, contentType, deleteAt, conditions, ...place }: ObjectChange,
    attempt: Attempt | null = null,
  ): Promise<Refused | Committed> {
    return this.step<Refused | Committed>(
      place,
      attempt,
      tombstoneKeys(place, upload, attempt),
      ({ object }, [entry = null]) => {
        const grave = matchingTombstone(entry, conditions);
        if (grave !== null) return { result: committed(grave) };
        if (object === null) return { result: refusal('no-object') };
        if (judge(conditions, object) !== 'met') return { result: refusal('unmet') };
        const changed = { headers: merged({}, headers), deleteAt, contentType: contentType ?? object.contentType };
        if (
          hasGrown({ ...object.headers, type: object.contentType }, { ...changed.headers, type: changed.contentType })
        )
          this.options.admit?.(0);
        const after = { ...object, ...changed, modifiedAtMs: this.options.clock.wallMs() };
        return { result: committed(after), after };
      },
    );
  }

  remove({ upload, conditions, ...place }: ObjectRemoval, attempt: Attempt | null = null): Promise<Refused | null> {
    return this.step<Refused | null>(
      place,
      attempt,
      tombstoneKeys(place, upload, attempt),
      ({ object }, [entry = null]) => {
        return matchingTombstone(entry, conditions) === null ? removed(object, conditions) : { result: null };
      },
    );
  }

  async removeAll(
    { account, doomed }: { account: string; doomed: readonly Doomed[] },
    attempt: Attempt | null = null,
  ): Promise<(Refused | null)[]> {
    assert(doomed.length <= REMOVED_AT_ONCE, 'a request has an end');
    // Each target has a step of its own, and therefore a receipt of its own.
    const partOf = (place: number) => attempt && { ...attempt, id: `${attempt.id}.${place}` };
    const objects = doomed.map(({ container, name }, place) => {
      return name === null
        ? null
        : this.step<Refused | null>({ account, container, name }, partOf(place), [], ({ object }) =>
            removed(object, {}),
          );
    });
    const answers = await Promise.all(objects);
    // Whoever removes all objects of a container may name it too.
    for (const [place, { container, name }] of doomed.entries())
      if (name === null) answers[place] = await this.removeContainer({ account, container }, partOf(place));
    return answers;
  }

  /** The disk that is in an object; null where nobody has wanted one yet. */
  async disk({ reading, ...place }: DiskQuery): Promise<DiskLayout | SnapshotDisk | null> {
    const { object } = await this.look(place);
    if (object === null)
      throw new ArchipelagoError('not-found', `there is no file /${place.account}/${place.container}/${place.name}`);
    const { size, blockBytes, snapshot, upload } = object;
    if (snapshot !== null) return { size, blockBytes, root: snapshot.root };
    return diskOf(await this.options.table.get(diskKey(place, upload, reading)));
  }

  layOut({ upload, reading, disk, ...place }: LayOut): Promise<Refused | null> {
    const [objectAt, diskAt] = [objectKey(place), diskKey(place, upload, reading)];
    return this.options.table.change([objectAt, diskAt], ([there = null, before = null]) => {
      const object = this.living(objectOf(there));
      if (object?.upload !== upload) return done(refusal('no-object'));
      // Volumes may have begun there.
      if (before !== null) return done(null);
      if (disk === null) return done(null, [diskEntry(diskAt, object)]);
      return this.options.isOpen(disk.generation) ? done(null, [diskEntry(diskAt, disk)]) : done(refusal('closed'));
    });
  }

  /**
   * Removes objects whose time has come, and graves that were old enough at `atMs`; looks at up to `limit` of each.
   * True while there is more to look at now: then it is to be called again, when others have had their turn.
   */
  async sweep(limit: number, atMs: number): Promise<boolean> {
    const { table, clock } = this.options;
    const over = await table.scan({ from: EXPIRIES, to: expiriesFrom(Math.floor(clock.wallMs() / 1000) + 1), limit });
    await Promise.all(over.entries.map(({ key }) => this.expire(key)));
    return (await this.walkGraves(limit, atMs)) || over.next !== null;
  }

  private async walkGraves(limit: number, atMs: number): Promise<boolean> {
    const { table, clock } = this.options;
    if (clock.nowMs() < this.nextWalkMs) return false;
    const { entries, next } = await table.scan({ from: this.nextGrave, to: behind(GRAVES), limit });
    const newestExpired = await this.indexClock.before(GRAVE_MS, atMs);
    await this.dig(
      entries.filter((entry) => !isAfter(graveOf(entry)!, newestExpired)),
      () => null,
    );
    this.nextGrave = next ?? GRAVES;
    if (next === null) this.nextWalkMs = clock.nowMs() + WALK_EVERY_MS;
    return next !== null;
  }

  /**
   * Records the time until `atMs` for later owners, and removes expired receipts. An index in which nothing ages stays
   * unchanged. Needs feature level 4, and generations that were unneeded at `atMs` must have been closed.
   */
  async recordTime(atMs: number): Promise<void> {
    if (atMs - this.recordedMs < RECORD_EVERY_MS) return;
    const scans = await Promise.all(
      [GRAVES, RECEIPTS].map((from) => this.options.table.scanValues({ from, to: behind(from), limit: 1 })),
    );
    if (scans.every(({ entries, next }) => entries.length === 0 && next === null)) return;
    await this.indexClock.record(atMs, GRAVE_MS);
    this.recordedMs = atMs;
    await this.receipts.removeExpired(atMs);
  }

  /** Gives up what is in graves from before `atMs`. What tells a repeated upload from a new one stays. */
  async emptyGraves(atMs: number): Promise<void> {
    for (let from: Uint8Array | null = GRAVES; from !== null; ) {
      const { entries, next } = await this.options.table.scan({ from, to: behind(GRAVES), limit: LISTED_AT_ONCE });
      const full = entries.filter((entry) => {
        const grave = graveOf(entry)!;
        return (
          (entry.blocks.length > 0 || grave.snapshot !== null) && isAfter({ epoch: this.options.epoch, atMs }, grave)
        );
      });
      await this.dig(full, (entry) => graveEntry(entry.key, { ...graveOf(entry)!, snapshot: null }, []));
      from = next;
    }
  }

  /** `left` says what becomes of each; the disks that were in them go. */
  private async dig(graves: readonly TableEntry[], left: (grave: TableEntry) => TableEntry | null): Promise<void> {
    if (graves.length === 0) return;
    const disks = graves.flatMap(({ key }) => {
      const { place, upload } = buriedAt(key);
      return READINGS.map((reading) => diskKey(place, upload, reading));
    });
    const snapshots = graves.flatMap((entry) => graveOf(entry)?.snapshot ?? []);
    const keys = [...graves.map(({ key }) => key), ...disks, ...snapshots.map(snapshotKey)];
    await this.options.table.change(keys, (found) => {
      const there = found.filter((entry) => entry !== null);
      const isGrave = ({ key }: TableEntry) => key[0] === GRAVES[0];
      const put = there.filter(isGrave).flatMap((grave) => left(grave) ?? []);
      const kept = new Set(put.map(({ key }) => key));
      return done(
        null,
        put,
        there.map(({ key }) => key).filter((key) => !kept.has(key)),
      );
    });
    // Named no more, so nobody needs them. Where that fails, the next owner sees to it.
    if (snapshots.length > 0) await this.options.snapshots.drop(snapshots);
  }

  private expire(key: Uint8Array): Promise<null> {
    const { seconds, place } = expiryOf(key);
    return this.step(place, null, [], ({ before }) =>
      before?.deleteAt === seconds ? { result: null, after: null } : { result: null },
    );
  }

  /** One step on an object, and on all that follows from it. */
  private step<Result>(
    place: Place,
    attempt: Attempt | null,
    more: readonly Uint8Array[],
    decide: (found: Surroundings, more: readonly (TableEntry | null)[]) => Step<Result>,
  ): Promise<Result> {
    const [accountAt, containerAt, objectAt] = [
      accountKey(place.account),
      containerKey(place.account, place.container),
      objectKey(place),
    ];
    const keys = [accountAt, containerAt, objectAt, ...more];
    return this.receipts.change(attempt, keys, ([account = null, counting = null, there = null, ...rest]) => {
      const [container, before] = [containerOf(counting), objectOf(there)];
      const { result, after } = decide({ container, before, object: this.living(before) }, rest);
      if (after === undefined) return done(result);
      assert(container !== null, 'an object is in a container');
      const put = after === null ? [] : [objectEntry(objectAt, after)];
      const remove = after === null ? [objectAt] : [];
      if (before === null || after === null || before.size !== after.size) {
        const counted = recounted({ account: this.accountIn(account), container }, before, after);
        put.push(accountEntry(accountAt, counted.account), containerEntry(containerAt, counted.container));
      }
      if (before !== null && before.upload !== after?.upload) put.push(this.graveOf(place, before));
      if (after !== null && after.snapshot !== null && after.snapshot.id !== before?.snapshot?.id)
        put.push(bareEntry(snapshotKey(after.snapshot.id)));
      const [was, is] = [before?.deleteAt ?? null, after?.deleteAt ?? null];
      if (was !== null && was !== is) remove.push(expiryKey(was, place));
      if (is !== null && is !== was) put.push(bareEntry(expiryKey(is, place)));
      return done(result, put, remove);
    });
  }

  private graveOf(place: Place, { upload, etag, modifiedAtMs, blocks, snapshot }: ObjectRecord): TableEntry {
    return graveEntry(
      graveKey(place, upload),
      { ...this.indexClock.now(), snapshot: snapshot?.id ?? null, etag, modifiedAtMs },
      blocks,
    );
  }

  /** An account has a record from the first that is to be kept of it. */
  private accountIn(entry: TableEntry | null): AccountRecord {
    return (
      accountOf(entry) ?? { containers: 0, objects: 0, bytes: 0, createdAtMs: this.options.clock.wallMs(), headers: {} }
    );
  }

  /**
   * Null for an object whose time has come, which `sweep` has not seen yet. That is a time of wall clocks, as clients
   * give it.
   */
  private living(object: ObjectRecord | null): ObjectRecord | null {
    return object === null || object.deleteAt === null || object.deleteAt * 1000 > this.options.clock.wallMs()
      ? object
      : null;
  }
}

/** A request without an id is recognized by a tombstone instead of a receipt. */
function tombstoneKeys(place: Place, upload: string, attempt: Attempt | null): Uint8Array[] {
  return attempt === null ? [graveKey(place, upload)] : [];
}

/** Null unless a request with these conditions can have been applied to the object that the tombstone is of. */
function matchingTombstone(entry: TableEntry | null, { match }: Conditions): Grave | null {
  const grave = graveOf(entry);
  return match === undefined || judge({ match }, grave) === 'met' ? grave : null;
}

/** Metadata that does not grow can be changed on a full store, so that access can be revoked there. */
function hasGrown(before: Headers, after: Headers): boolean {
  return Buffer.byteLength(JSON.stringify(after)) > Buffer.byteLength(JSON.stringify(before));
}

function removed(object: ObjectRecord | null, conditions: Conditions): Step<Refused | null> {
  if (object === null) return { result: refusal('no-object') };
  return judge(conditions, object) === 'met' ? { result: null, after: null } : { result: refusal('unmet') };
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
