/** Uploads of objects, and what keeps one from being made. */
import { extname } from 'node:path/posix';
import mime from 'mime';
import {
  type Committed,
  type Conditions,
  type Found,
  judge,
  type ObjectCalls,
  type ObjectData,
  type Place,
} from '../../objects/index.ts';
import {
  type Answer,
  conditionsOf,
  isTrue,
  nothing,
  one,
  refused,
  type SwiftRequest,
  text,
} from '../object-http/exchange.ts';
import { deletionOf, keptHeaders } from './metadata.ts';
import type { Visit } from './swift.ts';

export const MAX_OBJECT_BYTES = 5 * 2 ** 40;
export const MAX_NAME_BYTES = 1024;

/** Where objects are stored: their records with the owner of a table, their bytes in the store. */
export interface ObjectStore {
  readonly objects: ObjectCalls;
  readonly data: ObjectData;
}

/** In place of what there is, where nobody has looked: whoever commits the upload does. */
export const UNSEEN: Found = { account: null, container: null, object: null };
/** Such a body is on its way before anybody could refuse it. */
const SHORT_BYTES = 64 << 10;

/**
 * Whether it costs less to store a body that is refused afterwards than to look before. A wrong `ETag` tells of a
 * missing container first.
 */
export function isShortUpload({ method, headers }: SwiftRequest): boolean {
  if (method !== 'PUT' || ['expect', 'etag', 'x-copy-from'].some((name) => headers[name] !== undefined)) return false;
  return Number(one(headers, 'content-length') ?? Number.NaN) <= SHORT_BYTES;
}

export async function answerUpload(visit: Visit, place: Place, { objects, data }: ObjectStore): Promise<Answer> {
  const { request, wallMs } = visit;
  const { headers } = request;
  const conditions = conditionsOf(headers);
  const kept = {
    headers: keptHeaders('object', headers),
    deleteAt: deletionOf(headers, wallMs),
    contentType: contentTypeOf(headers, place.name),
  };
  const said = lengthOf(headers);
  if ('status' in said) return said;
  // Before the body is asked for. Whether it is still so is looked at when the object is committed.
  const refusal = refusalOf(visit, place, conditions);
  if (refusal !== null) return refusal;
  const sum = one(headers, 'etag')?.replaceAll('"', '').toLowerCase();
  const answer = await data.write<Answer>(
    request.body ?? NOTHING,
    said.length,
    async (written) => {
      if (written.size > MAX_OBJECT_BYTES) return TOO_LARGE;
      if (sum !== undefined && sum !== written.etag)
        return text(422, 'The ETag of the request is not the MD5 sum of its body.');
      const committed = await objects.commit({ ...place, ...written, ...kept, conditions });
      return 'refused' in committed ? committed : nothing(201, committedHeaders(committed));
    },
    visit.tenant,
  );
  return 'refused' in answer ? refused(answer.refused) : answer;
}

const NOTHING: AsyncIterable<Uint8Array> = {
  [Symbol.asyncIterator]: () => ({ next: async () => ({ done: true, value: undefined }) }),
};
const TOO_LARGE = text(413, 'An object has up to 5 TiB.');

/** Null: the client does not say, and the body tells where it ends. */
function lengthOf(headers: SwiftRequest['headers']): Answer | { readonly length: number | null } {
  const [encoding, length] = [one(headers, 'transfer-encoding'), one(headers, 'content-length')];
  if (encoding !== undefined)
    return encoding.toLowerCase() === 'chunked'
      ? { length: null }
      : text(501, 'The only transfer encoding is chunked.');
  if (length === undefined) return text(411, 'An upload has a Content-Length, or is chunked.');
  return Number(length) > MAX_OBJECT_BYTES ? TOO_LARGE : { length: Number(length) };
}

/** What keeps an object from being made there. */
export function refusalOf({ found }: Pick<Visit, 'found'>, { name }: Place, conditions: Conditions): Answer | null {
  if (Buffer.byteLength(name) > MAX_NAME_BYTES)
    return text(400, `The name of an object has up to ${MAX_NAME_BYTES} bytes.`);
  if (conditions.noneMatch !== undefined && !conditions.noneMatch.includes('*'))
    return text(400, 'If-None-Match can only be * for what is written.');
  if (found === UNSEEN) return null;
  if (found.container === null) return refused('no-container');
  return judge(conditions, found.object) === 'met' ? null : refused('unmet');
}

export function committedHeaders({ etag, modifiedAtMs }: Committed): Answer['headers'] {
  return { etag, 'last-modified': new Date(modifiedAtMs).toUTCString() };
}

function contentTypeOf(headers: SwiftRequest['headers'], name: string): string {
  const given = one(headers, 'content-type');
  return given && !isTrue(one(headers, 'x-detect-content-type'))
    ? given
    : (mime.getType(extname(name)) ?? 'application/octet-stream');
}
