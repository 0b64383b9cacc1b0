/** The preconditions of a request (RFC 9110, section 13). */
import type { ObjectRecord } from './records.ts';

export interface Conditions {
  /** ETags or Merkle hashes, of which the object must have one; `*` matches any. */
  readonly match?: readonly string[];
  readonly noneMatch?: readonly string[];
  readonly modifiedSinceMs?: number;
  /** An HTTP date is a whole second, and includes all of that second. See also `exactTime`. */
  readonly unmodifiedSinceMs?: number;
  /** The expiry time that the object must have. */
  readonly deleteAt?: number;
}

/** An object's record, or an opened object that has one. */
interface Validators
  extends Pick<ObjectRecord, 'etag' | 'modifiedAtMs'>,
    Partial<Pick<ObjectRecord, 'deleteAt' | 'slo' | 'merkle'>> {
  readonly record?: Pick<ObjectRecord, 'merkle'>;
}

/**
 * Returns `unmet` if a precondition fails, and `known` if the client already has this version. A write is refused in
 * both cases.
 */
export function evaluateConditions(
  { match, noneMatch, modifiedSinceMs, unmodifiedSinceMs, deleteAt }: Conditions,
  object: Validators | null,
): 'met' | 'unmet' | 'known' {
  // Pithos clients name a version by its `X-Object-Hash`.
  const merkle = object?.merkle ?? object?.record?.merkle;
  const isNamed = (tags: readonly string[]) =>
    object !== null &&
    tags.some((tag) => tag === '*' || tag === object.etag || tag === object.slo?.etag || tag === merkle);
  // HTTP dates have a resolution of one second.
  const modifiedAtMs = object === null ? null : Math.floor(object.modifiedAtMs / 1000) * 1000;
  if (match !== undefined && !isNamed(match)) return 'unmet';
  if (deleteAt !== undefined && object?.deleteAt !== deleteAt) return 'unmet';
  // Swift evaluates this together with `match`, where HTTP would ignore it.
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
