/** Requests for an object. */
import type { ObjectData, ObjectRecord, Place } from '../../objects/index.ts';
import { type Answer, conditionsOf, notAllowed, nothing, one, refused, text } from '../object-http/exchange.ts';
import { answerCopy, type Elsewhere } from './copies.ts';
import { contentsOf, type StoredObject } from './downloads.ts';
import { deletionOf, keptHeaders } from './metadata.ts';
import type { Visit } from './swift.ts';
import { answerUpload, type ObjectStore } from './uploads.ts';

const METHODS = ['GET', 'HEAD', 'PUT', 'POST', 'DELETE', 'COPY'];
export async function answerObject(
  visit: Visit,
  place: Place,
  store: ObjectStore,
  elsewhere: Elsewhere,
): Promise<Answer> {
  const { request, query, found, wallMs } = visit;
  const { method, headers } = request;
  if (method === 'COPY' || (method === 'PUT' && one(headers, 'x-copy-from') !== undefined))
    return answerCopy(visit, place, store, elsewhere);
  if (method === 'PUT') return answerUpload(visit, place, store);
  if (!METHODS.includes(method)) return notAllowed(METHODS, 'An object does not know this method.');
  const deleteAt = method === 'DELETE' ? one(headers, 'x-if-delete-at') : undefined;
  if (deleteAt !== undefined && !/^\d+$/.test(deleteAt)) return text(400, 'X-If-Delete-At is a number of seconds.');
  if (found.object === null) return refused(found.container === null ? 'no-container' : 'no-object');
  if (method === 'GET' || method === 'HEAD')
    return contentsOf(storedObject(found.object, place.name, store.data), headers, query);
  const { upload } = found.object;
  if (method === 'POST') {
    const changes = {
      headers: keptHeaders('object', headers),
      contentType: one(headers, 'content-type') || null,
      deleteAt: deletionOf(headers, wallMs),
    };
    const changed = await store.objects.changeObject({
      ...place,
      upload,
      ...changes,
      conditions: conditionsOf(headers),
    });
    return 'refused' in changed ? refused(changed.refused) : nothing(202);
  }
  const conditions = { ...conditionsOf(headers), ...(deleteAt !== undefined && { deleteAt: Number(deleteAt) }) };
  const problem = await store.objects.remove({ ...place, upload, conditions });
  return problem === null ? nothing(204) : refused(problem.refused);
}

export function storedObject(record: ObjectRecord, name: string, data: ObjectData): StoredObject {
  const { size, etag, contentType, modifiedAtMs, deleteAt, snapshot } = record;
  const headers = {
    ...record.headers,
    'x-timestamp': (modifiedAtMs / 1000).toFixed(5),
    ...(deleteAt !== null && { 'x-delete-at': String(deleteAt) }),
  };
  return {
    name,
    bytes: size,
    etag,
    contentType,
    modifiedAtMs,
    hasSum: snapshot === null,
    ...(snapshot !== null && { snapshotId: snapshot.id }),
    headers,
    read: (start, end) => data.read(record, start, end),
  };
}
