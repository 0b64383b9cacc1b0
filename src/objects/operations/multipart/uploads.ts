/** Multipart uploads. A principal that may write an object may use every upload for its name. */

import { randomBytes } from 'node:crypto';
import { LISTED_AT_ONCE } from '../../calls.ts';
import { classOf, withClass } from '../../core/classes.ts';
import type { ListQuery, Subdirectory } from '../../core/listing.ts';
import { MAX_NAME_BYTES, type ObjectRecord } from '../../core/records.ts';
import { userOfWriter } from '../../core/writers.ts';
import type { ListedPart, ListedUpload } from '../../multipart/calls.ts';
import { readParts } from '../../multipart/completion.ts';
import {
  MULTIPART_LIMITS,
  type UploadKey,
  type UploadRecord,
  type UploadSettings,
  uploadCharge,
} from '../../multipart/records.ts';
import type { CopyOrigin } from '../../sharing/moves.ts';
import { classOfUpload, requireClass } from '../classes.ts';
import type { ContainerContext } from '../containers.ts';
import { enforce, enforceListing, isVirtual, whileAuthorized } from '../context.ts';
import { checkTarget, type ObjectContext, targetOf, writerOf } from '../objects.ts';
import { checkQuota, freeBytes, withinQuota } from '../quotas.ts';
import { ObjectError, unlessRefused } from '../types.ts';

/** An id begins with its creation time, so that the uploads for one name sort by age. */
const UPLOAD_ID = /^[0-9a-f]{44}$/;
const newUploadId = (wallMs: number): string =>
  Math.floor(wallMs).toString(16).padStart(12, '0') + randomBytes(16).toString('hex');

export interface OpenUpload extends UploadRecord {
  readonly context: ObjectContext;
  readonly key: UploadKey;
}

export type StoredPart = Pick<ListedPart, 'etag' | 'checksum' | 'modifiedAtMs'>;

/** Returns the id of the new upload. Without a class, it takes the one that the bucket has now. */
export async function createUpload(
  context: ObjectContext,
  requested: Omit<UploadSettings, 'initiator' | 'hiddenSource'>,
) {
  const { core, resource } = context;
  const settings = withClass(requested, classOfUpload(context, requested.class));
  checkTarget(context, { ...settings.metadata, conditions: {} });
  await checkQuota(context, 0);
  await requireClass(context, settings);
  const { writer } = writerOf(context);
  const id = newUploadId(context.wallMs);
  const request = { ...resource, id, settings: { ...settings, ...(writer && { initiator: userOfWriter(writer) }) } };
  unlessRefused(await core.index.createUpload(request));
  return id;
}

/** Authorizes the use of an upload, which need not exist. */
export async function uploadKeyOf(context: ObjectContext, id: string): Promise<UploadKey> {
  enforce(context, 'write');
  if (context.found.container === null) throw new ObjectError('no-container');
  const { account, container, name } = context.resource;
  if (!UPLOAD_ID.test(id) || Buffer.byteLength(name) > MAX_NAME_BYTES) throw new ObjectError('no-upload');
  return { account, container, name, id };
}

export async function openUpload(context: ObjectContext, id: string): Promise<OpenUpload> {
  const key = await uploadKeyOf(context, id);
  const record = await context.core.index.findUpload(key);
  if (record === null || 'completed' in record) throw new ObjectError('no-upload');
  return { ...record, context, key };
}

export async function abortUpload(context: ObjectContext, id: string): Promise<void> {
  unlessRefused(await context.core.index.abortUpload(await uploadKeyOf(context, id)));
}

export interface PartUpload {
  readonly number: number;
  readonly body: AsyncIterable<Uint8Array>;
  /** Null if the client has not declared it. */
  readonly length: number | null;
  /** The MD5 that the client expects, in lower-case hex. */
  readonly md5: string | undefined;
  /** Called after the end of the body. */
  readonly checksum: () => ObjectRecord['checksum'];
  readonly origin?: CopyOrigin;
}

export async function putPart(
  upload: OpenUpload,
  { number, body, length, md5, checksum: checksumOf, ...copied }: PartUpload,
): Promise<StoredPart> {
  const { context, key } = upload;
  const { data, index } = context.core;
  const maxBytes = await checkPart(upload, number, length ?? 0);
  await requireClass(context, upload.settings);
  const authorized = whileAuthorized(context, body);
  const result = await data.write<StoredPart>(
    length === null ? withinQuota(authorized, maxBytes) : authorized,
    length,
    async (written) => {
      const { size, etag } = written;
      if (size > MULTIPART_LIMITS.maxPartBytes) throw new ObjectError('too-large');
      if (md5 !== undefined && md5 !== etag) throw new ObjectError('md5-mismatch');
      const checksum = checksumOf();
      const digests = { etag, ...(checksum && { checksum }) };
      const committed = await index.commitPart({ ...key, ...written, ...digests, ...copied, number });
      return 'refused' in committed ? committed : { ...committed, ...digests };
    },
    targetOf(context, classOf(upload.settings)),
  );
  return unlessRefused(result);
}

/** Refuses a part before its data is transferred. Returns the size of the largest part that the quotas admit. */
export async function checkPart(upload: OpenUpload, number: number, bytes: number): Promise<number> {
  if (!Number.isInteger(number) || number < 1 || number > MULTIPART_LIMITS.parts) throw new ObjectError('part-number');
  if (bytes > MULTIPART_LIMITS.maxPartBytes) throw new ObjectError('too-large');
  const { context, key } = upload;
  // Parts take the place of the charge for metadata.
  const free = freeBytes(context) + uploadCharge(upload) - upload.bytes;
  if (free >= MULTIPART_LIMITS.maxPartBytes) return free;
  const [replaced] = await readParts(context.core.index, key, number - 1, 1);
  const maxBytes = free + (replaced?.number === number ? replaced.size : 0);
  if (bytes > maxBytes) throw new ObjectError('over-quota');
  return maxBytes;
}

/** Returns up to `limit` parts with numbers above `after`. */
export async function listParts({ context, key }: OpenUpload, after: number, limit: number): Promise<ListedPart[]> {
  if (after >= MULTIPART_LIMITS.parts) return [];
  const parts = await readParts(context.core.index, key, after, limit);
  // The upload may have ended meanwhile, and lost some of its parts.
  await openUpload(context, key.id);
  return parts;
}

/** With `idMarker`, the listing starts after that upload of the query's marker. */
export async function listUploads(context: ContainerContext, query: ListQuery, idMarker?: string) {
  const { core, resource, found } = context;
  const { account, container } = resource;
  enforceListing(context, 'read', query, 's3:ListBucketMultipartUploads');
  const rows: (ListedUpload | Subdirectory)[] = [];
  if (isVirtual(core, resource)) return rows;
  if (found.container === null) throw new ObjectError('no-container');
  for (let { marker } = query; rows.length < query.limit; ) {
    const limit = Math.min(LISTED_AT_ONCE, query.limit - rows.length);
    const page = await core.index.uploads({ account, container, query: { ...query, marker, limit }, idMarker });
    rows.push(...page);
    const last = page.at(-1);
    if (last === undefined || page.length < limit) break;
    [marker, idMarker] = 'subdir' in last ? [last.subdir, undefined] : [last.name, last.id];
  }
  return rows;
}
