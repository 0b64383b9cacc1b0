/** Deletes files and folders: at once if that can be undone, and otherwise after a confirmation. */
import { forEachBounded } from '../../../../base/portable.ts';
import { Failures } from '../../../../object-client/failures.ts';
import { newDeletionId } from '../../../../object-client/objects/deletions.ts';
import { Trash } from '../../../../object-client/objects/trash.ts';
import { listsReaders } from '../../../../object-client/readers.ts';
import { plainText } from '../../../web/format.ts';
import { confirmAction, describeError, toast } from '../../../web/ui.ts';
import { client, isAdmin, isRestrictedKey } from '../api.ts';
import { deleteItem, keepParents } from '../changes.ts';
import { ignoreRefusal } from '../errors.ts';
import { type Entry, locationOf, type Place } from '../places.ts';
import { readShares, sharesAbove } from '../sharing/audience.ts';
import { reportEndedLinks } from '../sharing/folder-links.ts';
import { labelText } from '../sharing/labels.ts';
import { describeItems, runTask } from '../tasks.tsx';
import { undoDeletions } from '../trash/actions.tsx';
import type { DeletedItem } from '../trash/contents.ts';

const PARALLEL_REQUESTS = 6;

interface Deletion {
  readonly entries: readonly Entry[];
  readonly canUndo: boolean;
  /** An item has a share or a link of its own, or contains one. */
  readonly isShared: boolean;
}

/** The entries must be in one account. */
export async function deleteEntries(entries: readonly Entry[]): Promise<void> {
  const { account } = entries[0]!;
  const buckets = [...Map.groupBy(entries, ({ bucket }) => bucket).values()];
  const [trashes, accesses] = await Promise.all([
    Promise.all(buckets.map(([first]) => hasTrash({ ...first!, name: '' }))),
    Promise.all(buckets.map(readAccess)),
  ]);
  const canUndo = trashes.every(Boolean);
  const managesShares = !accesses.includes(null);
  const deletion = { entries, canUndo, isShared: accesses.some((access) => access?.isShared) };
  // Only the restore of a user who manages the shares returns them.
  if (canUndo && managesShares) return remove(deletion);
  const isPermanent = trashes.includes(false);
  const isReceived = !isAdmin(account);
  const owner = labelText(account);
  const consequences = [
    entries.some(({ isFolder }) => isFolder) && 'A folder is deleted with everything in it.',
    isReceived && `This deletes the files of ${owner}, and not only your access to them.`,
    isPermanent && 'The bucket has no trash, so this cannot be undone.',
    !isPermanent && !canUndo && 'You cannot undo this. The owner can restore files only if the bucket has a trash.',
    deletion.isShared && 'The shares and links end too.',
    accesses.some((access) => access?.isLinked) && 'The link of a folder ends with its last file.',
    !managesShares && !isReceived && 'Any shares and links end too, and Undo does not return them.',
  ];
  confirmAction({
    title: `Delete ${describeItems(entries)}${isPermanent ? ' permanently' : isReceived ? ' for everyone' : ''}?`,
    body: <p>{plainText(consequences.filter(Boolean).join(' '))}</p>,
    action: isPermanent ? 'Delete permanently' : 'Delete',
    danger: true,
    run: () => void remove(deletion),
  });
}

/** Returns null if the user may not see the setting. */
async function hasTrash(bucket: Place): Promise<boolean | null> {
  if (!isAdmin(bucket.account)) return null;
  const status = await new Trash(client(), locationOf({ ...bucket, isFolder: true })).status().catch(ignoreRefusal);
  return status && status.versioning === 'on';
}

/** The entries are in one bucket. Returns null if the user manages no shares there. */
async function readAccess(entries: readonly Entry[]) {
  const first = entries[0]!;
  if (!isAdmin(first.account) || isRestrictedKey()) return null;
  const shares = await readShares(client(), first, '').catch(ignoreRefusal);
  if (shares === null) return null;
  const covers = (entry: Entry, name: string) =>
    entry.isFolder ? `${name}/`.startsWith(entry.name) : name === entry.name;
  const open = [...shares.values()].filter(listsReaders);
  return {
    isShared: open.some(({ name }) => entries.some((entry) => covers(entry, name))),
    // The link of a folder above ends with its last file.
    isLinked: entries.some(({ name }) =>
      sharesAbove(shares, name).some((row) => row.x_object_public_kind === 'folder'),
    ),
  };
}

async function remove({ entries, canUndo, isShared }: Deletion): Promise<void> {
  const deleted: DeletedItem[] = [];
  const missing = new Set<Entry>();
  const undo = () =>
    canUndo && deleted.length > 0 ? { text: 'Undo', onClick: () => undoDeletions(deleted, isShared) } : undefined;
  try {
    const endedLinks = await reportEndedLinks(client(), entries, () =>
      runTask(`Deleting ${describeItems(entries)}`, async (session, onProgress) => {
        const failures = new Failures();
        let done = 0;
        await keepParents(session, entries);
        await forEachBounded(entries, PARALLEL_REQUESTS, async (entry) => {
          const deletionId = newDeletionId();
          const { bucket, name, isFolder } = entry;
          const onSelect = () =>
            deleted.push({ bucket, id: deletionId, kind: isFolder ? 'folder' : 'file', path: name });
          const options = { deletionId, onSelect, ...(entries.length === 1 && { onProgress }) };
          if ((await deleteItem(session, entry, options).catch((error) => failures.add(error))) === false)
            missing.add(entry);
          onProgress(++done, entries.length);
        });
        failures.check();
      }),
    );
    const removed = entries.filter((entry) => !missing.has(entry));
    const ended = isShared ? ` ${removed.length === 1 ? 'Its' : 'Their'} shares and links have ended.` : '';
    const sentences = [
      removed.length > 0 && `Deleted ${describeItems(removed)}.${ended}${endedLinks}`,
      missing.size > 0 && `No longer there: ${describeItems([...missing])}, after a move or a deletion elsewhere.`,
    ];
    toast(sentences.filter(Boolean).join(' '), missing.size > 0 ? 'warning' : 'good', undo());
  } catch (error) {
    toast(describeError(error), 'danger', undo());
  }
}
