/** Operations on one object. The data goes straight to the store; the commit is one atomic step at the index owner. */

import type { Commit, Committed, Refused, Removed, Request, UploadCommit } from '../calls.ts';
import { classField, isSameClass, withClass } from '../core/classes.ts';
import { type Conditions, evaluateConditions } from '../core/conditions.ts';
import type { Metadata } from '../core/copies.ts';
import { headersProblem } from '../core/headers.ts';
import type { ObjectKey } from '../core/keys.ts';
import { isManifest, MANIFEST_HEADER, parseDynamicManifest } from '../core/manifests.ts';
import type { DeletionLabel } from '../core/moves.ts';
import { type Checksum, MAX_NAME_BYTES, type ObjectRecord } from '../core/records.ts';
import { writerName } from '../core/writers.ts';
import type { UploadTarget } from '../data/object-data.ts';
import type { StoredObject } from '../data/stored-object.ts';
import { reachesOldVersions } from '../policy/permissions.ts';
import { classOfUpload, requireClass, rewriteContent } from './classes.ts';
import {
  enforce,
  NOT_LOOKED_UP,
  openOther,
  type RequestContext,
  verdictOf,
  whileAuthorized,
  withoutShares,
} from './context.ts';
import { allowsEffect, enforceEffect, enforceWrite, type GuardedMetadata, sharingOfWrite } from './effects.ts';
import { conditionsOnRecord, openLargeObject } from './large/open.ts';
import { enforcePrefixReach } from './large/reach.ts';
import { checkLock } from './locks.ts';
import { existingRecord, getOwnContent } from './own-content.ts';
import { rememberPolicy } from './policy-lookups.ts';
import { checkQuota, withinQuota } from './quotas.ts';
import { ObjectError, unlessRefused } from './types.ts';

export const MAX_OBJECT_BYTES = 5 * 2 ** 40;
/** The container header whose value `none` switches the hashing of uploads off. */
export const DEDUPLICATION_POLICY = 'x-container-policy-deduplication';

/** For a policy that keeps changing. */
const MAX_COMMITS = 5;

export type ObjectContext = RequestContext<ObjectKey>;

/** Returns the object's attributes. No data is read before `read` is called, so this also serves as stat. */
export async function getObject(context: ObjectContext): Promise<StoredObject> {
  const own = await getOwnContent(context);
  enforceEffect(context, reachesOldVersions(context.permission) ? 'read-version' : 'read-content');
  return own.record !== undefined && isManifest(own.record) ? openLargeObject(context, own.record) : own;
}

/** Without a class, it takes that of the bucket. */
export interface Upload extends Metadata, Pick<ObjectRecord, 'slo' | 'class'>, Pick<Commit, 'moved' | 'origin'> {
  readonly body: AsyncIterable<Uint8Array> | undefined;
  /** Null if the client has not declared it. */
  readonly length: number | null;
  /** The MD5 that the client expects, in lower-case hex. */
  readonly md5: string | undefined;
  /** Returns the checksum to store. It is called after the end of the body. */
  readonly checksum?: () => Checksum | undefined;
  readonly conditions: Conditions;
}

export async function putObject(
  context: ObjectContext,
  { body, length, md5, checksum: checksumOf, class: requested, ...upload }: Upload,
): Promise<Committed> {
  const { core, resource } = context;
  if ((length ?? 0) > MAX_OBJECT_BYTES) throw new ObjectError('too-large');
  const target = targetOf(context, requested);
  const assumption =
    context.found === NOT_LOOKED_UP && requested === undefined && ({ assumesDefaultClass: true } as const);
  const conditions = await prepareWrite(context, upload);
  const fields = { ...upload, ...classField(target.class), ...assumption, conditions };
  checkTarget(context, fields);
  await requireClass(context, target);
  const maxBytes = await checkQuota(context, length ?? 0);
  const authorized = whileAuthorized(context, body);
  const result = await core.data.write<Committed>(
    length === null ? withinQuota(authorized, maxBytes) : authorized,
    length,
    (written) => {
      if (written.size > MAX_OBJECT_BYTES) throw new ObjectError('too-large');
      if (md5 !== undefined && md5 !== written.etag) throw new ObjectError('md5-mismatch');
      const checksum = checksumOf?.();
      return commitUnderPolicy(context, { ...resource, ...written, ...fields, ...(checksum && { checksum }) });
    },
    target,
  );
  return unlessRefused(result);
}

/** Authorizes the upload again if the policy has changed, or was not looked up. The data is not written again. */
export async function commitUnderPolicy(opened: ObjectContext, upload: UploadCommit): Promise<Refused | Committed> {
  for (let [context, attempt] = [opened, 1]; ; attempt++) {
    const result = await commitWritten(context, { ...upload, ...writerOf(context) });
    if (!('refused' in result) || result.refused !== 'policy-changed' || attempt === MAX_COMMITS) return result;
    rememberPolicy(context.core.index, context.resource, true);
    context = await openOther(opened, 'write', opened.resource);
    enforceWrite(context, upload);
    if (upload.assumesDefaultClass) return commitInBucketClass(context, upload);
  }
}

/** A gateway that has not noticed the first class yet may have written a small upload in the wrong one. */
function commitInBucketClass(context: ObjectContext, { assumesDefaultClass: _, ...upload }: UploadCommit) {
  const target = targetOf(context);
  if (isSameClass(target, upload)) return commitUnderPolicy(context, upload);
  return rewriteContent<Committed>(context, upload, target, (content) =>
    commitUnderPolicy(context, withClass({ ...upload, ...content }, classOfUpload(context))),
  );
}

/**
 * The time of a dynamic manifest's commit vouches for all static manifests below its prefix, also for those that were
 * stored while its data was written.
 */
export async function commitWritten(context: ObjectContext, commit: Request<'commit'>): Promise<Refused | Committed> {
  const segments = parseDynamicManifest(commit.headers[MANIFEST_HEADER] ?? '');
  if (segments !== null) await enforcePrefixReach(context, segments.container, segments.prefix);
  return context.core.index.commit(commit);
}

/** Returns the delete marker, if one was added. */
export async function deleteObject(
  context: ObjectContext,
  requested: Conditions,
  deletion?: DeletionLabel,
): Promise<Removed | null> {
  enforceEffect(context, 'delete');
  // With versioning, an absent object gets a marker too.
  const mayBeAbsent =
    context.found.container?.versioning === 'enabled' && Buffer.byteLength(context.resource.name) <= MAX_NAME_BYTES;
  if (!mayBeAbsent) existingRecord(context);
  const conditions = await conditionsOnRecord(context, requested);
  return unlessRefused(
    await context.core.index.remove({ ...context.resource, conditions, ...(deletion && { deletion }) }),
  );
}

/** Refuses a write before its data is transferred. The commit checks the container and the conditions again. */
export function checkTarget(context: ObjectContext, fields: Pick<Upload, 'headers' | 'conditions'> & GuardedMetadata) {
  enforceWrite(context, fields);
  checkLock(context, fields.attributes);
  const { headers, conditions } = fields;
  const { resource, found } = context;
  if (headersProblem(headers) !== null) throw new ObjectError('too-many-headers');
  if (Buffer.byteLength(resource.name) > MAX_NAME_BYTES) throw new ObjectError('object-name');
  if (found === NOT_LOOKED_UP) return;
  if (found.container === null) throw new ObjectError('no-container');
  if (evaluateConditions(conditions, found.object) !== 'met') throw new ObjectError('unmet');
}

/** A request uses the upload memory of the client's account, or else of the target's. */
export function targetOf(context: RequestContext, requestedClass?: string): UploadTarget {
  const {
    principal,
    resource: { account },
    found,
  } = context;
  const isDeduplicated = found.container?.headers[DEDUPLICATION_POLICY] !== 'none';
  const tenancy = found === NOT_LOOKED_UP ? undefined : (found.account?.tenancy ?? 0);
  const tenant = principal.identity?.account ?? account;
  return { account, tenancy, tenant, isDeduplicated, ...classField(classOfUpload(context, requestedClass)) };
}

/** Returns the fields of a commit that depend on the client and its rights. */
export function writerOf(
  context: RequestContext,
): Pick<Commit, 'writer' | 'needsShare' | 'sharing' | 'policyRevision' | 'keepsTags'> {
  const { principal, found } = context;
  const sharing = sharingOfWrite(context);
  if (sharing !== undefined) enforce(context, 'administer');
  const policyRevision = found.container?.configurations?.policy;
  const keepsTags = context.keepsTags && allowsEffect(context, 'set-tags');
  const common = { ...(policyRevision !== undefined && { policyRevision }), ...(keepsTags && { keepsTags }) };
  if (principal.identity === null || principal.temporaryUrl !== null) return common;
  const writer = writerName(principal.identity);
  const needsShare = found.sharing !== undefined && verdictOf(withoutShares(context), 'write') === 'forbidden';
  const share = principal.identity.needsOwnShare ? 'own' : true;
  return { writer, ...common, ...(needsShare && { needsShare: share }), ...(sharing && { sharing }) };
}

/** A manifest would extend a temporary URL to other objects. */
export function checkManifestWriter({ principal }: RequestContext): void {
  if (principal.temporaryUrl !== null) throw new ObjectError('manifest-by-url');
}

/**
 * Must precede a write with these headers and conditions. Checks a dynamic manifest among the headers, and returns the
 * conditions for the index owner. With `keepsSegments`, the object has that manifest already, and keeps its writer.
 */
export async function prepareWrite(
  context: ObjectContext,
  { headers, conditions, slo }: Pick<Upload, 'headers' | 'conditions' | 'slo'>,
  keepsSegments = false,
): Promise<Conditions> {
  const manifest = headers[MANIFEST_HEADER];
  if (manifest) {
    checkManifestWriter(context);
    const segments = parseDynamicManifest(manifest);
    if (slo !== undefined || segments === null) throw new ObjectError('bad-manifest');
    if (!keepsSegments) await enforcePrefixReach(context, segments.container, segments.prefix);
  }
  return conditionsOnRecord(context, conditions);
}
