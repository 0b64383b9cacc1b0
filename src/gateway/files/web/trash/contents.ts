/** Reads the trash of all buckets, or a part of it. It needs no browser. */
import { forEachBounded } from '../../../../base/portable.ts';
import {
  type Deletion,
  listDeletions,
  MAX_DELETIONS,
  newestFirst,
} from '../../../../object-client/objects/deletions.ts';
import { accountUsage, type Skipped, Trash } from '../../../../object-client/objects/trash.ts';
import type { Session } from '../../../../object-client/protocol.ts';
import { ignoreRefusal } from '../errors.ts';
import { displayName, type Place, parentOf } from '../places.ts';

const PARALLEL_BUCKETS = 4;

export interface TrashScope {
  /** Empty for all buckets. */
  readonly bucket: string;
  readonly folder: string;
  /** Lists each file of this deletion. */
  readonly deletionId: string | undefined;
}

/** What a restore or a purge needs of a deletion. */
export interface DeletedItem extends Pick<Deletion, 'id' | 'kind' | 'path'> {
  readonly bucket: string;
}

export interface TrashRow extends Deletion, DeletedItem {}

export const trashOf = (session: Session, bucket: string): Trash =>
  new Trash(session, { account: session.account, container: bucket, name: '', isFolder: true });

export async function listTrash(session: Session, { bucket, folder, deletionId }: TrashScope) {
  const usage = accountUsage(session, session.account);
  // A key that is confined to the bucket may not read the usage of the account.
  const buckets = (await (bucket ? usage.catch(ignoreRefusal) : usage))?.buckets ?? [];
  const names = bucket ? [bucket] : buckets.flatMap(({ name, trashVersions }) => (trashVersions > 0 ? name : []));
  const rows: TrashRow[] = [];
  /** For each listed bucket. A purge with it spares what is deleted after the listing. */
  const horizons = new Map<string, string>();
  const refused: string[] = [];
  let isComplete = true;
  await forEachBounded(names, PARALLEL_BUCKETS, async (name) => {
    const listing = listDeletions(trashOf(session, name), folder, deletionId);
    // The policy of one bucket must not hide the trash of the others.
    const found = await (bucket ? listing : listing.catch(ignoreRefusal));
    if (found === null) return void refused.push(name);
    horizons.set(name, found.horizon);
    for (const deletion of found.deletions) rows.push({ ...deletion, bucket: name });
    const dropped = rows.sort(newestFirst).splice(MAX_DELETIONS);
    isComplete &&= found.isComplete && dropped.length === 0;
  });
  return { rows, horizons, refused, isComplete, buckets };
}

const placeOf = ({ bucket, path }: DeletedItem): Place => ({ account: '', bucket, name: path });

export const nameOf = (item: DeletedItem): string =>
  item.kind === 'files' ? `Files of ${displayName(placeOf(item))}` : displayName(placeOf(item));

/** Returns the folder that the item was deleted from. */
export const originOf = (item: DeletedItem): Place => (item.kind === 'files' ? placeOf(item) : parentOf(placeOf(item)));

export const pathOf = ({ bucket, name }: Place): string => `${bucket}/${name}`.slice(0, -1);

const REASONS: Readonly<Record<string, string>> = {
  changed: 'It was changed or restored in the meantime.',
  taken: 'Another file or a folder has its name now.',
  locked: 'An object lock protects it.',
  forbidden: 'A bucket policy forbids it.',
  'manifest-reach': 'You may not read its segments.',
  'over-quota': 'It would exceed your quota.',
  'would-expose': 'More people could view it now than before.',
  'missing-segment': 'It consists of segments, which must be restored first.',
  'needed-segment': 'A deleted large file or an earlier version of one needs this segment.',
  'other-writer': 'Another user or key has uploaded it in segments.',
  'versioning-suspended': 'Versioning is suspended. Turn the trash on first.',
};

export const describeSkip = ({ reason }: Skipped): string =>
  REASONS[reason] ?? `The server has refused it (${reason}).`;
