/** Turns the parts of a multipart upload into an object. */

import { AccountOverload } from '../../account-overload.ts';
import type { Committed, Refused } from '../../calls.ts';
import { classField } from '../../core/classes.ts';
import type { Conditions } from '../../core/conditions.ts';
import type { ObjectRecord } from '../../core/records.ts';
import type { ListedPart } from '../../multipart/calls.ts';
import { multipartTag, piecesOfParts, readParts } from '../../multipart/completion.ts';
import { type CompletedUpload, MULTIPART_LIMITS, type UploadSettings } from '../../multipart/records.ts';
import { confirmAuthorized, isOwner } from '../context.ts';
import {
  checkTarget,
  commitUnderPolicy,
  MAX_OBJECT_BYTES,
  type ObjectContext,
  prepareWrite,
  targetOf,
} from '../objects.ts';
import { ObjectError, unlessRefused } from '../types.ts';
import { type OpenUpload, uploadKeyOf } from './uploads.ts';

/** For an upload whose parts another client keeps replacing. */
const MAX_ATTEMPTS = 5;
const MD5 = /^[0-9a-f]{32}$/;

export interface CompletionRequest {
  /** The parts that form the object, with their MD5 in lower-case hex. The upload's other parts are dropped. */
  readonly parts: readonly { readonly number: number; readonly etag: string }[];
  readonly conditions: Conditions;
  /** Receives the stored record of each listed part. Returns the checksum of the object, or throws to refuse it. */
  readonly review: (parts: readonly ListedPart[], settings: UploadSettings) => ObjectRecord['checksum'];
}

/** A completion that is repeated with the same parts returns the first result, and changes nothing. */
export async function completeUpload(context: ObjectContext, id: string, completion: CompletionRequest) {
  const key = await uploadKeyOf(context, id);
  const { parts } = completion;
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
    const record = await context.core.index.findUpload(key);
    if (record === null) throw new ObjectError('no-upload');
    if ('completed' in record) {
      const isRepeated = parts.every(({ etag }) => MD5.test(etag)) && record.completed.etag === multipartTag(parts);
      if (!isRepeated) throw new ObjectError('no-upload');
      return record.completed;
    }
    if (parts.length === 0) throw new ObjectError('bad-part');
    if (parts.some(({ number }, place) => place > 0 && number <= parts[place - 1]!.number))
      throw new ObjectError('part-order');
    const result = await complete({ ...record, context, key }, completion);
    if (!('refused' in result) || result.refused !== 'stale-source') return unlessRefused<CompletedUpload>(result);
  }
  throw new AccountOverload('a part was replaced during each attempt to complete the upload', 'try again');
}

async function complete(upload: OpenUpload, completion: CompletionRequest): Promise<Refused | CompletedUpload> {
  const { context, key, revision, settings } = upload;
  const { index, data } = context.core;
  const stored = new Map((await readParts(index, key, 0, MULTIPART_LIMITS.parts)).map((part) => [part.number, part]));
  const parts = completion.parts.flatMap(({ number, etag }) =>
    stored.get(number)?.etag === etag ? stored.get(number)! : [],
  );
  if (parts.length < completion.parts.length) {
    // A concurrent request may have ended the upload, and maintenance removed its parts.
    const now = await index.findUpload(key);
    if (now === null || 'completed' in now) return { refused: 'stale-source' };
    throw new ObjectError('bad-part');
  }
  if (parts.slice(0, -1).some(({ size }) => size < MULTIPART_LIMITS.minPartBytes)) throw new ObjectError('small-part');
  if (parts.reduce((sum, { size }) => sum + size, 0) > MAX_OBJECT_BYTES) throw new ObjectError('too-large');
  const checksum = completion.review(parts, settings);
  const { metadata } = settings;
  const fields = {
    ...metadata,
    ...classField(settings.class),
    conditions: await prepareWrite(context, { ...metadata, conditions: completion.conditions }),
  };
  checkTarget(context, fields);
  const digests = { etag: multipartTag(parts), ...(checksum && { checksum }) };
  const hiding = settings.hiddenSource && { mayHide: isOwner(context) };
  const multipart = { partCount: parts.length, completes: { id: key.id, revision, etag: digests.etag, ...hiding } };
  const result = await data.assemble<Committed>(
    key.account,
    piecesOfParts(index, data.reader, key, parts),
    async (content) => {
      await confirmAuthorized(context);
      return commitUnderPolicy(context, { ...context.resource, ...content, ...fields, ...digests, ...multipart });
    },
    targetOf(context),
  );
  return 'refused' in result ? result : { ...digests, ...result };
}
