/** What the user can do with one row, and with a selection. */
import { formatCount } from '../../../web/format.ts';
import { Button, type MenuItem, showDialog } from '../../../web/ui.ts';
import { client } from '../api.ts';
import { downloadFile, downloadZip } from '../downloads.ts';
import { imageActions } from '../images/dialogs.tsx';
import { ancestorsOf, type Entry, keyOf, type Place, parentOf } from '../places.ts';
import { isReadOnly } from '../rights.ts';
import { canShare, showShareDialog } from '../sharing/dialog.tsx';
import type { Access } from '../sharing/place-access.ts';
import { canRestoreMoment, showMomentDialog } from '../trash/moment.tsx';
import { canListVersions, showVersionsDialog } from '../trash/versions.tsx';
import { uploadNewVersion } from '../uploads/controls.tsx';
import { refuseDuringUpload } from '../uploads/state.ts';
import { deleteEntries } from './delete.tsx';
import { RenameDialog, TransferDialog } from './transfer-dialogs.tsx';

function showTransfer(verb: 'Move' | 'Copy', entries: readonly Entry[], access: Access): void {
  if (verb === 'Move') refuseDuringUpload(entries);
  const parent = parentOf(entries[0]!);
  const start = access.canWrite(parent) ? parent : { account: client().account, bucket: '', name: '' };
  showDialog(<TransferDialog verb={verb} entries={entries} start={start} />);
}

function showRename(entry: Entry): void {
  refuseDuringUpload([entry]);
  showDialog(<RenameDialog entry={entry} />);
}

function remove(entries: readonly Entry[]): Promise<void> {
  refuseDuringUpload(entries);
  return deleteEntries(entries);
}

const download = (entry: Entry) => (entry.isFolder ? downloadZip(entry) : downloadFile(entry));

/** Search results from several buckets give one archive for each. */
async function downloadAll(folder: Place, entries: readonly Entry[]): Promise<void> {
  if (entries.length === 1) return download(entries[0]!);
  for (const [bucket, group] of Map.groupBy(entries, (entry) => entry.bucket))
    await downloadZip({ ...folder, bucket }, group);
}

export function actionsOf(entry: Entry, access: Access): (MenuItem | false)[] {
  const canWrite = access.canWrite(entry);
  return [
    { text: entry.isFolder ? 'Download as ZIP' : 'Download', onClick: () => download(entry) },
    canShare(entry) && { text: 'Share…', onClick: () => showShareDialog(entry) },
    canListVersions(entry) && { text: 'Versions…', onClick: () => showVersionsDialog(entry) },
    canWrite && !entry.isFolder && { text: 'Upload new version…', onClick: () => uploadNewVersion(entry) },
    entry.isFolder &&
      canRestoreMoment(entry) && { text: 'Return to an earlier time…', onClick: () => showMomentDialog(entry) },
    ...imageActions(entry),
    canWrite && access.canWrite(parentOf(entry)) && { text: 'Rename…', onClick: () => showRename(entry) },
    canWrite && { text: 'Move…', onClick: () => showTransfer('Move', [entry], access) },
    !isReadOnly() && { text: 'Copy…', onClick: () => showTransfer('Copy', [entry], access) },
    canWrite && { text: 'Delete', danger: true, onClick: () => remove([entry]) },
  ];
}

/** A search can list a folder together with its content. */
export function outermostOf(entries: readonly Entry[]): Entry[] {
  const folders = new Set(entries.filter(({ isFolder }) => isFolder).map(keyOf));
  return entries.filter((entry) => !ancestorsOf(entry).some((above) => folders.has(keyOf(above))));
}

export function SelectionActions(props: {
  folder: Place;
  selected: readonly Entry[];
  access: Access;
  onClear(): void;
}) {
  const { folder, selected, access, onClear } = props;
  const entries = outermostOf(selected);
  const canWrite = entries.every(access.canWrite);
  return (
    <section class="row selection" aria-label="Selection">
      <strong>{formatCount(selected.length)} selected</strong>
      <Button small icon="download" onClick={() => downloadAll(folder, entries)}>
        Download
      </Button>
      {canWrite && (
        <Button small icon="move" onClick={() => showTransfer('Move', entries, access)}>
          Move
        </Button>
      )}
      {!isReadOnly() && (
        <Button small icon="copy" onClick={() => showTransfer('Copy', entries, access)}>
          Copy
        </Button>
      )}
      {canWrite && (
        <Button small kind="danger" icon="remove" onClick={() => remove(entries)}>
          Delete
        </Button>
      )}
      <Button small kind="quiet" icon="close" label="Clear selection" onClick={onClear} />
    </section>
  );
}
