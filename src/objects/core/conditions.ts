/** Under which conditions a client wants something done (RFC 9110, section 13). */
import type { ObjectRecord } from './records.ts';

export interface Conditions {
  /** ETags of which it has one; `*` is any. */
  readonly match?: readonly string[];
  readonly noneMatch?: readonly string[];
  readonly modifiedSinceMs?: number;
  /** An HTTP date is a whole second, and includes all of that second. See also `exactTime`. */
  readonly unmodifiedSinceMs?: number;
  /** When it is to delete itself. */
  readonly deleteAt?: number;
}

/**
 * `unmet`: it is not what the client takes it for. `known`: the client has it already, and whoever wants to change it
 * is refused for that too.
 */
export function judge(
  { match, noneMatch, modifiedSinceMs, unmodifiedSinceMs, deleteAt }: Conditions,
  object: (Pick<ObjectRecord, 'etag' | 'modifiedAtMs'> & Partial<Pick<ObjectRecord, 'deleteAt'>>) | null,
): 'met' | 'unmet' | 'known' {
  const isNamed = (tags: readonly string[]) => object !== null && (tags.includes('*') || tags.includes(object.etag));
  // HTTP knows whole seconds.
  const modifiedAtMs = object === null ? null : Math.floor(object.modifiedAtMs / 1000) * 1000;
  if (match !== undefined && !isNamed(match)) return 'unmet';
  if (deleteAt !== undefined && object?.deleteAt !== deleteAt) return 'unmet';
  // Swift asks this beside `match`, where HTTP leaves it out.
  if (unmodifiedSinceMs !== undefined && object !== null && isModifiedAfter(object.modifiedAtMs, unmodifiedSinceMs))
    return 'unmet';
  if (noneMatch !== undefined) return isNamed(noneMatch) ? 'known' : 'met';
  return modifiedSinceMs !== undefined && modifiedAtMs !== null && modifiedAtMs <= modifiedSinceMs ? 'known' : 'met';
}

/** Encodes a time for `unmodifiedSinceMs` so that it is compared exactly: with a fraction, it is never an HTTP date. */
export const exactTime = (ms: number): number => ms + 0.5;

function isModifiedAfter(modifiedAtMs: number, sinceMs: number): boolean {
  return sinceMs % 1000 === 0 ? modifiedAtMs >= sinceMs + 1000 : modifiedAtMs > sinceMs;
}
