import type { Committed, Refusal, Refused } from '../calls.ts';
import { versionFieldsOf } from '../object-codec.ts';

export function refusal(refused: Refusal): Refused {
  return { refused };
}

export function committed(record: Committed): Committed {
  return { etag: record.etag, modifiedAtMs: record.modifiedAtMs, ...versionFieldsOf(record) };
}
