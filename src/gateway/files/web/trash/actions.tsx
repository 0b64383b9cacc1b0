/** Restores and permanent deletions, with their confirmations and results. */
import { signal } from '@preact/signals';
import type { Skipped } from '../../../../object-client/objects/trash.ts';
import { NO_USER, sharingHeader, updateShare } from '../../../../object-client/share-requests.ts';
import { formatBytes, formatCount, plural } from '../../../web/format.ts';
import {
  Button,
  Checkbox,
  type Column,
  closeDialog,
  Dialog,
  FormDialog,
  type FormValues,
  Name,
  StrongName,
  showDialog,
  Table,
  toast,
} from '../../../web/ui.ts';
import { client } from '../api.ts';
import { notifyChange } from '../resource.ts';
import { managesAccount } from '../rights.ts';
import { type DeletedItem, describeSkip, selectionsOf, trashOf } from './contents.ts';

/** Describes the restore or deletion in flight. */
export const progress = signal('');

async function withProgress<Result>(verb: string, work: (onProgress: (count: number) => void) => Promise<Result>) {
  progress.value = `${verb}…`;
  try {
    return await work((count) => {
      progress.value = `${verb}… ${formatCount(count)} so far`;
    });
  } finally {
    progress.value = '';
    notifyChange();
  }
}

export async function restore(bucket: string, items: readonly DeletedItem[], mayExpose = false): Promise<void> {
  const { restored, skipped } = await withProgress('Restoring', (onProgress) =>
    trashOf(client(), bucket).restoreSelected(selectionsOf(items), { mayExpose, onProgress }),
  );
  const summary = restored === 0 ? '' : `Restored ${plural(restored, 'item')}.`;
  if (skipped.size > 0)
    showDialog(
      <SkippedDialog
        bucket={bucket}
        title={`${plural(skipped.size, 'item')} not restored`}
        summary={summary}
        rows={[...skipped.values()]}
      />,
    );
  else if (restored > 0) toast(summary);
  else toast('Nothing was restored, because it is no longer in the trash.', 'warning');
}

/** `horizon` is that of the listing on the screen, so nothing goes that was deleted after it. */
export function confirmDeletion(bucket: string, items: readonly DeletedItem[], horizon: string): void {
  const first = items[0]!;
  const isAll = first.name === '';
  const run = async (values: FormValues) => {
    const { deleted, freedBytes, skipped } = await withProgress('Deleting', (onProgress) =>
      trashOf(client(), bucket).emptySelected(selectionsOf(items), horizon, values.versions === 'on', onProgress),
    );
    const summary =
      deleted === 0 ? 'Nothing was deleted.' : `Deleted forever. This has freed ${formatBytes(freedBytes)}.`;
    if (skipped.size === 0) return toast(summary);
    showDialog(
      <SkippedDialog
        bucket={bucket}
        title={`${plural(skipped.size, 'item')} not deleted`}
        summary={summary}
        rows={[...skipped.values()]}
      />,
    );
  };
  const subject = (
    <>
      {first.isFolder && 'the deleted files of '}
      <StrongName text={first.name || bucket} />
    </>
  );
  showDialog(
    <FormDialog danger title={isAll ? 'Empty the trash?' : 'Delete forever?'} action="Delete forever" onSubmit={run}>
      <p>
        This removes {items.length > 1 ? plural(items.length, 'item') : subject} from the trash, with all versions. You
        cannot undo it.
      </p>
      {isAll && (
        <Checkbox
          name="versions"
          label="Also delete the earlier versions of existing and moved files"
          hint="The current files stay."
        />
      )}
    </FormDialog>,
  );
}

const SKIPPED: Column<Skipped>[] = [
  { header: 'Name', kind: 'main', cell: ({ name }) => <Name wrap text={name} /> },
  { header: 'Reason', kind: 'text', cell: describeSkip },
];

function SkippedDialog({
  bucket,
  title,
  summary,
  rows,
}: {
  bucket: string;
  title: string;
  summary: string;
  rows: Skipped[];
}) {
  const hidden = rows.filter(({ reason }) => reason === 'would-expose').map(({ name }) => ({ name, isFolder: false }));
  const expose = () => {
    closeDialog();
    return restore(bucket, hidden, true);
  };
  const hide = async () => {
    closeDialog();
    const [session, headers] = [client(), sharingHeader([NO_USER], [])];
    for (const { name } of hidden)
      await updateShare(session, async () => ({
        path: { account: session.account, container: bucket, name },
        headers,
      }));
    await restore(bucket, hidden);
  };
  const actions = (
    <>
      <Button onClick={closeDialog}>Leave in the trash</Button>
      <Button kind="danger" onClick={expose}>
        Restore for more people
      </Button>
      {managesAccount() && (
        <Button kind="primary" onClick={hide}>
          Restore and keep hidden
        </Button>
      )}
    </>
  );
  return (
    <Dialog wide title={title} actions={hidden.length > 0 ? actions : undefined}>
      {summary && <p>{summary}</p>}
      <Table stacked label="Skipped items" columns={SKIPPED} rows={rows} rowKey={({ name }) => name} pageRows={50} />
    </Dialog>
  );
}
