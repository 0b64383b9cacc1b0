/**
 * The rules for accounts, containers and objects. The owner of the object index applies them in serial atomic steps.
 * Each step reads all records that its decision depends on, including those for conditions and counts.
 */

import { ArchipelagoError, assert, type Clock } from '../../base/index.ts';
import { type Table, type TableEntry, toText } from '../../mapper/index.ts';
import type { Commit, NewContent, ObjectCalls, PackedList, Refusal } from '../calls.ts';
import {
  type Attempt,
  type Committed,
  LISTED_AT_ONCE,
  REMOVED_AT_ONCE,
  type Refused,
  type Removed,
  type Request,
} from '../calls.ts';
import { accountOf, containerOf } from '../codec.ts';
import { type Conditions, evaluateConditions } from '../core/conditions.ts';
import { mergeMetadata } from '../core/copies.ts';
import { hasGrown, headersProblem, mergeHeaders } from '../core/headers.ts';
import {
  accountKey,
  containerKey,
  containersOf,
  listKey,
  type ObjectKey,
  objectKey,
  objectsOf,
  parseExpiryKey,
  prefixEnd,
  RECEIPTS,
  stampOf,
  TOMBSTONES,
  tombstoneKey,
} from '../core/keys.ts';
import { Listing, type ListQuery } from '../core/listing.ts';
import { changesSegments, isManifest } from '../core/manifests.ts';
import { hasPieces, lengthOf } from '../core/pieces.ts';
import type { ObjectBlocks, ObjectRecord, Tombstone } from '../core/records.ts';
import { idOf, type VersionId } from '../core/versions.ts';
import { objectOf, snapshotTag, tombstoneOf, versionFieldsOf } from '../object-codec.ts';
import { packList, type StoredRow } from '../packed-list.ts';
import { ShareIndex } from '../sharing/share-index.ts';
import { changeSharing, isWritableByShare } from '../sharing/share-steps.ts';
import { changeAccount, changeContainer, removeContainer } from './container-changes.ts';
import { convertObject } from './conversion.ts';
import { dueExpiries, unexpired } from './expiry.ts';
import { HashClaims } from './hash-claims.ts';
import { HashIndex, newPieceKeys } from './hash-index.ts';
import { IndexClock } from './index-clock.ts';
import type { KeptSnapshots } from './kept-snapshots.ts';
import { readVersion, versionKeys } from './old-versions.ts';
import { PieceLists } from './piece-lists.ts';
import { PostedBlocks } from './posted-blocks.ts';
import { isFull } from './quotas.ts';
import { Receipts } from './receipts.ts';
import { type ObjectState, objectKeys, readObject, replaceObject } from './replace-object.ts';
import { type Step, type StepOptions, Steps } from './step.ts';
import { StoredHashmaps } from './stored-hashmaps.ts';
import { TOMBSTONE_MS, Tombstones } from './tombstones.ts';
import { KEPT_OPEN_MS } from './upload-generations.ts';
import { listVersions } from './version-listing.ts';
import { removeVersion } from './version-removal.ts';

/**
 * An owner records its tenure only after this time, when it has closed the generations of all disk maps that previous
 * owners created.
 */
const RECORD_EVERY_MS = KEPT_OPEN_MS;

export interface ObjectServiceOptions extends StepOptions {
  readonly table: Table;
  readonly clock: Clock;
  /** Set where every request of feature level 4 has an id. See `mayRepeat`. */
  readonly expectsIds?: true;
  readonly snapshots: KeptSnapshots;
}

export class ObjectService implements ObjectCalls {
  readonly options: ObjectServiceOptions;
  readonly clock: Clock;
  readonly steps: Steps;
  readonly hashes: HashIndex;
  readonly hashmaps: StoredHashmaps;
  readonly lists: PieceLists;
  readonly tombstones: Tombstones;
  private readonly shares: ShareIndex;
  readonly posted: PostedBlocks;
  private readonly claims: HashClaims;
  private readonly indexClock: IndexClock;
  private readonly receipts: Receipts;
  private recordedMs: number;

  constructor(options: ObjectServiceOptions) {
    const { table } = options;
    this.options = options;
    this.clock = options.clock;
    this.indexClock = new IndexClock(options);
    this.receipts = new Receipts(table, this.indexClock);
    this.steps = new Steps(this.receipts, options);
    this.hashes = new HashIndex(table, this.steps);
    this.claims = new HashClaims(this.hashes, this.clock);
    this.hashmaps = new StoredHashmaps(table, this.steps);
    this.lists = new PieceLists(table, this.steps, this.hashes);
    this.tombstones = new Tombstones(options, this.indexClock, this.steps, this.lists);
    this.posted = new PostedBlocks(options, this.steps, this.hashes);
    this.shares = new ShareIndex(options, this.steps);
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

  objects({ account, container, query, reader }: Request<'objects'>): Promise<PackedList> {
    if (reader !== undefined) return this.shares.queries.objects({ account, container }, reader, query);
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

  appendPieces = (request: Request<'appendPieces'>) =>
    this.lists.append(request).finally(() => this.claims.release(request.pieces));
  pieces = (request: Request<'pieces'>) => this.lists.page(request);
  findBlock = (request: Request<'findBlock'>) => this.hashes.find(request);
  claimBlocks = (request: Request<'claimBlocks'>) => this.claims.claim(request);
  forgetBlock = (request: Request<'forgetBlock'>) => this.hashes.forget(request);
  postBlock = (request: Request<'postBlock'>, attempt: Attempt | null = null) => this.posted.post(request, attempt);
  findHashes = (request: Request<'findHashes'>) => this.posted.find(request);
  reserveBlocks = (request: Request<'reserveBlocks'>) => this.posted.reserve(request);
  takeBlocks = (request: Request<'takeBlocks'>) => this.posted.take(request);
  forgetPosted = (request: Request<'forgetPosted'>) => this.posted.forget(request);
  endTenancy = (request: Request<'endTenancy'>) => this.posted.endTenancy(request);
  hashmapPage = (request: Request<'hashmapPage'>) => this.hashmaps.page(request);
  storeHashmapPage = (request: Request<'storeHashmapPage'>) => this.hashmaps.store(request);
  convertObject = (request: Request<'convertObject'>): Promise<Refused | null> => convertObject(this, request);

  lookShared = (request: Request<'lookShared'>) => this.shares.queries.look(request, this.look(request));
  findLink = (request: Request<'findLink'>) => this.shares.queries.link(request);
  sharedPaths = (request: Request<'sharedPaths'>) => this.shares.queries.paths(request);
  sharedContainers = (request: Request<'sharedContainers'>) => this.shares.queries.containers(request);
  sharers = (request: Request<'sharers'>) => this.shares.queries.sharers(request);
  revokeGrantee = (request: Request<'revokeGrantee'>) => this.shares.revokeGrantee(request);
  revokeShares = (request: Request<'revokeShares'>) => this.shares.revokeShares(request);

  changeSharing(request: Request<'changeSharing'>, attempt: Attempt | null = null) {
    return this.shares.change(request, attempt);
  }

  versions = (request: Request<'versions'>): ReturnType<ObjectCalls['versions']> => listVersions(this, request);

  /** A step, because the version may move between two keys. */
  findVersion({ version, ...key }: Request<'findVersion'>): Promise<ObjectRecord | null> {
    return this.steps.run(null, versionKeys(key, version), (step) =>
      readVersion(step, key, version, this.clock.wallMs()),
    );
  }

  removeVersion(request: Request<'removeVersion'>, attempt: Attempt | null = null): Promise<Refused | Removed> {
    return removeVersion(this, request, attempt);
  }

  changeAccount(request: Request<'changeAccount'>, attempt: Attempt | null = null) {
    return this.steps.run(attempt, [accountKey(request.account)], (step) => changeAccount(step, this.clock, request));
  }

  changeContainer(request: Request<'changeContainer'>, attempt: Attempt | null = null) {
    return this.steps.run(attempt, containerKeys(request), (step) => changeContainer(step, this.clock, request));
  }

  removeContainer(request: Request<'removeContainer'>, attempt: Attempt | null = null) {
    return this.shares.removeContainer(request, attempt, (step) => removeContainer(step, this.clock, request));
  }

  commit(request: Request<'commit'>, attempt: Attempt | null = null): Promise<Refused | Committed> {
    const { account, pieces, list, etag, contentType, headers, deleteAt, merkle, slo } = request;
    const keys = list === undefined ? newPieceKeys(account, pieces) : [listKey(list)];
    return this.commitObject(request, attempt, keys, (step) => {
      const content = this.acceptContent(step, request);
      if ('refused' in content) return content;
      // The blocks of a hashmap were admitted when they were posted.
      step.grow(request.takenPostedBytes === undefined ? content.size : 0);
      step.takenPostedBytes = request.takenPostedBytes ?? 0;
      const metadata = { contentType, headers: mergeHeaders({}, headers), deleteAt, ...(slo && { slo }) };
      return { ...content, ...metadata, snapshot: null, etag, ...(merkle !== undefined && { merkle }) };
    }).finally(() => this.claims.release(pieces));
  }

  /** Returns the content as a record stores it. The step must have checked that the generation is open. */
  acceptContent(step: Step, request: NewContent & Pick<Commit, 'account' | 'generation'>): ObjectBlocks | Refused {
    const { size, blockBytes, blocks, list, generation } = request;
    const content = { size, blockBytes, blocks };
    assert(
      blocks.every((run) => run.generation === generation),
      'all blocks of an upload are in one generation',
    );
    if (list !== undefined)
      return this.lists.isComplete(step, list, request) ? { ...content, list } : refusal('closed');
    if (request.pieces === undefined) return content;
    assert(lengthOf(request.pieces) === size, 'the pieces of an object add up to its size');
    const pieces = this.hashes.resolve(step, request.pieces, generation);
    return 'refused' in pieces ? pieces : { ...content, pieces };
  }

  copy(request: Request<'copy'>, attempt: Attempt | null = null): Promise<Refused | Committed> {
    const { from, fromVersion, fromConditions } = request;
    const keys = fromVersion === undefined ? [objectKey(from)] : versionKeys(from, fromVersion);
    return this.commitObject(request, attempt, keys, (step) => {
      const source =
        fromVersion === undefined
          ? this.unlessExpired(objectOf(step.get(objectKey(from))))
          : readVersion(step, from, fromVersion, this.clock.wallMs());
      if (source === null || source.isMarker) return refusal('no-object');
      if (evaluateConditions(fromConditions, source) !== 'met') return refusal('unmet');
      // Each object must have its own snapshot, and each account its own lists. A manifest can only be moved.
      if (
        source.snapshot !== null ||
        (isManifest(source) && request.moved === undefined) ||
        (source.list !== undefined && from.account !== request.account)
      )
        throw new ArchipelagoError('conflict', 'the source object was replaced by one that cannot be shared', {
          hint: 'copy it again',
        });
      const metadata = mergeMetadata(request, source);
      if (headersProblem(metadata.headers) !== null) return refusal('too-many-headers');
      step.grow();
      const { writer: _writer, firstUpload: _firstUpload, ...content } = source;
      return { ...content, ...metadata };
    });
  }

  async copySnapshot(request: Request<'copySnapshot'>, attempt: Attempt | null = null): Promise<Refused | Committed> {
    const { snapshotId, headers, contentType, deleteAt } = request;
    const { snapshots } = this.options;
    // The snapshot may have been removed after an earlier attempt succeeded.
    const kept = await snapshots.keep(snapshotId).catch((error: unknown) => {
      if (ArchipelagoError.from(error, 'copying a snapshot').code !== 'not-found') throw error;
      return null;
    });
    let naming: Step | null = null;
    // A step that a receipt or a refusal has ended does not name the snapshot.
    const dropUnlessNamed = () => (kept === null || naming?.hasChanged ? undefined : snapshots.drop([kept.id]));
    const result = await this.commitObject(request, attempt, [], (step) => {
      if (kept === null) return refusal('no-object');
      step.grow();
      naming = step;
      const { id, root, sizeBytes: size, blockSizeBytes: blockBytes } = kept;
      const data = { size, blockBytes, blocks: [], snapshot: { id, root }, etag: snapshotTag(id) };
      return { ...data, contentType, headers: mergeHeaders({}, headers), deleteAt };
    }).catch(async (error: unknown) => {
      // After another failure the outcome is unknown, and the next owner cleans up.
      if (ArchipelagoError.from(error, 'copying a snapshot').code === 'no-space') await dropUnlessNamed();
      throw error;
    });
    await dropUnlessNamed();
    return result;
  }

  /** The step of every request that creates an object. `keys` are those that `recordOf` reads. */
  private commitObject(
    { account, container, name, upload, generation, conditions, inPlace, moved, writer, needsShare, sharing }: Commit,
    attempt: Attempt | null,
    keys: readonly Uint8Array[],
    recordOf: (step: Step) => Omit<ObjectRecord, 'upload' | 'modifiedAtMs' | 'writer'> | Refused,
  ): Promise<Refused | Committed> {
    const key = { account, container, name };
    const allKeys = [...keys, ...(moved ? objectKeys(moved) : []), ...tombstoneKeys(key, upload, attempt)];
    return this.onObject<Refused | Committed>(key, attempt, allKeys, (step, state) => {
      const { before, object } = state;
      // A retry without an id: only this request can have stored its upload.
      const done = before?.upload === upload ? before : tombstoneOf(retryProof(step, key, upload, attempt));
      if (done !== null) return committed(done);
      if (!step.isOpen(generation) || this.mayRepeat(attempt, state)) return refusal('closed');
      if (needsShare && !isWritableByShare(step, key, writer!)) return refusal('revoked');
      if (state.container === null) return refusal('no-container');
      if (inPlace !== undefined && (object?.etag !== inPlace.etag || isManifest(object))) return refusal('unmet');
      if (evaluateConditions(inPlace?.fromConditions ?? conditions, object) !== 'met') return refusal('unmet');
      const metadata = inPlace && mergeMetadata(inPlace, object!);
      if (metadata && headersProblem(metadata.headers) !== null) return refusal('too-many-headers');
      const source = moved && readObject(step, moved, this.clock).object;
      if (moved && (source?.upload !== moved.upload || source.modifiedAtMs !== moved.modifiedAtMs))
        return refusal('stale-source');
      const record = recordOf(step);
      if ('refused' in record) return record;
      // Only requests of feature level 4 have an id or pieces.
      const predecessor = source ?? (attempt !== null || hasPieces(record) ? object : null);
      const identity = predecessor && { firstUpload: predecessor.firstUpload ?? predecessor.upload };
      const after = {
        ...record,
        ...metadata,
        ...identity,
        upload,
        modifiedAtMs: this.clock.wallMs(),
        ...(writer && { writer }),
      };
      const stored = replaceObject(this, step, state, after)!;
      if (moved) replaceObject(this, step, readObject(step, moved, this.clock), null);
      return (sharing && changeSharing(step, this.clock, key, after, sharing)) ?? committed(stored);
    });
  }

  changeObject(
    { upload, headers, contentType, deleteAt, conditions, isMerge, writer, ...key }: Request<'changeObject'>,
    attempt: Attempt | null = null,
  ): Promise<Refused | Committed> {
    return this.onObject<Refused | Committed>(key, attempt, tombstoneKeys(key, upload, attempt), (step, state) => {
      const { object } = state;
      const tombstone = matchingTombstone(retryProof(step, key, upload, attempt), conditions);
      if (tombstone !== null) return committed(tombstone);
      if (this.mayRepeat(attempt, state)) return refusal('closed');
      if (object === null) return refusal('no-object');
      if (evaluateConditions(conditions, object) !== 'met') return refusal('unmet');
      const changed = mergeMetadata({ headers, contentType, deleteAt, isFresh: !isMerge }, object);
      if (headersProblem(changed.headers) !== null) return refusal('too-many-headers');
      if (hasGrown({ ...object.headers, type: object.contentType }, { ...changed.headers, type: changed.contentType }))
        step.grow();
      // Otherwise a user could point a manifest at segments that only its previous writer may read.
      const { writer: previous, ...kept } = object;
      const current = changesSegments(object.headers, changed.headers) ? writer : previous;
      const after = { ...kept, ...changed, ...(current && { writer: current }), modifiedAtMs: this.clock.wallMs() };
      replaceObject(this, step, state, after);
      return committed(after);
    });
  }

  remove(
    { upload, conditions, ...key }: Request<'remove'>,
    attempt: Attempt | null = null,
  ): Promise<Refused | Removed | null> {
    return this.onObject(key, attempt, tombstoneKeys(key, upload, attempt), (step, state) => {
      const isDone = matchingTombstone(retryProof(step, key, upload, attempt), conditions) !== null;
      if (isDone) return null;
      if (this.mayRepeat(attempt, state)) return refusal('closed');
      const wasAbsent = state.object === null;
      if (wasAbsent && (state.container?.versioning !== 'enabled' || isFull(step, key))) return refusal('no-object');
      if (evaluateConditions(conditions, state.object) !== 'met') return refusal(wasAbsent ? 'no-object' : 'unmet');
      if (wasAbsent) step.grow();
      const marker = replaceObject(this, step, state, null);
      return marker && { version: idOf(marker), ...(wasAbsent && { wasAbsent }) };
    });
  }

  /**
   * A request that began below feature level 4 has no receipt, and is recognized by a tombstone. With versions there may
   * be none, so the request is refused: its client sends a new one.
   */
  private mayRepeat(attempt: Attempt | null, { container }: ObjectState): boolean {
    return attempt === null && this.options.expectsIds === true && container?.versioning !== undefined;
  }

  private async removeTarget(
    key: ObjectKey,
    version: VersionId | undefined,
    attempt: Attempt | null,
  ): Promise<Refused | null> {
    if (version !== undefined) {
      const result = await this.removeVersion({ ...key, version, conditions: {} }, attempt);
      return 'refused' in result ? result : null;
    }
    return this.onObject(key, attempt, [], (step, state) => {
      if (state.object === null) return refusal('no-object');
      replaceObject(this, step, state, null);
      return null;
    });
  }

  async removeAll(
    { account, doomed: targets }: Request<'removeAll'>,
    attempt: Attempt | null = null,
  ): Promise<(Refused | null)[]> {
    assert(targets.length <= REMOVED_AT_ONCE, 'a bulk delete is within its limit');
    // Each target has a step of its own, and therefore a receipt of its own.
    const partOf = (index: number) => attempt && { ...attempt, id: `${attempt.id}.${index}` };
    const objects = targets.map(({ container, name, version }, index) =>
      name === null ? null : this.removeTarget({ account, container, name }, version, partOf(index)),
    );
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
    const hasMore = (await this.tombstones.purgeExpired(limit, atMs)) || over.next !== null;
    if (hasMore || (await this.posted.dropExpired(limit))) return true;
    await this.lists.dismantleUnheld();
    return false;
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

  private expire(key: Uint8Array): Promise<void> {
    const { seconds, place } = parseExpiryKey(key);
    return this.onObject(place, null, [], (step, state) => {
      if (state.before?.deleteAt === seconds) replaceObject(this, step, state, null);
    });
  }

  /** Runs one step on an object. `keys` are those that `decide` reads besides the object's own. */
  onObject<Result>(
    key: ObjectKey,
    attempt: Attempt | null,
    keys: readonly Uint8Array[],
    decide: (step: Step, state: ObjectState) => Result,
  ): Promise<Result> {
    const allKeys = [...objectKeys(key), ...keys];
    return this.steps.run(attempt, allKeys, (step) => decide(step, readObject(step, key, this.clock)));
  }

  private unlessExpired(object: ObjectRecord | null): ObjectRecord | null {
    return unexpired(object, this.options.clock.wallMs());
  }
}

function containerKeys({ account, container }: Omit<ObjectKey, 'name'>): Uint8Array[] {
  return [accountKey(account), containerKey(account, container)];
}

/** A request without an id is recognized by a tombstone instead of a receipt. */
function tombstoneKeys(place: ObjectKey, upload: string, attempt: Attempt | null): Uint8Array[] {
  return attempt === null ? [tombstoneKey(place, upload)] : [];
}

function retryProof(step: Step, place: ObjectKey, upload: string, attempt: Attempt | null): TableEntry | null {
  return attempt === null ? step.get(tombstoneKey(place, upload)) : null;
}

/** Returns the tombstone only if a request with these conditions could have been applied to its object. */
function matchingTombstone(entry: TableEntry | null, { match }: Conditions): Tombstone | null {
  const tombstone = tombstoneOf(entry);
  return match === undefined || evaluateConditions({ match }, tombstone) === 'met' ? tombstone : null;
}

function refusal(refused: Refusal): Refused {
  return { refused };
}

function committed(record: Committed): Committed {
  return { etag: record.etag, modifiedAtMs: record.modifiedAtMs, ...versionFieldsOf(record) };
}
