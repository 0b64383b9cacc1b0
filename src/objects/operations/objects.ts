/** Operations on one object. The data goes straight to the store; the commit is one atomic step at the index owner. */
import type { Commit, Committed } from '../calls.ts';
import { type Conditions, evaluateConditions } from '../core/conditions.ts';
import type { Metadata, MetadataChange } from '../core/copies.ts';
import { headersProblem } from '../core/headers.ts';
import type { ObjectKey } from '../core/keys.ts';
import type { ObjectRecord } from '../core/records.ts';
import type { UploadTarget } from '../data/object-data.ts';
import { isMd5 } from '../object-codec.ts';
import { enforce, isVirtual, NOT_LOOKED_UP, type RequestContext, requireUpgrade, whileAuthorized } from './context.ts';
import { checkQuota, withinQuota } from './quotas.ts';
import { ObjectError, type StoredObject, unlessRefused } from './types.ts';

export const MAX_OBJECT_BYTES = 5 * 2 ** 40;
export const MAX_NAME_BYTES = 1024;

export type ObjectContext = RequestContext<ObjectKey>;

/** Returns the object's attributes. No data is read before `read` is called, so this also serves as stat. */
export async function getObject(context: ObjectContext): Promise<StoredObject> {
  enforce(context, 'read');
  const { core, principal, resource } = context;
  const { account, container, name } = resource;
  if (isVirtual(core, resource)) {
    const object = await core.virtual.object(account, container, name, principal.identity!);
    if (object === null) throw new ObjectError('no-object');
    return object;
  }
  const record = existingRecord(context);
  const { size: bytes, etag, contentType, modifiedAtMs, snapshot } = record;
  const content = { hasMd5: isMd5(etag), record, ...(snapshot !== null && { snapshotId: snapshot.id }) };
  const read = (start: number, end: number) => core.data.read(record, start, end);
  return { name, bytes, etag, contentType, modifiedAtMs, ...content, metadata: record, read };
}

export interface Upload extends Metadata {
  readonly body: AsyncIterable<Uint8Array> | undefined;
  /** Null if the client has not declared it. */
  readonly length: number | null;
  /** The MD5 that the client expects, in lower-case hex. */
  readonly md5: string | undefined;
  readonly conditions: Conditions;
}

export async function putObject(context: ObjectContext, { body, length, md5, ...fields }: Upload): Promise<Committed> {
  const { core, resource } = context;
  if ((length ?? 0) > MAX_OBJECT_BYTES) throw new ObjectError('too-large');
  checkTarget(context, fields);
  const maxBytes = await checkQuota(context, length ?? 0);
  const authorized = whileAuthorized(context, body);
  const result = await core.data.write<Committed>(
    length === null ? withinQuota(authorized, maxBytes) : authorized,
    length,
    (written) => {
      if (written.size > MAX_OBJECT_BYTES) throw new ObjectError('too-large');
      if (md5 !== undefined && md5 !== written.etag) throw new ObjectError('md5-mismatch');
      return core.index.commit({ ...resource, ...written, ...fields, ...writerOf(context) });
    },
    targetOf(context),
  );
  return unlessRefused(result);
}

/** Replaces the object's metadata, or merges into it. `describe` is called only if the object exists. */
export async function updateObject(
  context: ObjectContext,
  describe: () => Omit<MetadataChange, 'isFresh'> & { readonly conditions: Conditions; readonly isMerge?: true },
): Promise<Committed> {
  enforce(context, 'write');
  const { upload } = existingRecord(context);
  const change = describe();
  if (change.isMerge) await requireUpgrade(context.core);
  if (headersProblem(change.headers) !== null) throw new ObjectError('too-many-headers');
  return unlessRefused(await context.core.index.changeObject({ ...context.resource, upload, ...change }));
}

export async function deleteObject(context: ObjectContext, conditions: Conditions): Promise<void> {
  enforce(context, 'write');
  const { upload } = existingRecord(context);
  unlessRefused(await context.core.index.remove({ ...context.resource, upload, conditions }));
}

/** Refuses a write before its data is transferred. The commit checks the container and the conditions again. */
export function checkTarget(context: ObjectContext, { headers, conditions }: Pick<Upload, 'headers' | 'conditions'>) {
  enforce(context, 'write');
  const { resource, found } = context;
  if (headersProblem(headers) !== null) throw new ObjectError('too-many-headers');
  if (Buffer.byteLength(resource.name) > MAX_NAME_BYTES) throw new ObjectError('object-name');
  if (conditions.noneMatch?.includes('*') === false) throw new ObjectError('bad-condition');
  if (found === NOT_LOOKED_UP) return;
  if (found.container === null) throw new ObjectError('no-container');
  if (evaluateConditions(conditions, found.object) !== 'met') throw new ObjectError('unmet');
}

/** A request uses the upload memory of the client's account, or else of the target's. */
export function targetOf({ principal, resource: { account } }: RequestContext): UploadTarget {
  return { account, tenant: principal.identity?.account ?? account, isDeduplicated: true };
}

/** Returns the field of a commit that names the client. */
export function writerOf({ principal: { identity, temporaryUrl } }: RequestContext): Pick<Commit, 'writer'> {
  return identity === null || temporaryUrl !== null ? {} : { writer: `${identity.account}:${identity.user}` };
}

function existingRecord({ found }: ObjectContext): ObjectRecord {
  if (found.object === null) throw new ObjectError(found.container === null ? 'no-container' : 'no-object');
  return found.object;
}
