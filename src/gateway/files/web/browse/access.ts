/** What the page offers in a folder. This only hides useless controls: the gateway decides about each request. */
import { listPages } from '../../../../object-client/protocol.ts';
import { client, isAdmin, isRestrictedKey } from '../api.ts';
import { ignoreRefusal } from '../errors.ts';
import { keyOf, type Place, SNAPSHOTS } from '../places.ts';
import { useResource } from '../resource.ts';
import { isReadOnly } from '../rights.ts';

interface ShareRow {
  readonly name: string;
  readonly x_object_sharing?: string;
  readonly x_object_public?: string;
  readonly x_object_allowed_to?: string;
}

export interface Access {
  /** False while the shares are loading. */
  readonly isKnown: boolean;
  canWrite(place: Place): boolean;
  /** Returns the labels for the share and the link of exactly this place. */
  badgesOf(place: Place): string[];
}

export function useAccess(folder: Place): Access {
  const { data: shares, error } = useResource(
    (signal) => readShares(folder, signal).catch(ignoreRefusal),
    [keyOf(folder)],
  );
  return {
    isKnown: shares !== undefined,
    canWrite({ account, bucket, name }) {
      if (isReadOnly() || bucket === SNAPSHOTS) return false;
      if (isAdmin(account) || shares === null || error !== null) return true;
      for (let path = name; path !== ''; path = path.replace(/(\/|[^/]+)$/, '')) {
        const right = shares?.get(path)?.x_object_allowed_to;
        if (right !== undefined) return right === 'write';
      }
      return false;
    },
    badgesOf({ name }) {
      const rows = [name, name.replace(/\/$/, '')].flatMap((path) => shares?.get(path) ?? []);
      const sharing = rows.find((row) => row.x_object_sharing)?.x_object_sharing;
      return [
        ...(sharing ? [sharing === 'read=.none' ? 'Private' : 'Shared'] : []),
        ...(rows.some((row) => row.x_object_public) ? ['Link'] : []),
      ];
    },
  };
}

/** An admin needs the shares in the folder, and a recipient also those above it. Returns null if they are unknown. */
async function readShares({ account, bucket, name }: Place, signal: AbortSignal) {
  if (bucket === '' || bucket === SNAPSHOTS || (isAdmin(account) && isRestrictedKey())) return null;
  if (!isAdmin(account)) {
    const { headers } = await client(signal).send({ method: 'HEAD', resource: [account, bucket] });
    // An ACL or a policy applies, and its user cannot see what it allows.
    if (headers['x-listing-filtered'] !== 'true') return null;
  }
  const shares = new Map<string, ShareRow>();
  const query = { shared: '', prefix: isAdmin(account) ? name : '' };
  for await (const { rows } of listPages<ShareRow>(client(signal), bucket, [account, bucket], query))
    for (const row of rows) shares.set(row.name, row);
  return shares;
}
