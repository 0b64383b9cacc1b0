/** Server-side copies and moves. The principal must be allowed to read the source and to write the target. */

import { ArchipelagoError } from '../../base/index.ts';
import { AccountOverload } from '../account-overload.ts';
import type { Commit, Committed, CopyCommit, NewContent, Refused } from '../calls.ts';
import { type Classified, classField, classOf, isSameClass } from '../core/classes.ts';
import { type Conditions, evaluateConditions, exactTime } from '../core/conditions.ts';
import { type MetadataChange, metadataOfCopy } from '../core/copies.ts';
import { headersProblem } from '../core/headers.ts';
import { type ObjectKey, objectKey } from '../core/keys.ts';
import { type ByteRange, isManifest, MANIFEST_HEADER, parseDynamicManifest } from '../core/manifests.ts';
import { hasPieces, holderOf } from '../core/pieces.ts';
import type { ObjectRecord } from '../core/records.ts';
import { numberOf, type VersionId } from '../core/versions.ts';
import type { CommitIds } from '../data/object-data.ts';
import type { StoredObject } from '../data/stored-object.ts';
import { readingChange } from '../policy/policy.ts';
import { protectSource } from './arrivals.ts';
import { type Checksummer, copyWithChecksum } from './checksum-copies.ts';
import { classOfUpload, requireClass, rewriteContent } from './classes.ts';
import { isVirtual, openOther } from './context.ts';
import { allowsEffect, enforceEffect } from './effects.ts';
import { StaticReach } from './large/reach.ts';
import { canShareSegments, shareSegments } from './large/share-segments.ts';
import { putStaticManifest, requestedEntriesOf } from './large/static.ts';
import { accessKeeping } from './moves.ts';
import {
  checkTarget,
  commitWritten,
  getObject,
  MAX_OBJECT_BYTES,
  type ObjectContext,
  prepareWrite,
  putObject,
  targetOf,
  writerOf,
} from './objects.ts';
import { getOwnContent } from './own-content.ts';
import { pacedChunks } from './pacing.ts';
import { checkQuota } from './quotas.ts';
import { ObjectError, unlessRefused } from './types.ts';
import { openVersion } from './versions.ts';

/** For a source that other clients keep replacing. */
const MAX_ATTEMPTS = 5;

/** For the default of the class, see `classOfCopy`. */
export interface CopyOptions extends MetadataChange, Classified {
  /** The conditions on the target. */
  readonly conditions: Conditions;
  readonly fromConditions: Conditions;
  /** The bytes to copy. Null if the client's range cannot be satisfied. */
  readonly range: ByteRange | null;
}

interface CopyEnds {
  readonly from: ObjectKey;
  readonly to: ObjectKey;
  /** The version of the source. A move takes none. */
  readonly version?: VersionId | undefined;
  readonly asManifest?: boolean;
  readonly isMove?: boolean;
  /** Refuses the copy if a bucket policy could show the target to a client from which it hides the source. */
  readonly keepsPolicy?: boolean;
  /** The copy restores its source, and stays in its class. */
  readonly keepsClass?: boolean;
  /** For a move within the account: carries the object's share and link. */
  readonly keepsAccess?: boolean;
  /** What happens if hidden content would get a new reader. By default, a share hides the result where one can. */
  readonly exposure?: 'allow' | 'refuse' | undefined;
  /** Gives the copy a new checksum. It is called for each attempt. Such a copy is whole, and is no move. */
  readonly createChecksum?: (() => Checksummer) | undefined;
}

type PinnedOptions = CopyOptions & Pick<CopyCommit, 'fromVersion' | 'fromUpload'>;

/** The fields of a commit that describe its source. */
type Transfer = Pick<Commit, 'moved' | 'origin'>;

/**
 * One end is the resource of `context`. `describe` is called for each attempt, once both ends are authorized. The copy
 * of a large object is an ordinary object with its content, or with `asManifest` a manifest with the same segments.
 * A move also needs the right to write the source, which it removes in the step that commits the target. It takes the
 * content of a large object to another bucket, because the segments would stay behind.
 */
// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: this function is older than the limit.
export async function copyObject(
  context: ObjectContext,
  ends: CopyEnds,
  describe: (source: StoredObject, wallMs: number) => CopyOptions,
): Promise<Committed & { readonly source: StoredObject }> {
  const { from, to, version, asManifest, isMove, keepsPolicy, keepsAccess, exposure, createChecksum } = ends;
  if (context.trace) context.trace.copy = { from: { ...from, version }, to };
  // A temporary URL is signed for one end, and must not reach the other.
  if (context.principal.temporaryUrl !== null) throw new ObjectError('forbidden');
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
    const opened = await openOther(context, 'read', from, version === undefined ? undefined : 's3:GetObjectVersion');
    const keepsManifest = asManifest || (isMove && from.account === to.account && from.container === to.container);
    if (isMove) await checkMove(opened, to, keepsManifest === true);
    // Without versioning, the `null` version is whichever is current.
    const isCurrent = version === undefined || (version === 'null' && opened.found.container?.versioning === undefined);
    const selected = isCurrent ? opened : await openVersion(opened, version);
    const source = await (keepsManifest ? getOwnContent : getObject)(selected);
    const pinned = !isCurrent && selected.found.object !== null && { fromVersion: numberOf(selected.found.object) };
    if (isVirtual(context.core, to)) throw new ObjectError('read-only');
    const target = to === context.resource ? context : await openOther(context, 'write', to);
    if (keepsPolicy) checkSamePolicy(opened, to);
    const isInPlace = isCurrent && isSameKey(from, to);
    const isOld = selected.found.object?.upload !== opened.found.object?.upload;
    const described = withAllowedTags(selected, isOld, target, describe(source, target.wallMs));
    const options = {
      ...(isInPlace ? described : withAllowedExpiry(target, described)),
      ...(pinned || authorizedUpload(selected)),
      class: described.class ?? classOfCopy(ends, source, target),
    };
    const terms = { isOld: pinned !== false, object: described, refuses: exposure === 'refuse' };
    // The index checks a move that carries its access at every feature level.
    const isGuarded = !isInPlace && exposure !== 'allow' && !keepsAccess;
    const origin = isGuarded ? await protectSource(selected, target, terms) : {};
    const isRemoved = isMove && selected.found.object !== null && !isSameKey(from, to);
    const access = keepsAccess && { access: accessKeeping(opened, target, exposure === 'allow') };
    const removal = isRemoved && { moved: { ...from, ...access, ...revisionOf(selected.found.object!) } };
    const copied = createChecksum
      ? await copyWithChecksum(target, source, { ...options, ...origin }, { checksummer: createChecksum(), isInPlace })
      : await copy(target, from, source, isRemoved ? withManifest(options, source) : options, {
          ...origin,
          ...removal,
        });
    if (copied !== null) return { ...unlessRefused(copied), source };
  }
  throw new AccountOverload('the source was replaced during each attempt to copy it', 'try again');
}

/**
 * A copy takes the class of its bucket. An object that only gets new metadata or a new name keeps its own, and so does
 * a snapshot that is published.
 */
function classOfCopy({ from, to, isMove, keepsClass }: CopyEnds, source: StoredObject, target: ObjectContext): string {
  const { record, snapshotId } = source;
  const isSameBucket = from.account === to.account && from.container === to.container;
  // Only the index can move a manifest, and it writes no data.
  const isRenamed = isMove && (isSameBucket || (record !== undefined && isManifest(record)));
  const isPublished = record === undefined && snapshotId !== undefined;
  return keepsClass || isRenamed || isPublished || isSameKey(from, to) ? classOf(source) : classOfUpload(target);
}

/** An ACL or a tag belongs to one version, so the right to read it does not pass to an object that replaces it. */
function authorizedUpload({ found: { object, policy } }: ObjectContext): Pick<CopyCommit, 'fromUpload'> {
  return object !== null && (policy !== undefined || object.attributes?.isPublic) ? { fromUpload: object.upload } : {};
}

/**
 * A copy must not disclose the tags of its source to a client that may read only the content. Inherited tags need the
 * same right as explicit ones. The empty list also excludes tags that the source gets before the commit.
 */
function withAllowedTags(source: ObjectContext, isOld: boolean, target: ObjectContext, options: CopyOptions) {
  if (options.attributes?.tags !== undefined) return options;
  if (allowsEffect(source, isOld ? 'read-old-tags' : 'read-tags')) {
    if (allowsEffect(target, 'set-tags')) return options;
    if (source.found.object?.attributes?.tags && !target.keepsTags) enforceEffect(target, 'set-tags');
  }
  return { ...options, attributes: { ...options.attributes, tags: [] } };
}

/** The expiry time of the source would delete the target for a client that may only write it. */
function withAllowedExpiry(target: ObjectContext, options: CopyOptions): CopyOptions {
  return allowsEffect(target, 'delete') ? options : { ...options, dropsExpiry: true };
}

function checkSamePolicy({ resource: from, found: { policy } }: ObjectContext, to: ObjectKey): void {
  const isElsewhere = from.account !== to.account || from.container !== to.container;
  const { addsAllow, losesDeny } = readingChange({ ...from, policy }, { ...to, policy });
  if (isElsewhere || addsAllow || losesDeny) throw new ObjectError('other-policy');
}

async function checkMove(source: ObjectContext, to: ObjectKey, keepsManifest: boolean): Promise<void> {
  enforceEffect(source, 'delete');
  const { found, resource } = source;
  // A manifest names segments in its own account.
  if (keepsManifest && found.object && isManifest(found.object) && resource.account !== to.account)
    throw new ObjectError('manifest-account');
  if (found.object?.slo) await new StaticReach(source, to).enforce(resource);
  const segments = parseDynamicManifest(found.object?.headers[MANIFEST_HEADER] ?? '');
  if (segments?.container !== to.container || !to.name.startsWith(segments.prefix) || isSameKey(resource, to)) return;
  if ((await openOther(source, 'write', to)).found.object?.size) throw new ObjectError('own-segment');
}

const revisionOf = ({ upload, modifiedAtMs }: ObjectRecord) => ({ upload, modifiedAtMs });

/** A moved manifest stays one, also without its other metadata. */
function withManifest(options: CopyOptions, { record, large }: StoredObject): CopyOptions {
  const manifest = large === undefined ? record?.headers[MANIFEST_HEADER] : undefined;
  return manifest === undefined
    ? options
    : { ...options, headers: { [MANIFEST_HEADER]: manifest, ...options.headers } };
}

/** Returns the manifest of a source that the index cannot copy or move as one record. */
function manifestToCopy({ record, large }: StoredObject, { moved }: Transfer): ObjectRecord | undefined {
  return large?.manifest.record ?? (record && isManifest(record) && moved === undefined ? record : undefined);
}

/** Returns a source that the index cannot copy: each account has its own piece lists, and each class its blocks. */
function recordToAssemble(
  { record }: StoredObject,
  sharesBlocks: boolean,
  isSameAccount: boolean,
): ObjectRecord | null {
  if (record === undefined || !hasPieces(record)) return null;
  return sharesBlocks && (isSameAccount || record.list === undefined) ? null : record;
}

/** Returns null, without changing anything, if the source changed after it was read. The copy must then start again. */
async function copy(
  target: ObjectContext,
  from: ObjectKey,
  source: StoredObject,
  { range, ...options }: PinnedOptions,
  transfer: Transfer,
): Promise<Refused | Committed | null> {
  const { core, resource: to } = target;
  const { index, data } = core;
  await prepareWrite(target, { ...options, ...(source.record?.slo && { slo: source.record.slo }) });
  checkTarget(target, options);
  if (range === null) throw new ObjectError('bad-range');
  const { start, end } = range;
  const { bytes, etag, contentType, metadata, record } = source;
  const isWhole = end - start === bytes;
  const common = { ...writerOf(target), ...transfer };
  const manifest = manifestToCopy(source, transfer);
  if (manifest) return copyLarge(target, from, source, { ...options, range, record: manifest }, transfer);
  const sharesBlocks = isWhole && isSameClass(source, options);
  const foreign = isWhole ? recordToAssemble(source, sharesBlocks, from.account === to.account) : null;
  if (sharesBlocks && record?.snapshot === null && foreign === null) {
    // The index owner reads the source and writes the target in one step. `conflict` means that the source has become
    // one that needs the code below.
    return data
      .copy<Committed>((names) => index.copy({ from, ...options, ...to, ...names, ...common }))
      .then((copied) => ('refused' in copied && copied.refused === 'stale-source' ? null : copied))
      .catch((error: unknown) => {
        if (error instanceof ArchipelagoError && error.code === 'conflict') return null;
        throw error;
      });
  }
  // The owner does not read the source in the step that commits, so the source may change before that.
  const { conditions, fromConditions, fromVersion, fromUpload: _fromUpload, class: className, ...change } = options;
  const isInPlace = fromVersion === undefined && isSameKey(from, to);
  if (
    evaluateConditions(fromConditions, source) !== 'met' ||
    (isInPlace && evaluateConditions(conditions, source) !== 'met')
  )
    return { refused: 'unmet' };
  // A copy onto its own source must not undo a concurrent change.
  const guard = isInPlace && { inPlace: { ...change, etag, fromConditions } };
  const inherited = metadata ?? { headers: {}, contentType, deleteAt: null };
  const commit = {
    ...to,
    ...metadataOfCopy(change, inherited),
    ...classField(className),
    conditions,
    ...guard,
    ...common,
  };
  if (headersProblem(commit.headers) !== null) return { refused: 'too-many-headers' };
  if (transfer.moved?.account !== to.account) await checkQuota(target, end - start);
  const snapshotId = sharesBlocks ? source.snapshotId : undefined;
  const destination = targetOf(target, classOf(options));
  let copied: Refused | Committed;
  if (snapshotId !== undefined)
    copied = await data.copy((ids) => index.copySnapshot({ ...commit, ...ids, snapshotId }));
  else if (foreign !== null) {
    const { partCount, checksum } = foreign;
    const fields = { ...commit, ...(partCount && { partCount }), ...(checksum && { checksum }), etag };
    const store = (content: NewContent & CommitIds) => commitWritten(target, { ...fields, ...content });
    copied = await (sharesBlocks
      ? data.assemble(to.account, data.reader.pieces(foreign, holderOf(objectKey(from))), store)
      : rewriteContent(target, foreign, destination, store));
  } else {
    await requireClass(target, destination);
    const body = pacedChunks(target, source.read(start, end));
    copied = await data.write(
      body,
      end - start,
      (written) => commitWritten(target, { ...commit, ...written }),
      destination,
    );
  }
  const refusal = 'refused' in copied ? copied.refused : null;
  if (refusal === 'stale-source') return null;
  // The snapshot of a replaced object is dropped with its tombstone.
  return (isInPlace && refusal === 'unmet') || (metadata !== undefined && refusal === 'no-object') ? null : copied;
}

const isSameKey = (a: ObjectKey, b: ObjectKey): boolean =>
  a.account === b.account && a.container === b.container && a.name === b.name;

/** `source` is a large object or its manifest, and `record` that of the manifest. Returns null as `copy` does. */
async function copyLarge(
  target: ObjectContext,
  from: ObjectKey,
  source: StoredObject,
  {
    record,
    range,
    fromConditions,
    fromVersion,
    ...options
  }: PinnedOptions & { range: ByteRange; record: ObjectRecord },
  transfer: Transfer,
): Promise<Refused | Committed | null> {
  const { core, resource: to } = target;
  const { large } = source;
  const isInPlace = fromVersion === undefined && isSameKey(from, to);
  const isWhole = range.end - range.start === source.bytes;
  const isMet = (conditions: Conditions) => evaluateConditions(conditions, source) === 'met';
  if (!isMet(fromConditions) || (isInPlace && !isMet(options.conditions))) return { refused: 'unmet' };
  if (large === undefined && !isWhole) throw new ObjectError('bad-range');
  // The manifest header is neither inherited with the content, nor dropped with the other metadata.
  const manifest = large === undefined ? (record.headers[MANIFEST_HEADER] ?? '') : '';
  const metadata = metadataOfCopy({ ...options, headers: { [MANIFEST_HEADER]: manifest, ...options.headers } }, record);
  // A copy onto its own source must not undo a concurrent change.
  const unchanged = { match: [record.etag], unmodifiedSinceMs: exactTime(record.modifiedAtMs) };
  const fields = {
    ...metadata,
    ...transfer,
    class: classOf(options),
    conditions: isInPlace ? unchanged : options.conditions,
  };
  try {
    if (large === undefined && record.slo !== undefined) {
      const entries = await requestedEntriesOf(target, source);
      return await putStaticManifest(target, { ...fields, entries, etag: undefined });
    }
    if (large === undefined || !isWhole || !(await canShareSegments(source.bytes, large, fields))) {
      const body = pacedChunks(target, source.read(range.start, range.end));
      return await putObject(target, { ...fields, body, length: range.end - range.start, md5: undefined });
    }
    if (source.bytes > MAX_OBJECT_BYTES) throw new ObjectError('too-large');
    checkTarget(target, fields);
    await checkQuota(target, source.bytes);
    const commit = { ...to, ...fields, ...writerOf(target) };
    return unlessRefused(
      await shareSegments<Committed>(core, targetOf(target, fields.class), source, (content) =>
        commitWritten(target, { ...commit, ...content }),
      ),
    );
  } catch (error) {
    const reason = error instanceof ObjectError ? error.reason : null;
    if (reason === 'stale-source' || (isInPlace && reason === 'unmet')) return null;
    throw error;
  }
}
