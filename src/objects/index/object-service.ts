/**
 * The rules for accounts, containers and objects. The owner of the object index applies them in serial atomic steps.
 * Each step reads all records that its decision depends on, including those for conditions and counts.
 */

import { assert, type Clock } from '../../base/index.ts';
import { toText } from '../../mapper/index.ts';
import type { ObjectCalls, PackedList } from '../calls.ts';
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
import { evaluateConditions } from '../core/conditions.ts';
import { mergeMetadata } from '../core/copies.ts';
import { hasGrown, headersProblem } from '../core/headers.ts';
import {
  accountKey,
  containerKey,
  containersOf,
  type ObjectKey,
  objectKey,
  objectsOf,
  prefixEnd,
  RECEIPTS,
  stampOf,
  TOMBSTONES,
} from '../core/keys.ts';
import { Listing, type ListQuery } from '../core/listing.ts';
import { isLocked } from '../core/locks.ts';
import { changesSegments } from '../core/manifests.ts';
import type { DeletionLabel } from '../core/moves.ts';
import type { ObjectRecord } from '../core/records.ts';
import { idOf, type VersionId } from '../core/versions.ts';
import { objectOf } from '../object-codec.ts';
import { packList, type StoredRow } from '../packed-list.ts';
import { changeAttributes } from './attribute-changes.ts';
import { BucketIndex } from './buckets/bucket-index.ts';
import { changeContainer, removeContainer } from './container-changes.ts';
import { scanContents } from './content-scan.ts';
import { convertObject } from './conversion.ts';
import { unexpired } from './expiry.ts';
import { ExpirySweep } from './expiry-sweep.ts';
import { HashClaims } from './hash-claims.ts';
import { HashIndex } from './hash-index.ts';
import { IndexClock } from './index-clock.ts';
import type { KeptSnapshots } from './kept-snapshots.ts';
import { surveyLocks } from './locks.ts';
import { Maintenance, type MaintenanceOptions } from './maintenance.ts';
import { MultipartIndex } from './multipart/multipart-index.ts';
import { UploadCleanup } from './multipart/upload-cleanup.ts';
import { listPartContents, listParts, listUploads } from './multipart/upload-listing.ts';
import { ObjectCommits } from './object-commits.ts';
import { readVersion, versionKeys } from './old-versions.ts';
import { PendingIndex } from './pending/pending-index.ts';
import { PieceLists } from './piece-lists.ts';
import { PostedBlocks } from './posted-blocks.ts';
import { isFull } from './quotas.ts';
import { partOf, Receipts } from './receipts.ts';
import { type ObjectState, objectKeys, readObject, replaceObject } from './replace-object.ts';
import { committed, refusal } from './results.ts';
import { changeAccountAndGroups } from './sharing/group-changes.ts';
import { ShareIndex } from './sharing/share-index.ts';
import { type Step, type StepOptions, Steps } from './step.ts';
import { StoredHashmaps } from './stored-hashmaps.ts';
import { TOMBSTONE_MS, Tombstones } from './tombstones.ts';
import { deletedRuns, purgeRuns } from './trash/deletions.ts';
import { moveDeletions, revertObject } from './trash/relocations.ts';
import { followedKeys, followManifests } from './trash/retentions.ts';
import { purgeableVersions, restorableVersions } from './trash/scans.ts';
import { changeRetention, purgeVersions, undelete } from './trash/steps.ts';
import { KEPT_OPEN_MS } from './upload-generations.ts';
import { listVersions } from './version-listing.ts';
import { removeVersion } from './version-removal.ts';

/**
 * An owner records its tenure only after this time, when it has closed the generations of all disk maps that previous
 * owners created.
 */
const RECORD_EVERY_MS = KEPT_OPEN_MS;

export interface ObjectServiceOptions extends StepOptions, MaintenanceOptions {
  readonly snapshots: KeptSnapshots;
}

/** Calls are dispatched by name, so each member of `ObjectCalls` has its wire name, even if that is a noun. */
export class ObjectService implements ObjectCalls {
  readonly options: ObjectServiceOptions;
  readonly clock: Clock;
  readonly steps: Steps;
  readonly hashes: HashIndex;
  readonly hashmaps: StoredHashmaps;
  readonly lists: PieceLists;
  readonly tombstones: Tombstones;
  readonly shares: ShareIndex;
  private readonly buckets: BucketIndex;
  readonly posted: PostedBlocks;
  readonly commits = new ObjectCommits(this);
  readonly multipart = new MultipartIndex(this);
  readonly pending = new PendingIndex(this);
  readonly maintenance: Maintenance;
  private readonly expiry: ExpirySweep;
  readonly uploadCleanup: UploadCleanup;
  private readonly claims: HashClaims;
  private readonly indexClock: IndexClock;
  private readonly receipts: Receipts;
  private recordedMs: number;

  constructor(options: ObjectServiceOptions) {
    const { table } = options;
    this.options = options;
    this.clock = options.clock;
    this.maintenance = new Maintenance(options);
    const task = (name: string) => this.maintenance.task(name);
    this.expiry = new ExpirySweep(this);
    this.uploadCleanup = new UploadCleanup(this);
    this.indexClock = new IndexClock(options);
    this.receipts = new Receipts(table, this.indexClock);
    this.steps = new Steps(this.receipts, options);
    this.hashes = new HashIndex(table, this.steps);
    this.claims = new HashClaims(this.hashes, this.clock);
    this.hashmaps = new StoredHashmaps(table, this.steps, task('hashmaps'));
    this.lists = new PieceLists(table, this.steps, this.hashes, task('piece-lists'));
    this.tombstones = new Tombstones(options, this.indexClock, this.steps, this.lists, task('tombstones'));
    this.posted = new PostedBlocks(options, this.steps, this.hashes, this.pending, task('posted-blocks'));
    this.shares = new ShareIndex(options, this.steps);
    this.buckets = new BucketIndex(table, this.steps, this.clock);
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
  mayAwaitBlocks = (request: Request<'mayAwaitBlocks'>) => this.posted.mayAwait(request);
  admitPending = (request: Request<'admitPending'>) => this.pending.admit(request);
  abortPending = (request: Request<'abortPending'>) => this.pending.abort(request);
  listPending = (request: Request<'listPending'>) => this.pending.list(request);
  hashmapPage = (request: Request<'hashmapPage'>) => this.hashmaps.page(request);
  storeHashmapPage = (request: Request<'storeHashmapPage'>) => this.hashmaps.store(request);
  convertObject = (request: Request<'convertObject'>): Promise<Refused | null> => convertObject(this, request);

  lookShared = (request: Request<'lookShared'>) => this.shares.queries.look(request, this.look(request));
  findLink = (request: Request<'findLink'>) => this.shares.queries.link(request);
  linkedObjects = (request: Request<'linkedObjects'>) => this.shares.queries.linkedObjects(request);
  sharedPaths = (request: Request<'sharedPaths'>) => this.shares.queries.paths(request);
  sharedContainers = (request: Request<'sharedContainers'>) => this.shares.queries.containers(request);
  sharers = (request: Request<'sharers'>) => this.shares.queries.sharers(request);
  moveShares = (request: Request<'moveShares'>) => this.shares.move(request);
  endShares = (request: Request<'endShares'>) => this.shares.endShares(request);
  revokeEnded = (request: Request<'revokeEnded'>) => this.shares.revokeEnded(request);
  revokeGrantee = (request: Request<'revokeGrantee'>) => this.shares.revokeGrantee(request);
  markAccessReset = (request: Request<'markAccessReset'>) => this.shares.markAccessReset(request);
  revokeLinks = (request: Request<'revokeLinks'>) => this.shares.revokeLinks(request);
  publicObjects = (request: Request<'publicObjects'>) => this.shares.queries.publicObjects(request);
  revokeShares = (request: Request<'revokeShares'>) => this.shares.revokeShares(request);

  changeSharing(request: Request<'changeSharing'>, attempt: Attempt | null = null) {
    return this.shares.change(request, attempt);
  }

  findBucket = (request: Request<'findBucket'>) => this.buckets.find(request);
  configuration = (request: Request<'configuration'>) => this.buckets.configuration(request);
  changeConfiguration = (request: Request<'changeConfiguration'>, attempt: Attempt | null = null) =>
    this.buckets.changeConfiguration(request, attempt);

  createUpload = (request: Request<'createUpload'>, attempt: Attempt | null = null) =>
    this.multipart.create(request, attempt);
  commitPart = (request: Request<'commitPart'>, attempt: Attempt | null = null) =>
    this.multipart.commitPart(request, attempt).finally(() => this.claims.release(request.pieces));
  abortUpload = (request: Request<'abortUpload'>, attempt: Attempt | null = null) =>
    this.multipart.abort(request, attempt);
  findUpload = (request: Request<'findUpload'>) => this.multipart.find(request);
  parts = (request: Request<'parts'>) => listParts(this.options.table, request);
  partContents = (request: Request<'partContents'>) => listPartContents(this.options.table, request);
  uploads = (request: Request<'uploads'>) => listUploads(this.options.table, request);

  versions = (request: Request<'versions'>): ReturnType<ObjectCalls['versions']> => listVersions(this, request);

  restorableVersions = (request: Request<'restorableVersions'>) => restorableVersions(this.options.table, request);
  purgeableVersions = (request: Request<'purgeableVersions'>) =>
    (request.isByRun ? deletedRuns : purgeableVersions)(this.options.table, request);
  changeRetention = (request: Request<'changeRetention'>, attempt: Attempt | null = null): Promise<Refused | null> =>
    changeRetention(this, request, attempt);
  undelete = (request: Request<'undelete'>, attempt: Attempt | null = null): ReturnType<typeof undelete> =>
    undelete(this, request, attempt);
  moveDeletions = (request: Request<'moveDeletions'>, attempt: Attempt | null = null): Promise<null> =>
    moveDeletions(this, request, attempt);
  revertObject = (request: Request<'revertObject'>, attempt: Attempt | null = null): Promise<Refused | null> =>
    revertObject(this, request, attempt);

  purgeVersions(request: Request<'purgeVersions'>, attempt: Attempt | null = null): ReturnType<typeof purgeVersions> {
    return (request.isByRun ? purgeRuns : purgeVersions)(this, request, attempt);
  }

  scanContents = (request: Request<'scanContents'>) => scanContents(this.options.table, this.clock.wallMs(), request);

  surveyLocks = (request: Request<'surveyLocks'>) => surveyLocks(this.options.table, this.clock.wallMs(), request);

  /** A step, because the version may move between two keys. */
  findVersion({ version, ...key }: Request<'findVersion'>): Promise<ObjectRecord | null> {
    return this.steps.run(null, versionKeys(key, version), (step) =>
      readVersion(step, key, version, this.clock.wallMs()),
    );
  }

  removeVersion(request: Request<'removeVersion'>, attempt: Attempt | null = null): Promise<Refused | Removed> {
    return removeVersion(this, request, attempt);
  }

  changeAttributes(request: Request<'changeAttributes'>, attempt: Attempt | null = null): Promise<Refused | Committed> {
    return changeAttributes(this, request, attempt);
  }

  changeAccount(request: Request<'changeAccount'>, attempt: Attempt | null = null) {
    return changeAccountAndGroups(this, request, attempt);
  }

  changeContainer(request: Request<'changeContainer'>, attempt: Attempt | null = null) {
    return this.steps.run(attempt, containerKeys(request), (step) => changeContainer(step, this.clock, request));
  }

  async removeContainer(request: Request<'removeContainer'>, attempt: Attempt | null = null) {
    await this.expiry.sweepContainer(request);
    return this.multipart.removeContainer(request, () =>
      this.shares.removeContainer(request, attempt, (step) => removeContainer(step, this.clock, request)),
    );
  }

  commit(request: Request<'commit'>, attempt: Attempt | null = null): Promise<Refused | Committed> {
    return this.commits.upload(request, attempt).finally(() => this.claims.release(request.pieces));
  }

  copy(request: Request<'copy'>, attempt: Attempt | null = null): Promise<Refused | Committed> {
    return this.commits.copy(request, attempt);
  }

  copySnapshot(request: Request<'copySnapshot'>, attempt: Attempt | null = null): Promise<Refused | Committed> {
    return this.commits.copySnapshot(request, attempt);
  }

  changeObject(
    { account, container, name, headers, contentType, deleteAt, conditions, isMerge, writer }: Request<'changeObject'>,
    attempt: Attempt | null = null,
  ): Promise<Refused | Committed> {
    return this.onObject<Refused | Committed>({ account, container, name }, attempt, [], (step, state) => {
      const { object } = state;
      if (object === null) return refusal('no-object');
      if (evaluateConditions(conditions, object) !== 'met') return refusal('unmet');
      // The metadata is part of the version, and a manifest header would even replace its content.
      if (isLocked(object.attributes, this.clock.wallMs())) return refusal('locked');
      const changed = mergeMetadata({ headers, contentType, deleteAt, isFresh: !isMerge }, object);
      if (headersProblem(changed.headers) !== null) return refusal('too-many-headers');
      if (hasGrown({ ...object.headers, type: object.contentType }, { ...changed.headers, type: changed.contentType }))
        step.grow();
      // Otherwise a user could point a manifest at segments that only its previous writer may read.
      const { writer: previous, pausedDeleteAt, ...kept } = object;
      const current = changesSegments(object.headers, changed.headers) ? writer : previous;
      const paused = isMerge && deleteAt === null && pausedDeleteAt !== undefined && { pausedDeleteAt };
      const keepsTime = state.container?.versioning !== undefined;
      const after = {
        ...(keepsTime && { writtenAtMs: object.modifiedAtMs }),
        ...kept,
        ...changed,
        ...paused,
        ...(current && { writer: current }),
        modifiedAtMs: this.clock.wallMs(),
      };
      replaceObject(this, step, state, after);
      return committed(after);
    });
  }

  remove(
    { account, container, name, conditions, deletion }: Request<'remove'>,
    attempt: Attempt | null = null,
  ): Promise<Refused | Removed | null> {
    const key = { account, container, name };
    return this.onObject(key, attempt, [], (step, state) => {
      const wasAbsent = state.object === null;
      if (wasAbsent && (state.container?.versioning !== 'enabled' || isFull(step, key))) return refusal('no-object');
      if (evaluateConditions(conditions, state.object) !== 'met') return refusal(wasAbsent ? 'no-object' : 'unmet');
      if (wasAbsent) step.grow();
      const marker = replaceObject(this, step, state, null, deletion);
      return marker && { version: idOf(marker), ...(wasAbsent && { wasAbsent }) };
    });
  }

  private async removeTarget(
    key: ObjectKey,
    version: VersionId | undefined,
    deletion: DeletionLabel | undefined,
    attempt: Attempt | null,
  ): Promise<Refused | null> {
    if (version !== undefined) {
      const result = await this.removeVersion({ ...key, version, conditions: {} }, attempt);
      return 'refused' in result ? result : null;
    }
    return this.onObject(key, attempt, [], (step, state) => {
      if (state.object === null) return refusal('no-object');
      replaceObject(this, step, state, null, deletion);
      return null;
    });
  }

  async removeAll(
    { account, doomed: targets, deletion }: Request<'removeAll'>,
    attempt: Attempt | null = null,
  ): Promise<(Refused | null)[]> {
    assert(targets.length <= REMOVED_AT_ONCE, 'a bulk delete is within its limit');
    const objects = targets.map(({ container, name, version }, index) =>
      name === null ? null : this.removeTarget({ account, container, name }, version, deletion, partOf(attempt, index)),
    );
    const results = await Promise.all(objects);
    // Containers come last, so one request can remove a container together with its objects.
    for (const [index, { container, name }] of targets.entries())
      if (name === null) results[index] = await this.removeContainer({ account, container }, partOf(attempt, index));
    return results;
  }

  /**
   * Removes expired objects, and tombstones that had expired at `atMs`, scanning up to `limit` of each. Returns true if
   * more work is due: the caller must then yield to requests and call again.
   */
  async sweep(limit: number, atMs: number): Promise<boolean> {
    const { tombstones, posted, uploadCleanup, lists } = this;
    const hasExpiries = await this.expire(limit);
    if ((await tombstones.task.run(() => tombstones.purgeExpired(limit, atMs))) || hasExpiries) return true;
    if (await posted.task.run(() => posted.dropExpired(limit))) return true;
    if (await uploadCleanup.task.run(() => uploadCleanup.sweep(limit))) return true;
    await lists.task.run(() => lists.dismantleUnheld());
    return false;
  }

  /**
   * Records the time until `atMs` for later owners, and removes expired receipts. An index in which nothing ages stays
   * unchanged. Generations that were unneeded at `atMs` must have been closed.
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

  /** The part of `sweep` that releases no data. */
  expire(limit: number): Promise<boolean | undefined> {
    return this.expiry.task.run(() => this.expiry.sweep(limit));
  }

  /** Runs one step on an object. `keys` are those that `decide` reads besides the object's own. */
  onObject<Result>(
    key: ObjectKey,
    attempt: Attempt | null,
    keys: readonly Uint8Array[],
    decide: (step: Step, state: ObjectState) => Result,
  ): Promise<Result> {
    const allKeys = [...objectKeys(key), ...followedKeys(key), ...keys];
    return this.steps.run(attempt, allKeys, (step) => {
      followManifests(step, key);
      return decide(step, readObject(step, key, this.clock));
    });
  }

  private unlessExpired(object: ObjectRecord | null): ObjectRecord | null {
    return unexpired(object, this.clock.wallMs());
  }
}

function containerKeys({ account, container }: Omit<ObjectKey, 'name'>): Uint8Array[] {
  return [accountKey(account), containerKey(account, container)];
}
