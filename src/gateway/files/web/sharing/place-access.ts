/** What the page offers in a folder. This only hides useless controls: the gateway decides about each request. */
import { forEachBounded, type OpenPath } from '../../../../base/portable.ts';
import { fetchOpenPathsBelow } from '../../../../object-client/reader-lists.ts';
import { client, isAdmin, isRestrictedKey } from '../api.ts';
import { ignoreRefusal } from '../errors.ts';
import { keyOf, type Place, SNAPSHOTS } from '../places.ts';
import { useResource } from '../resource.ts';
import { isReadOnly } from '../rights.ts';
import { readShares, type Shares, sharesAbove } from './audience.ts';

const PARALLEL_BUCKETS = 4;

/** By path. An admin sees what the account has given, and another user what it has received. */
interface BucketShares {
  readonly given: ReadonlyMap<string, OpenPath>;
  readonly received: Shares;
}

export interface Access {
  /** False while the shares are loading. */
  readonly isKnown: boolean;
  canWrite(place: Place): boolean;
  /** Returns the labels for the share and the link of exactly this place, or with `inherits` for all that reach it. */
  badgesOf(place: Place, inherits: boolean): string[];
}

/** `results` are those of a search in all buckets. */
export function useAccess(folder: Place, results: readonly Place[] = []): Access {
  const buckets = folder.bucket === '' ? [...new Set(results.map(({ bucket }) => bucket))] : [folder.bucket];
  const load = async (signal: AbortSignal) => {
    const found = new Map<string, BucketShares | null>();
    await forEachBounded(buckets, PARALLEL_BUCKETS, async (bucket) => {
      found.set(bucket, await readVisibleShares({ ...folder, bucket }, signal).catch(ignoreRefusal));
    });
    return found;
  };
  const { data, error } = useResource(load, [keyOf(folder), buckets.join('/')]);
  return {
    isKnown: data !== undefined,
    canWrite({ account, bucket, name }) {
      if (isReadOnly() || bucket === SNAPSHOTS) return false;
      const shares = data?.get(bucket);
      if (isAdmin(account) || shares === null || error !== null) return true;
      const rows = shares === undefined ? [] : sharesAbove(shares.received, name);
      return rows.find((row) => row.x_object_allowed_to !== undefined)?.x_object_allowed_to === 'write';
    },
    badgesOf({ bucket, name }, inherits) {
      const paths = sharesAbove(data?.get(bucket)?.given ?? new Map<string, OpenPath>(), name);
      // A share hides its path from those above it, but not from the other spelling of its folder.
      const limit = (inherits ? (paths.find(({ hasShare }) => hasShare)?.name ?? '') : name).replace(/\/$/, '');
      const reaching = paths.filter((path) => path.name.length >= limit.length);
      const share = reaching.find(({ hasShare }) => hasShare);
      const has = (cause: string, each: readonly OpenPath[]) =>
        each.some(({ readers }) => readers.some((reader) => reader.cause === cause));
      return [
        ...(share ? [has('share', [share]) ? 'Shared' : 'Hidden'] : []),
        ...(has('link', reaching) ? ['Link'] : []),
      ];
    },
  };
}

/** Returns null if the shares are unknown. */
async function readVisibleShares(folder: Place, signal: AbortSignal): Promise<BucketShares | null> {
  const { account, bucket, name } = folder;
  if (bucket === SNAPSHOTS || (isAdmin(account) && isRestrictedKey())) return null;
  const prefix = name.split('/')[0]!;
  if (isAdmin(account)) {
    const open = await fetchOpenPathsBelow(client(signal), { account, container: bucket, name: prefix });
    return open && { given: new Map(open.paths.map((path) => [path.name, path])), received: new Map() };
  }
  const { headers } = await client(signal).send({ method: 'HEAD', resource: [account, bucket] });
  // An ACL or a policy applies, and its user cannot see what it allows.
  if (headers['x-listing-filtered'] !== 'true') return null;
  return { given: new Map(), received: await readShares(client(signal), folder, prefix) };
}
