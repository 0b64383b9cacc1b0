/** Deletes files and folders: at once if that can be undone, and otherwise after a confirmation. */
import { forEachBounded } from '../../../../base/portable.ts';
import { Container } from '../../../../object-client/container.ts';
import { listSharedPaths } from '../../../../object-client/exposure.ts';
import { Failures, ignoreCodes } from '../../../../object-client/failures.ts';
import { removeObjects } from '../../../../object-client/objects/change.ts';
import { Trash } from '../../../../object-client/objects/trash.ts';
import { confirmAction, describeError, toast } from '../../../web/ui.ts';
import { client, isAdmin } from '../api.ts';
import { ignoreRefusal } from '../errors.ts';
import { type Entry, locationOf, type Place } from '../places.ts';
import { describeItems, runTask } from './tasks.tsx';

const PARALLEL_REQUESTS = 6;

/** The entries must be in one account. */
export async function deleteEntries(entries: readonly Entry[]): Promise<void> {
  const buckets = new Map(entries.map(({ account, bucket }) => [bucket, { account, bucket, name: '' }]));
  const trashes = await Promise.all([...buckets.values()].map(hasTrash));
  const canUndo = trashes.every(Boolean);
  if (canUndo && !(await Promise.all([...buckets.values()].map((bucket) => hasLinks(bucket, entries)))).includes(true))
    return remove(entries, true);
  const isPermanent = trashes.includes(false);
  confirmAction({
    title: `Delete ${describeItems(entries)}${isPermanent ? ' permanently' : ''}?`,
    body: (
      <p>
        {entries.some(({ isFolder }) => isFolder) && 'A folder is deleted with everything in it. '}
        {isPermanent
          ? 'The bucket has no trash, so this cannot be undone.'
          : canUndo
            ? 'Public links to it stop working. You can restore the files, but not their links.'
            : 'You cannot undo this. The owner can restore files only if the bucket has a trash.'}
      </p>
    ),
    action: isPermanent ? 'Delete permanently' : 'Delete',
    danger: true,
    run: () => void remove(entries, canUndo),
  });
}

/** Returns null if the user may not see the setting. */
async function hasTrash(bucket: Place): Promise<boolean | null> {
  if (!isAdmin(bucket.account)) return null;
  const status = await new Trash(client(), locationOf(bucket)).status().catch(ignoreRefusal);
  return status && status.versioning === 'on';
}

async function hasLinks({ account, bucket }: Place, entries: readonly Entry[]): Promise<boolean> {
  const paths = (await listSharedPaths(new Container(client(), account, bucket), '')) ?? [];
  const covers = (entry: Entry, name: string) =>
    entry.isFolder ? `${name}/`.startsWith(entry.name) : name === entry.name;
  return paths.some(
    (path) => path.x_object_public && entries.some((entry) => entry.bucket === bucket && covers(entry, path.name)),
  );
}

async function remove(entries: readonly Entry[], canUndo: boolean): Promise<void> {
  const items = describeItems(entries);
  // Restoring the folder instead would also bring back what was deleted from it earlier.
  const files: Place[] = [];
  const undo = () => (canUndo && files.length > 0 ? { text: 'Undo', onClick: () => restore(items, files) } : undefined);
  try {
    await runTask(`Deleting ${items}`, async (session, onProgress) => {
      await forEachItem(entries, onProgress, async (entry) => {
        const { account, bucket, isFolder: isRecursive } = entry;
        const onSelect = (names: readonly string[]) => {
          for (const name of names) files.push({ account, bucket, name });
        };
        const options = { isRecursive, onSelect, ...(entries.length === 1 && { onProgress }) };
        await removeObjects(session, locationOf(entry), options).catch(ignoreCodes('not-found'));
      });
    });
    toast(`Deleted ${items}.`, 'good', undo());
  } catch (error) {
    toast(describeError(error), 'danger', undo());
  }
}

async function restore(items: string, files: readonly Place[]): Promise<void> {
  let restored = 0;
  await runTask(`Restoring ${items}`, (session, onProgress) =>
    forEachItem(files, onProgress, async (file) => {
      const result = await new Trash(session, locationOf({ ...file, isFolder: false })).restore();
      restored += result.restored;
    }),
  );
  if (restored === files.length) toast(`Restored ${items}.`);
  else toast(`Restored ${restored} of ${files.length}. The other names have a file already, which stays.`, 'warning');
}

/** Continues after a failure that concerns only one item. */
async function forEachItem<Item>(
  items: readonly Item[],
  onProgress: (done: number, total: number) => void,
  work: (item: Item) => Promise<void>,
) {
  const failures = new Failures();
  let done = 0;
  await forEachBounded(items, PARALLEL_REQUESTS, async (item) => {
    await work(item).catch((error) => failures.add(error));
    onProgress(++done, items.length);
  });
  failures.check();
}
