/** The headers that Pithos adds to the responses for an object. */
import { hash } from 'node:crypto';
import { type ObjectContext, type StoredObject, userOfWriter } from '../../objects/index.ts';
import type { HttpResponse } from '../object-http/exchange.ts';

export function pithosHeaders({ principal }: ObjectContext, object: StoredObject): HttpResponse['headers'] {
  const merkle = object.merkle ?? object.record?.merkle;
  const record = object.large?.manifest.record ?? object.record;
  // The anonymous readers of an object must not learn the names of users.
  const writer = principal.identity === null ? undefined : record?.writer;
  return {
    ...(merkle !== undefined && { 'x-object-hash': merkle }),
    ...(record && { 'x-object-uuid': uuidOf(record.firstUpload ?? record.upload) }),
    ...(writer !== undefined && { 'x-object-modified-by': userOfWriter(writer) }),
  };
}

/** Returns a UUID of version 8 (RFC 9562) that is derived from an upload id. */
function uuidOf(upload: string): string {
  const hex = hash('sha256', upload);
  return `${hex.slice(0, 8)}-${hex.slice(8, 12)}-8${hex.slice(13, 16)}-8${hex.slice(17, 20)}-${hex.slice(20, 32)}`;
}
