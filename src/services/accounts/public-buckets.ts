/** Marks the public buckets of a list. */
import { type Clock, forEachBounded, withTimeout } from '../../base/index.ts';
import { type IndexCaller, lookUpPublicAccess, objectCalls } from '../../objects/index.ts';

const PARALLEL_LOOKUPS = 8;

/** Returns a flag for each bucket. It is null if the lookup has failed or taken too long. */
export type PublicFlags = (buckets: readonly { account: string; name: string }[]) => Promise<(boolean | null)[]>;

export function publicFlags(files: IndexCaller, clock: Clock, timeoutMs: number): PublicFlags {
  const index = objectCalls(files);
  return async (buckets) => {
    const flags: (boolean | null)[] = buckets.map(() => null);
    let isOver = false;
    const lookups = forEachBounded(buckets.entries(), PARALLEL_LOOKUPS, async ([place, { account, name }]) => {
      // One damaged policy must not hide the other buckets.
      if (!isOver) flags[place] = await lookUpPublicAccess(index, account, name).catch(() => null);
    });
    await withTimeout(lookups, timeoutMs, clock).catch(() => {
      isOver = true;
    });
    return [...flags];
  };
}
