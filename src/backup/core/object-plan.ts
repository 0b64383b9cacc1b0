/** Decides which restored objects a restore or a clean-up deletes. Objects have no trash. */
import { type ComparedVersion, plural } from '../../base/index.ts';
import { judge, lastCopy, type Verdict } from './last-copy.ts';

const LAST_COPY = 'no intact backup of it was found in the target';
export const USED_BUCKET = 'the bucket itself was changed here, and stays';
export const UNKNOWN_BUCKET =
  'no backup with its configuration and its shares was found in the target, so it was changed here or is the last copy';

/** What a clean-up has counted in a restored bucket. */
export interface BucketCensus {
  isUsed: boolean;
  isBackedUp: boolean;
  /** The unchanged objects that a backup has. */
  copies: number;
  written: number;
  lastCopies: number;
}

/** Returns the fingerprints of the versions whose data a restore of `backedUp` would delete from an older copy. */
export function findDoomedVersions(
  present: readonly (ComparedVersion & { readonly isMarker: boolean })[],
  backedUp: readonly ComparedVersion[],
): string[] {
  // After a change of its tags or its lock, a version has another fingerprint, but the same data.
  const isKept = ({ number, etag }: ComparedVersion) =>
    backedUp.some((each) => each.number === number && each.etag === etag);
  return present.filter((each) => !each.isMarker && !isKept(each)).map(({ fingerprint }) => fingerprint);
}

/** `isBackedUp` is true if the target has each version that would be deleted. */
export const judgeObject = (isBackedUp: boolean, acceptsLoss: boolean): Verdict =>
  judge(isBackedUp ? { kind: 'source' } : lastCopy(LAST_COPY), acceptsLoss);

/** `needsSegments` is true if a large object of its account stays. `stays` also applies if only some objects go. */
export function planBucket(census: BucketCensus, needsSegments: boolean) {
  const segments = needsSegments ? 'a large object that stays may have its segments in it' : null;
  const obstacle = census.isBackedUp ? segments : UNKNOWN_BUCKET;
  const rest = describeRest(census) ?? (census.isUsed ? USED_BUCKET : null);
  if (obstacle !== null || (census.copies === 0 && rest !== null))
    return { state: 'spared', reason: obstacle ?? rest, stays: true } as const;
  return { state: 'planned', reason: rest, stays: rest !== null } as const;
}

export function describeRest({ written, lastCopies }: Pick<BucketCensus, 'written' | 'lastCopies'>): string | null {
  const kept = [
    written > 0 && `${plural(written, 'object')} that may have been written or locked here`,
    lastCopies > 0 && `${plural(lastCopies, 'object')} of which no intact backup was found in the target`,
  ].filter(Boolean);
  return kept.length === 0 ? null : `it keeps ${kept.join(', and ')}`;
}
