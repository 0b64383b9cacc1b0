/** What an account has opened to others, and what others have shared with the user. */
import { ArchipelagoError, type ListedReader, type OpenPath } from '../base/portable.ts';
import { type Group, listGroups } from './groups.ts';
import { formatLocation } from './location.ts';
import type { Session } from './protocol.ts';
import { fetchOpenPaths } from './reader-lists.ts';
import { gatewayCodeOf } from './responses.ts';
import { ignoreUnshared, listShareRows, listSharers, NO_USER, type Share, shareOf } from './share-requests.ts';

const OLD_NODE = 'ACLs, policies and temporary URL keys, which a node of version 0.7.0 cannot list';
const RESTRICTED = 'the access to your own account, which a restricted key cannot list';

export interface ShareListing {
  readonly shared: readonly Share[];
  readonly sharedWithMe: readonly { readonly path: string; readonly access: 'read' | 'write' }[];
  readonly groups: readonly Group[];
  /** Every place of the account that has readers, for any cause. Null if the gateway has not listed them. */
  readonly access: readonly (Omit<OpenPath, 'bucket' | 'name'> & { readonly path: string })[] | null;
  /** What the listing lacks. */
  readonly unlisted: readonly string[];
}

export async function listShares(session: Session): Promise<ShareListing> {
  const { account } = session;
  const rows = await listShareRows(session, new Set([account, ...(await listSharers(session))]));
  const sharedWithMe = rows.flatMap(({ path, row: { x_object_allowed_to: access } }) =>
    access === 'read' || access === 'write' ? { path: formatLocation(path), access: access as 'read' | 'write' } : [],
  );
  const own = rows.filter(({ path, row }) => path.account === account && row.x_object_allowed_to === undefined);
  const gaps: string[] = [];
  const open = await fetchOpenPaths(session, 'all').then(
    (listed) => {
      if (listed === null) gaps.push(OLD_NODE);
      return listed;
    },
    (error: unknown) => {
      if (!(error instanceof ArchipelagoError && error.code === 'forbidden')) throw error;
      // Otherwise the user is a member, and has nothing to share.
      if (gatewayCodeOf(error) === 'restricted-key') gaps.push(RESTRICTED);
      return null;
    },
  );
  if (open === null) {
    const groups = await listGroups(session).catch(ignoreUnshared);
    const shared = own.map(({ path, row }) => shareOf(path, row));
    return { shared, sharedWithMe, groups, access: null, unlisted: gaps };
  }
  const readersAt = indexReaders(open.paths);
  return {
    shared: own.map(({ path, row }) => withoutRemoved(shareOf(path, row), readersAt(path.container, path.name))),
    sharedWithMe,
    groups: open.groups,
    access: open.paths.map(({ bucket: container, name, ...rest }) => ({
      path: container === '' ? `object:/${account}` : formatLocation({ account, container, name }),
      ...rest,
    })),
    unlisted: open.unlisted,
  };
}

/** Returns a lookup of the readers that a path's own share names. It gives null for a share that is not listed. */
export function indexReaders(paths: readonly OpenPath[]) {
  const shares = paths.filter(({ hasShare }) => hasShare);
  const byPath = new Map(shares.map((each) => [`${each.bucket}/${each.name}`, [...each.readers, ...each.denied]]));
  return (bucket: string, name: string) => byPath.get(`${bucket}/${name}`) ?? null;
}

/** Drops the entries that name no reader. If none is left, the share only hides its path. */
export function withoutRemoved<Each extends Share>(share: Each, readers: readonly ListedReader[] | null): Each {
  if (readers === null) return share;
  const present = new Set([NO_USER, ...readers.map(({ cause, entry }) => cause === 'share' && entry)]);
  const [read = [], write = []] = [share.read, share.write].map((list) => list.filter((entry) => present.has(entry)));
  const isEmptied = read.length + write.length === 0 && share.read.length + share.write.length > 0;
  return { ...share, read: isEmptied ? [NO_USER] : read, write };
}
