/** The steps that create an object: uploads, copies and moves. */

import { ArchipelagoError, assert } from '../../base/index.ts';
import type { Attempt, Commit, Committed, NewContent, Refused, Request } from '../calls.ts';
import { mergeAttributes } from '../core/attributes.ts';
import { classField, classOf } from '../core/classes.ts';
import { evaluateConditions } from '../core/conditions.ts';
import { metadataOfCopy } from '../core/copies.ts';
import { headersProblem, mergeHeaders } from '../core/headers.ts';
import { listKey, type ObjectKey, objectKey } from '../core/keys.ts';
import { isManifest } from '../core/manifests.ts';
import { lengthOf } from '../core/pieces.ts';
import type { ObjectBlocks, ObjectRecord } from '../core/records.ts';
import { numberOf } from '../core/versions.ts';
import { lifecycleSubject } from '../lifecycle/rules.ts';
import { uploadKey, uploadOf } from '../multipart/records.ts';
import { objectOf, snapshotTag } from '../object-codec.ts';
import { keyOfTag } from '../pending/records.ts';
import type { Source } from '../readers/arrivals.ts';
import type { CopyOrigin } from '../sharing/moves.ts';
import { withUnknownReaders } from '../sharing/readers.ts';
import { claimBucket } from './buckets/bucket-steps.ts';
import { unexpired } from './expiry.ts';
import { newPieceKeys } from './hash-index.ts';
import { linkMove } from './move-links.ts';
import { endUpload, uploadKeys } from './multipart/upload-steps.ts';
import type { ObjectService } from './object-service.ts';
import { OldVersions, readVersion, versionKeys } from './old-versions.ts';
import { completePending } from './pending/pending-steps.ts';
import { type ObjectState, objectKeys, readObject, replaceObject } from './replace-object.ts';
import { committed, refusal } from './results.ts';
import { protectArrival, readSources, recordedSource, sourceKeysOf } from './sharing/arrivals.ts';
import { type FileTrace, traceFile } from './sharing/file-traces.ts';
import { carryAccess, sharingKeysOf } from './sharing/object-moves.ts';
import { changeSharing, isWritableByShare } from './sharing/share-steps.ts';
import type { Step } from './step.ts';

type NewRecord = Omit<ObjectRecord, 'upload' | 'modifiedAtMs' | 'writer'>;

type CommitRequest = Commit & Pick<Request<'commit'>, 'pending'>;

/** What the phases of one commit's step have in common. */
interface CommitStep {
  readonly step: Step;
  readonly request: CommitRequest;
  readonly key: ObjectKey;
  /** The target's name and container before the step. */
  readonly state: ObjectState;
  /** For the copy of an old version: what has become of its file. */
  readonly trace: FileTrace | null;
}

const NO_SOURCES: readonly Source[] = [];

export class ObjectCommits {
  private readonly service: ObjectService;

  constructor(service: ObjectService) {
    this.service = service;
  }

  upload(request: Request<'commit'>, attempt: Attempt | null): Promise<Refused | Committed> {
    const { account, pieces, list, etag, contentType, headers, deleteAt, merkle, slo, partCount } = request;
    const keys = list === undefined ? newPieceKeys(account, pieces) : [listKey(list)];
    if (request.pending !== undefined) keys.push(keyOfTag(request.pending));
    return this.commitObject(request, attempt, keys, (step) => {
      const content = this.acceptContent(step, request);
      if ('refused' in content) return content;
      // The blocks of a hashmap were admitted when they were posted, and so were those of parts.
      step.grow(request.takenPostedBytes === undefined && partCount === undefined ? content.size : 0);
      step.takenPostedBytes = request.takenPostedBytes ?? 0;
      const metadata = { contentType, headers: mergeHeaders({}, headers), deleteAt, ...(slo && { slo }) };
      return {
        ...content,
        ...metadata,
        ...s3FieldsOf(request),
        snapshot: null,
        etag,
        ...(partCount && { partCount }),
        ...(merkle !== undefined && { merkle }),
      };
    });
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
      return this.service.lists.isComplete(step, list, request) ? { ...content, list } : refusal('closed');
    if (request.pieces === undefined) return content;
    assert(lengthOf(request.pieces) === size, 'the pieces of an object add up to its size');
    const pieces = this.service.hashes.resolve(step, request.pieces, generation);
    return 'refused' in pieces ? pieces : { ...content, pieces };
  }

  copy(request: Request<'copy'>, attempt: Attempt | null): Promise<Refused | Committed> {
    const { from, fromVersion, fromUpload, fromConditions } = request;
    const keys = fromVersion === undefined ? [objectKey(from)] : versionKeys(from, fromVersion);
    return this.commitObject(request, attempt, keys, (step) => {
      const source =
        fromVersion === undefined
          ? unexpired(objectOf(step.get(objectKey(from))), this.service.clock.wallMs())
          : readVersion(step, from, fromVersion, this.service.clock.wallMs());
      if (source === null || source.isMarker) return refusal('no-object');
      if ((fromUpload ?? source.upload) !== source.upload) return refusal('stale-source');
      if (evaluateConditions(fromConditions, source) !== 'met') return refusal('unmet');
      // Each object must have its own snapshot, and each account its own lists. A manifest can only be moved.
      if (
        source.snapshot !== null ||
        (request.class !== undefined && request.class !== classOf(source)) ||
        (isManifest(source) && request.moved === undefined) ||
        (source.list !== undefined && from.account !== request.account)
      )
        throw new ArchipelagoError('conflict', 'the source object was replaced by one that cannot be shared', {
          hint: 'copy it again',
        });
      const metadata = metadataOfCopy(request, source);
      if (headersProblem(metadata.headers) !== null) return refusal('too-many-headers');
      step.grow();
      const {
        writer: _writer,
        firstUpload: _firstUpload,
        attributes: _attributes,
        pausedDeleteAt: _,
        ...content
      } = source;
      return { ...content, ...metadata };
    });
  }

  async copySnapshot(request: Request<'copySnapshot'>, attempt: Attempt | null): Promise<Refused | Committed> {
    const { snapshotId, headers, contentType, deleteAt } = request;
    const { snapshots } = this.service.options;
    // The snapshot or the token may have been removed after an earlier attempt succeeded.
    const kept = await snapshots.keep(snapshotId, request.publisher).catch((error: unknown) => {
      const { code } = ArchipelagoError.from(error, 'copying a snapshot');
      if (code !== 'not-found' && code !== 'forbidden') throw error;
      return refusal(code === 'forbidden' ? 'revoked' : 'no-object');
    });
    let naming: Step | null = null;
    // A step that a receipt or a refusal has ended does not name the snapshot.
    const dropUnlessNamed = () => ('refused' in kept || naming?.hasChanged ? undefined : snapshots.drop([kept.id]));
    const result = await this.commitObject(request, attempt, [], (step) => {
      if ('refused' in kept) return kept;
      step.grow();
      naming = step;
      const { id, root, sizeBytes: size, blockSizeBytes: blockBytes } = kept;
      const data = { size, blockBytes, blocks: [], snapshot: { id, root }, etag: snapshotTag(id) };
      return { ...data, contentType, headers: mergeHeaders({}, headers), deleteAt, ...s3FieldsOf(request) };
    }).catch(async (error: unknown) => {
      // After another failure the outcome is unknown, and the next owner cleans up.
      if (ArchipelagoError.from(error, 'copying a snapshot').code === 'no-space') await dropUnlessNamed();
      throw error;
    });
    await dropUnlessNamed();
    return result;
  }

  private removeSource(step: Step, from: ObjectKey, to: ObjectKey, target: ObjectRecord): void {
    const state = readObject(step, from, this.service.clock);
    // What leaves its bucket stays charged there, so that bucket's trash must list it.
    const isRename = from.account === to.account && from.container === to.container;
    const marker = replaceObject(this.service, step, state, null, isRename ? 'move' : undefined);
    if (marker === null) return;
    const moved = { name: to.name, version: numberOf(target) };
    if (isRename) linkMove(step, from, numberOf(state.before!), numberOf(marker), moved);
    else if (from.account === to.account) new OldVersions(step, from).update(withUnknownReaders(marker));
  }

  /**
   * The step of every request that creates an object: it checks the preconditions, builds the new record, and stores it
   * with the changes that follow from it. `keys` are those that `recordOf` reads.
   */
  private commitObject(
    request: CommitRequest,
    attempt: Attempt | null,
    keys: readonly Uint8Array[],
    recordOf: (step: Step) => NewRecord | Refused,
  ): Promise<Refused | Committed> {
    const { account, container, name, moved, completes, origin } = request;
    const key = { account, container, name };
    const allKeys = [...keys, ...(moved ? objectKeys(moved) : [])];
    if (completes) allKeys.push(...uploadKeys({ ...key, ...completes }));
    if (moved?.access) allKeys.push(...sharingKeysOf(moved), ...sharingKeysOf(key));
    if (origin) allKeys.push(...sourceKeysOf(origin));
    const run = (trace: FileTrace | null) =>
      this.service.onObject(key, attempt, allKeys, (step, state): Refused | Committed => {
        const commit = { step, request, key, state, trace };
        const outcome = this.findEarlierOutcome(commit) ?? this.checkTarget(commit) ?? this.checkMoveSource(commit);
        if (outcome !== null) return outcome;
        const record = recordOf(step);
        return 'refused' in record ? record : this.store(commit, this.completeRecord(commit, record));
      });
    if (origin?.version === undefined) return run(null);
    return traceFile(this.service.options.table, origin, origin.version).then(run);
  }

  /** Returns the result of an earlier attempt, or the refusal of a multipart upload that has changed or ended. */
  private findEarlierOutcome({ step, request, key, state }: CommitStep): Refused | Committed | null {
    const { upload, completes } = request;
    // An upload must never replace itself: the tombstone would release the content.
    if (state.before?.upload === upload) return committed(state.before);
    return completes ? this.service.multipart.checkCompletion(step, { ...key, ...completes }) : null;
  }

  /** Checks that the request may still write this name, and that its conditions hold. */
  private checkTarget({ step, request, key, state }: CommitStep): Refused | null {
    const { generation, conditions, inPlace, writer, needsShare, policyRevision } = request;
    const { container, object } = state;
    if (!step.isOpen(generation)) return refusal('closed');
    if (needsShare && !isWritableByShare(step, key, writer!, needsShare === 'own')) return refusal('revoked');
    if (container === null) return refusal('no-container');
    if (container.configurations?.policy !== policyRevision) return refusal('policy-changed');
    if (request.assumesDefaultClass && container.class !== undefined) return refusal('policy-changed');
    if (inPlace !== undefined && (object?.etag !== inPlace.etag || isManifest(object))) return refusal('unmet');
    if (evaluateConditions(inPlace?.fromConditions ?? conditions, object) !== 'met') return refusal('unmet');
    if (inPlace && headersProblem(metadataOfCopy(inPlace, object!).headers) !== null)
      return refusal('too-many-headers');
    return null;
  }

  /** The source of a move must be the object that the gateway has read. */
  private checkMoveSource({ step, request: { moved } }: CommitStep): Refused | null {
    if (moved === undefined) return null;
    const source = readObject(step, moved, this.service.clock).object;
    return source?.upload === moved.upload && source.modifiedAtMs === moved.modifiedAtMs
      ? null
      : refusal('stale-source');
  }

  /** Adds the identity, the time and the writer, and what the record takes from the object that it replaces. */
  private completeRecord({ step, request, state: { object } }: CommitStep, record: NewRecord): ObjectRecord {
    const { upload, inPlace, moved, writer, keepsTags } = request;
    const source = moved && readObject(step, moved, this.service.clock).object;
    const predecessor = source ?? object;
    const described = { ...record, ...(inPlace && metadataOfCopy(inPlace, object!)) };
    // A carried link reads segments with the rights of the writer, which must not become those of the mover.
    const author = moved?.access?.rights && isManifest(source!) && isManifest(record) ? source!.writer : writer;
    return {
      ...(keepsTags && object !== null ? withTagsOf(object, described) : described),
      ...(predecessor && { firstUpload: predecessor.firstUpload ?? predecessor.upload }),
      upload,
      modifiedAtMs: this.service.clock.wallMs(),
      ...(author && { writer: author }),
    };
  }

  /** Stores the record, and makes the changes that follow from it. A refusal discards all changes of the step. */
  private store(commit: CommitStep, after: ObjectRecord): Refused | Committed {
    const { step, request, key, state } = commit;
    const { completes, pending, moved, sharing } = request;
    const { clock } = this.service;
    const sources = this.readSources(commit);
    if ('refused' in sources) return sources;
    const stored = replaceObject(this.service, step, state, after)!;
    if (completes) endUpload(step, clock, { ...key, ...completes }, stored);
    if (pending !== undefined) completePending(step, pending);
    if (after.attributes?.isPublic) claimBucket(step, key);
    if (moved) this.removeSource(step, moved, key, stored);
    const move = moved?.access && { ...moved.access, from: moved, to: key, object: stored };
    const refused =
      (move && carryAccess(step, clock, move)) ??
      (sharing && changeSharing(step, clock, key, after, sharing)) ??
      this.keepHidden(commit, stored, sources);
    if (refused) return refused;
    const lifecycle = lifecycleSubject(state.container!, key.name, stored);
    return lifecycle === undefined ? committed(stored) : { ...committed(stored), lifecycle };
  }

  /** Returns the hidden content that the new object has. It must precede the end of a multipart upload. */
  private readSources({ step, request, key, trace }: CommitStep): readonly Source[] | Refused {
    const { clock } = this.service;
    const { completes } = request;
    const origin = originOf(request);
    if (origin) return readSources(step, clock, origin, key, trace);
    const hidden = completes && uploadOf(step.get(uploadKey({ ...key, ...completes })))?.settings.hiddenSource;
    return hidden ? [recordedSource(step, clock, key, hidden)] : NO_SOURCES;
  }

  private keepHidden({ step, request, key }: CommitStep, object: ObjectRecord, sources: readonly Source[]) {
    // A public ACL grants access to all.
    if (sources.length === 0 || object.attributes?.isPublic) return null;
    const { completes, moved, sharing } = request;
    const mayHide = originOf(request)?.mayHide ?? completes?.mayHide;
    // A client that carries shares has prepared the new folder itself.
    const hides = !mayHide ? 'nothing' : moved?.access ? 'object' : 'folder';
    const granted = { share: Boolean(sharing?.grants?.length), link: Boolean(sharing?.link) };
    return protectArrival(step, this.service.clock, { key, object, sources, hides, granted });
  }
}

/** A move that carries access names its source in `moved` at every feature level. */
function originOf({ origin, moved }: CommitRequest): CopyOrigin | undefined {
  if (origin !== undefined || moved?.access === undefined || moved.access.allowsExposure) return origin;
  return {
    account: moved.account,
    container: moved.container,
    name: moved.name,
    mayHide: moved.access.rights !== null,
  };
}

function withTagsOf(replaced: ObjectRecord, { attributes, ...record }: NewRecord): NewRecord {
  return { ...record, ...mergeAttributes(attributes, { tags: replaced.attributes?.tags ?? null }) };
}

function s3FieldsOf({
  checksum,
  attributes,
  class: className,
}: Pick<ObjectRecord, 'checksum' | 'attributes' | 'class'>) {
  return { ...(checksum && { checksum }), ...mergeAttributes(undefined, attributes), ...classField(className) };
}
