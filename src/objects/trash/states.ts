/** Decides whether a restore would change an object. */
import { isDeepStrictEqual } from 'node:util';
import type { ObjectRecord } from '../core/records.ts';

export const hasSameState = (a: ObjectRecord, b: ObjectRecord): boolean => isDeepStrictEqual(stateOf(a), stateOf(b));

/** What a copy has in common with its source. Each copy of a snapshot has its own ETag. */
function stateOf({ snapshot, slo, etag, size, contentType, headers }: ObjectRecord) {
  return [slo ?? [size, snapshot === null ? etag : snapshot.root], contentType, { ...headers }];
}
