/** Decides from the lifecycle rules of a versioned bucket whether a removal ever frees space. */
import type { LifecycleRule } from '@aws-sdk/client-s3';

/** Returns true if a rule deletes every noncurrent version below the prefix. */
export function expiresNoncurrentVersions(rules: readonly LifecycleRule[], prefix: string): boolean {
  return rules.some(({ Status, NoncurrentVersionExpiration: expiration, Filter, Prefix }) => {
    // A removed chunk has one noncurrent version, which a rule that keeps the newest ones never deletes.
    if (Status !== 'Enabled' || expiration?.NoncurrentDays === undefined || expiration.NewerNoncurrentVersions)
      return false;
    const filter = { Prefix, ...Filter, ...Filter?.And };
    const isSelective =
      filter.Tag?.Key || filter.Tags?.length || filter.ObjectSizeGreaterThan || filter.ObjectSizeLessThan;
    return !isSelective && prefix.startsWith(filter.Prefix ?? '');
  });
}
