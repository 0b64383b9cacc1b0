/** The trash: restoring and purging removed volumes and snapshots, and the retention. */
import { useSignal } from '@preact/signals';
import type { TrashEntryView, TrashView } from '../../../../api/admin.ts';
import { api } from '../api.ts';
import { formatBytes, formatCount, formatDateTime, formatDuration, plural } from '../format.ts';
import { useResource } from '../resource.ts';
import { can } from '../session.ts';
import {
  Badge,
  Button,
  Card,
  type Column,
  confirmAction,
  Empty,
  Field,
  FormDialog,
  type FormValues,
  html,
  Loaded,
  Name,
  Page,
  Search,
  Stats,
  showDialog,
  Table,
  Time,
  toast,
} from '../ui.ts';
import type { EventView } from '../views.ts';
import { strongName } from './volumes/changing.tsx';

const ROWS = 200;
const HOUR_MS = 3_600_000;
const RETENTIONS_MS = [0, 1, 6, 24, 72, 168, 720].map((hours) => hours * HOUR_MS);

const refreshOn = ({ type }: EventView) => /^(trash\.|volume\.(removed|restored)$|gc\.resumed$)/.test(type);
const retentionText = (retentionMs: number) => (retentionMs === 0 ? 'Off' : formatDuration(retentionMs));
const entriesText = (count: number) => plural(count, 'entry', 'entries');

export function TrashPage() {
  const status = useResource((signal) => api('trashStatus', {}, signal), [], { refreshOn });
  const trash = status.data;
  const actions = trash && [
    can('setTrashRetention') && html`<${Button} onClick=${() => editRetention(trash)}>Change retention<//>`,
    can('emptyTrash') &&
      trash.entries > 0 &&
      html`<${Button} icon="remove" onClick=${() => confirmEmpty(trash)}>Empty trash<//>`,
  ];
  const content = (view: TrashView) => html`
    <${TotalsCard} key="${view.entries}/${view.allocatedBytes}" trash=${view} />
    <${EntriesCard} trash=${view} />`;
  return html`<${Page} title="Trash" actions=${actions}
    description="Removed volumes and snapshots keep their data here until they expire.">
    <${Loaded} resource=${status}>${content}<//>
  <//>`;
}

/** A measurement reads all maps, so it starts only on request. */
function TotalsCard({ trash: { retentionMs, entries, allocatedBytes } }: { trash: TrashView }) {
  const measured = useSignal<{ reclaimableBytes: number; note: string | null } | null>(null);
  const measure = async () => {
    measured.value = await api('trashUsage');
  };
  const freed = measured.value
    ? [formatBytes(measured.value.reclaimableBytes), measured.value.note ?? 'measured']
    : [formatBytes(allocatedBytes), 'at most; shared blocks stay'];
  const items = [
    ['Retention', retentionText(retentionMs), retentionMs === 0 ? 'removals are permanent' : 'for later removals'],
    ['Entries', formatCount(entries), 'volumes and snapshots'],
    entries > 0 && ['Emptying frees', ...freed],
  ];
  return html`<${Card} title="Status" actions=${entries > 0 && html`<${Button} small onClick=${measure}>Measure<//>`}>
    <${Stats} items=${items} />
  <//>`;
}

function EntriesCard({ trash }: { trash: TrashView }) {
  const search = useSignal('');
  const query = { search: search.value || undefined, limit: ROWS };
  const entries = useResource((signal) => api('listTrash', { query }, signal), [search.value], { refreshOn });
  const setSearch = (text: string) => {
    search.value = text;
  };
  const emptyTitle = trash.entries > 0 ? 'No matching entries' : 'The trash is empty';
  const empty = html`<${Empty} icon="remove" title=${emptyTitle} />`;
  const table = (rows: TrashEntryView[]) =>
    html`<${Table} label="Trash" stacked columns=${[...COLUMNS, can('restoreFromTrash') && ACTIONS]} rows=${rows}
      rowKey=${({ id }: TrashEntryView) => id} empty=${empty} />`;
  return html`<${Card} flush title="Entries"
    description=${entries.data?.length === ROWS && `The last ${ROWS} removals. Search to find earlier ones.`}
    actions=${html`<${Search} label="Search the trash" value=${search.value} onChange=${setSearch} />`}>
    <${Loaded} resource=${entries}>${table}<//>
  <//>`;
}

const COLUMNS: readonly Column<TrashEntryView>[] = [
  {
    header: 'Name',
    kind: 'main',
    cell: ({ name, kind }) => html`<span class="row nowrap">
      <${Name} text=${name} />${kind === 'snapshot' && html`<${Badge}>Snapshot<//>`}
    </span>`,
  },
  { header: 'Id', kind: 'number', cell: ({ id }) => id },
  { header: 'Size', kind: 'number', cell: ({ size }) => formatBytes(size) },
  { header: 'Removed', cell: ({ removedAt }) => html`<${Time} value=${removedAt} />` },
  { header: 'Expires', cell: ({ expiresAt }) => (expiresAt === null ? 'Never' : html`<${Time} value=${expiresAt} />`) },
];

const ACTIONS: Column<TrashEntryView> = {
  header: 'Actions',
  kind: 'actions',
  cell: (entry) => html`<span class="row nowrap">
    <${Button} small label="Restore ${entry.name}" onClick=${() => showRestore(entry)}>Restore<//>
    <${Button} small label="Purge ${entry.name}" onClick=${() => confirmPurge(entry)}>Purge<//>
  </span>`,
};

function showRestore(entry: TrashEntryView): void {
  const submit = async ({ name = '' }: FormValues) => {
    await api('restoreFromTrash', { name: `id:${entry.id}`, body: { name } });
    toast(`Restored ${entry.kind} ${name}.`);
  };
  showDialog(html`<${FormDialog} title="Restore the ${entry.kind}" action="Restore" onSubmit=${submit}>
    <p>${strongName(entry)} returns with the data and the labels that it had at ${formatDateTime(entry.removedAt)}.</p>
    <${Field} name="name" label="Name" initial=${entry.name} required
      hint="It must be free: a restore never overwrites." />
  <//>`);
}

function confirmPurge(entry: TrashEntryView): void {
  confirmAction({
    title: `Purge the ${entry.kind}?`,
    body: html`<p>This destroys ${strongName(entry)} (${formatBytes(entry.size)}) and its data.
      It cannot be undone.</p>`,
    action: 'Purge',
    danger: true,
    async run() {
      await api('purgeFromTrash', { name: `id:${entry.id}` });
      toast(`Purged ${entry.kind} ${entry.name}.`);
    },
  });
}

function confirmEmpty({ entries }: TrashView): void {
  confirmAction({
    title: 'Empty the trash?',
    body: html`<p>This destroys everything in the trash, currently ${entriesText(entries)}. It cannot be undone.</p>`,
    action: 'Empty trash',
    danger: true,
    typed: 'empty',
    run: async () => toast(`Purged ${entriesText((await api('emptyTrash')).purged)}.`),
  });
}

function editRetention({ retentionMs }: TrashView): void {
  const submit = async ({ retention }: FormValues) => {
    await api('setTrashRetention', { body: { retentionMs: Number(retention) } });
    toast('Saved the retention.');
  };
  const choicesMs = [...new Set([...RETENTIONS_MS, retentionMs])].sort((a, b) => a - b);
  showDialog(html`<${FormDialog} title="Change the retention" action="Save" onSubmit=${submit}>
    <${Field} name="retention" label="Retention" initial=${String(retentionMs)}
      options=${choicesMs.map((choiceMs) => [String(choiceMs), retentionText(choiceMs)])}
      hint="It applies to later removals. Entries that are in the trash keep their expiry." />
  <//>`);
}
