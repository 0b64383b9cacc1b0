/** The question before an upload replaces a file. */
import { useSignal } from '@preact/signals';
import { Container, type RemoteObject } from '../../../../object-client/container.ts';
import { formatBytes, plural } from '../../../web/format.ts';
import { Button, type Column, closeDialog, Dialog, Name, Notice, showDialog, Table, Time } from '../../../web/ui.ts';
import { client } from '../api.ts';
import { parentOf } from '../places.ts';
import { useResource } from '../resource.ts';
import { useAccess } from '../sharing/place-access.ts';
import type { Decision, Upload, UploadQueue } from './queue.ts';

/** The list has no pages, on which files could be selected out of sight. Further conflicts wait in the panel. */
const MAX_ROWS = 1000;

interface Conflict {
  readonly upload: Upload;
  readonly seen: RemoteObject | null;
}

/** The dialog keeps its list, so that a decision never covers a conflict that has appeared since. */
export function showConflicts(queue: UploadQueue): void {
  const uploads = [...queue.byState.conflict]
    .sort((a, b) => (a.target.name < b.target.name ? -1 : 1))
    .slice(0, MAX_ROWS);
  if (uploads.length === 0) closeDialog();
  else
    showDialog(
      <ConflictDialog queue={queue} conflicts={uploads.map((upload) => ({ upload, seen: upload.existing }))} />,
    );
}

const keyOf = ({ upload }: Conflict) => String(upload.id);
const pathOf = ({ upload: { target } }: Conflict) => `${target.bucket}/${target.name}`;

const COLUMNS: readonly Column<Conflict>[] = [
  {
    header: 'File',
    kind: 'text',
    cell: (conflict) => (
      <>
        <Name wrap text={pathOf(conflict)} />
        <p class="muted small">Existing: {describeVersion(conflict.seen)}</p>
        <p class="muted small">Yours: {formatBytes(conflict.upload.source.bytes)}</p>
      </>
    ),
  },
];

function describeVersion(object: RemoteObject | null) {
  if (object === null) return 'you may not read it, so this page cannot replace it';
  const { 'last-modified': modifiedAt, 'x-object-modified-by': writer } = object.headers!;
  return (
    <>
      {formatBytes(object.bytes)}, changed <Time value={new Date(String(modifiedAt)).toISOString()} />
      {writer && ` by ${writer}`}
    </>
  );
}

/** Returns true only if all buckets are known to keep replaced versions. */
async function keepsVersions(conflicts: readonly Conflict[], signal: AbortSignal): Promise<boolean> {
  const buckets = new Map(conflicts.map(({ upload: { target } }) => [`${target.account}/${target.bucket}`, target]));
  for (const { account, bucket } of buckets.values())
    if ((await new Container(client(signal), account, bucket).getVersioning()) !== 'on') return false;
  return true;
}

function ConflictDialog({ queue, conflicts }: { queue: UploadQueue; conflicts: readonly Conflict[] }) {
  const selection = useSignal<ReadonlySet<string>>(new Set(conflicts.map(keyOf)));
  const isReversible = useResource((signal) => keepsVersions(conflicts, signal), []).data;
  const folder = parentOf(conflicts[0]!.upload.target);
  const access = useAccess(folder);
  // The editor of one file cannot create another name beside it.
  const mayKeepBoth = conflicts.length > 1 || access.canWrite(folder);
  const selected = conflicts.filter((conflict) => selection.value.has(keyOf(conflict)));
  const button = (text: string, decision: Decision) => {
    const affected = selected.filter(({ seen }) => seen !== null || decision !== 'replace');
    const decide = () => {
      for (const { upload, seen } of affected) queue.decide(upload, decision, seen);
      closeDialog();
    };
    return (
      <Button kind={decision === 'replace' ? 'primary' : undefined} disabled={affected.length === 0} onClick={decide}>
        {text}
      </Button>
    );
  };
  return (
    <Dialog
      title={`Replace ${plural(conflicts.length, 'existing file')}?`}
      actions={[button('Skip', 'skip'), mayKeepBoth && button('Keep both', 'keep-both'), button('Replace', 'replace')]}
    >
      {conflicts.some(({ upload }) => upload.approved !== null) && (
        <Notice tone="warning">A file has changed since you agreed to replace it. That change is still there.</Notice>
      )}
      <div class="conflicts">
        <Table
          label="Existing files"
          columns={COLUMNS}
          rows={conflicts}
          rowKey={keyOf}
          rowName={pathOf}
          selection={conflicts.length > 1 ? selection : undefined}
        />
      </div>
      <p class="muted">
        {isReversible ? 'A replaced file stays as an old version.' : 'A replaced file may be lost for good.'}
        {mayKeepBoth && ' “Keep both” adds a number to the name of yours.'}
      </p>
    </Dialog>
  );
}
