/** The dialogs that change or examine one volume and lose no data, except for a shrink. */
import { signal } from '@preact/signals';
import type { Output, VolumeView } from '../../../../../api/admin.ts';
import { parseNewSize, parseVolumeSize } from '../../../../../api/text/quantities.ts';
import { DOUBT_LABEL, labelPolicy } from '../../../../../base/labels.ts';
import { quotePadded } from '../../../../../base/portable.ts';
import { exactSize, formatBytes, formatLatency, plainText, plural } from '../../../../web/format.ts';
import { labelChanges, labelLines } from '../../../../web/texts.ts';
import { api } from '../../api.ts';
import { can } from '../../session.ts';
import {
  confirmAction,
  Dialog,
  Field,
  FormDialog,
  type FormValues,
  Notice,
  StrongName,
  showDialog,
  toast,
  toastResult,
  toastWarnings,
} from '../../ui.ts';
import { clientsText, uncountedWarning } from './client-counts.tsx';
import { NodeField } from './fields.tsx';
import { discardTerms } from './protecting.tsx';
import { addressOf, fetchInfo, type Target } from './target.ts';

/** The destinations of the migrations that this tab has requested and that have not ended, by volume id. */
export const migrations = signal<ReadonlyMap<string, string>>(new Map());

export function resizeVolume(volume: Target & Pick<VolumeView, 'size'>): void {
  const resize = async (size: number, ifSize: number, shrink: boolean, force: boolean, promise = {}) => {
    const { name, clients, unresponsiveNodes, formerState } = await api('resizeVolume', {
      name: await addressOf(volume),
      body: { size, ifSize, shrink, force, ...promise },
    });
    const mayHaveClients = clients > 0 || unresponsiveNodes !== undefined;
    const seen = mayHaveClients ? ' Clients see that when they reconnect.' : '';
    toast(`Resized ${name} to ${formatBytes(size)}.${seen}${formerState ? ' Its former state is in the trash.' : ''}`);
  };
  const submit = async (values: FormValues) => {
    const current = await fetchInfo(volume.id);
    const text = values['size']?.trim() ?? '';
    // The growth refers to the size in the dialog, so that a retry after a lost response cannot add it twice.
    if (text.startsWith('+')) return resize(volume.size + parseVolumeSize(text.slice(1)), volume.size, false, false);
    const size = parseNewSize(text, current.size);
    if (size >= current.size) return resize(size, current.size, false, false);
    const lost = formatBytes(current.size - size);
    const isAttached = current.clients > 0;
    const terms = await discardTerms(current);
    confirmAction({
      title: 'Shrink the volume?',
      body: (
        <>
          <p>
            This {terms.verb} the last {lost} of <StrongName text={current.name} />, and leaves {formatBytes(size)}.
            Shrink its file system first.
          </p>
          <p>{terms.undo}</p>
          {isAttached && <p>It has {clientsText(current)}, whose I/O past the end will fail.</p>}
          {uncountedWarning(current)}
        </>
      ),
      action: 'Shrink',
      danger: true,
      typed: isAttached ? current.name : undefined,
      run: () => resize(size, current.size, true, isAttached, terms.body),
    });
  };
  showDialog(
    <FormDialog title="Resize the volume" action="Resize" onSubmit={submit}>
      <p>
        <StrongName text={volume.name} /> has {formatBytes(volume.size)}.
      </p>
      <Field
        name="size"
        label="Size"
        initial={exactSize(volume.size)}
        required
        hint="Such as 10G or 1.5 TiB, or +1G to grow by that much. Units are powers of 1024."
      />
    </FormDialog>,
  );
}

export function renameVolume(volume: Target): void {
  const submit = async ({ name = '' }: FormValues) => {
    const { warnings } = await api('renameVolume', { name: await addressOf(volume), body: { name } });
    toast(`Renamed ${quotePadded(volume.name)} to ${name}.`);
    toastWarnings(warnings);
  };
  showDialog(
    <FormDialog title={`Rename the ${volume.kind}`} action="Rename" onSubmit={submit}>
      <Field
        name="name"
        label="New name"
        initial={volume.name}
        required
        hint="Update the clients that are configured with the old name before their next start."
      />
    </FormDialog>,
  );
}

export function editLabels(volume: Target & Pick<VolumeView, 'labels'>): void {
  const isEditable = (key: string) => key !== DOUBT_LABEL && (labelPolicy(key).role !== 'admin' || can('addUser'));
  const before = Object.fromEntries(Object.entries(volume.labels).filter(([key]) => isEditable(key)));
  const submit = async ({ labels = '' }: FormValues) => {
    const body = labelChanges(before, labels);
    if (Object.keys(body).length === 0) return;
    const { name, warnings } = await api('labelVolume', { name: await addressOf(volume), body });
    toastResult(`Saved the labels of ${name}.`, warnings);
  };
  showDialog(
    <FormDialog title="Edit labels" action="Save" onSubmit={submit}>
      <p>
        The labels of <StrongName text={volume.name} />.
      </p>
      <Field
        name="labels"
        label="Labels"
        rows={6}
        initial={labelLines(before).join('\n')}
        hint="One KEY=VALUE on each line. Delete a line to remove its label."
      />
    </FormDialog>,
  );
}

/** Migrates a volume, and returns a description of the result. */
export async function migrate(volume: Target, to: string): Promise<string> {
  migrations.value = new Map(migrations.value).set(volume.id, to);
  try {
    const { from, pauseMs } = await api('migrateVolume', { name: await addressOf(volume), body: { to } });
    return from === to ? `${to} is the owner` : `moved from ${from} to ${to}; I/O paused for ${formatLatency(pauseMs)}`;
  } finally {
    migrations.value = new Map([...migrations.value].filter(([id]) => id !== volume.id));
  }
}

export function migrateVolume(volume: Target & Pick<VolumeView, 'owner'>): void {
  const submit = async ({ node = '' }: FormValues) => toast(`${volume.name}: ${await migrate(volume, node)}.`);
  const owner = volume.owner?.node;
  showDialog(
    <FormDialog title="Migrate the volume" action="Migrate" onSubmit={submit}>
      <p>
        <StrongName text={volume.name} /> {owner ? `is owned by ${owner}` : 'has no owner'}. No data is copied, and I/O
        continues.
      </p>
      <NodeField except={owner} />
    </FormDialog>,
  );
}

export function checkVolume(volume: Target): void {
  const submit = async () => {
    const dialog = document.querySelector('dialog');
    const report = await api('checkVolume', { name: await addressOf(volume) });
    // A dialog must not replace one that the user has opened since.
    if (dialog?.isConnected) showDialog(<CheckReport {...report} />);
    else toast(`${report.name} ${report.ok ? 'passed the check' : 'is damaged'}.`, report.ok ? 'good' : 'danger');
  };
  showDialog(
    <FormDialog title={`Check the ${volume.kind}`} action="Check" onSubmit={submit}>
      <p>
        This verifies the block map of <StrongName text={volume.name} />, and that all its blocks exist. It changes
        nothing, and continues as a job if you close this dialog.
      </p>
    </FormDialog>,
  );
}

function CheckReport({ name, ok, blocks, pages, problems }: Output<'checkVolume'>) {
  const read = `${plural(blocks, 'block')} and ${plural(pages, 'map page')}`;
  if (ok)
    return (
      <Dialog title="The check has passed">
        <Notice tone="good">
          <StrongName text={name} /> is intact: {read} verified.
        </Notice>
      </Dialog>
    );
  return (
    <Dialog title="The check has found damage" wide>
      <Notice tone="danger">
        <StrongName text={name} /> has {plural(problems.length, 'problem')} in {read}. Restore the missing objects in
        the store, or revert the volume to an intact snapshot.
      </Notice>
      <ul class="problems" tabindex={0} aria-label="Problems">
        {problems.map((problem) => (
          <li>{plainText(problem)}</li>
        ))}
      </ul>
    </Dialog>
  );
}
