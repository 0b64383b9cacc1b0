/** The trash: restoring and purging removed volumes and snapshots, and the retention. */
import { useSignal } from '@preact/signals';
import type { TrashEntryView, TrashView } from '../../../../api/admin.ts';
import { quotePadded } from '../../../../base/portable.ts';
import { CursorPager } from '../../../web/components/pager.tsx';
import { exactDuration, formatBytes, formatCount, formatDateTime, plural } from '../../../web/format.ts';
import { api } from '../api.ts';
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
  Loaded,
  Name,
  Page,
  Search,
  type Stat,
  Stats,
  StrongName,
  showDialog,
  Table,
  Time,
  toast,
} from '../ui.ts';
import type { EventView } from '../views.ts';

const ROWS = 200;
const HOUR_MS = 3_600_000;
const RETENTIONS_MS = [0, 1, 6, 24, 72, 168, 720].map((hours) => hours * HOUR_MS);

const refreshOn = ({ type }: EventView) => /^(trash\.|volume\.(removed|restored)$|gc\.resumed$)/.test(type);
const retentionText = (retentionMs: number) => (retentionMs === 0 ? 'Off' : exactDuration(retentionMs));
const entriesText = (count: number) => plural(count, 'entry', 'entries');

export function TrashPage() {
  const status = useResource((signal) => api('trashStatus', {}, signal), [], { refreshOn });
  const trash = status.data;
  const actions = trash && (
    <>
      {can('setTrashRetention') && <Button onClick={() => editRetention(trash)}>Change retention</Button>}
      {can('emptyTrash') && trash.entries > 0 && (
        <Button icon="remove" onClick={() => confirmEmpty(trash)}>
          Empty trash
        </Button>
      )}
    </>
  );
  const content = (view: TrashView) => (
    <>
      <TotalsCard key={`${view.entries}/${view.allocatedBytes}`} trash={view} />
      <EntriesCard key={view.entries === 0} trash={view} />
    </>
  );
  return (
    <Page
      title="Trash"
      actions={actions}
      description="Removed volumes and snapshots keep their data here until they expire."
    >
      <Loaded resource={status}>{content}</Loaded>
    </Page>
  );
}

/** A measurement reads all maps, so it starts only on request. */
function TotalsCard({ trash: { retentionMs, entries, allocatedBytes } }: { trash: TrashView }) {
  const measured = useSignal<{ reclaimableBytes: number; note: string | null } | null>(null);
  const measure = async () => {
    measured.value = await api('trashUsage');
  };
  const [freed, note] = measured.value
    ? [formatBytes(measured.value.reclaimableBytes), measured.value.note ?? 'measured']
    : [formatBytes(allocatedBytes), 'at most; shared blocks stay'];
  const items: (Stat | false)[] = [
    ['Retention', retentionText(retentionMs), retentionMs === 0 ? 'removals are permanent' : 'for later removals'],
    ['Entries', formatCount(entries), 'volumes and snapshots'],
    entries > 0 && ['Emptying frees', freed, note],
  ];
  return (
    <Card
      title="Status"
      actions={
        entries > 0 && (
          <Button small onClick={measure}>
            Measure
          </Button>
        )
      }
    >
      <Stats items={items} />
    </Card>
  );
}

function EntriesCard({ trash }: { trash: TrashView }) {
  const position = useSignal({ search: '', markers: [] as string[] });
  const { search, markers } = position.value;
  // The extra entry shows whether another page follows.
  const query = { search: search || undefined, after: markers.at(-1), limit: ROWS + 1 };
  const options = { refreshOn, keepPrevious: true };
  const entries = useResource((signal) => api('listTrash', { query }, signal), [search, query.after], options);
  const show = (search: string, markers: string[] = []) => {
    position.value = { search, markers };
  };
  const last = entries.data?.[ROWS] && entries.data[ROWS - 1];
  const next = last ? `${last.removedAt}/${last.id}` : null;
  const isPaged = markers.length > 0 || next !== null;
  const emptyTitle = trash.entries === 0 ? 'The trash is empty' : `No ${isPaged ? 'further' : 'matching'} entries`;
  const empty = <Empty icon="remove" title={emptyTitle} />;
  const table = (rows: TrashEntryView[]) => (
    <Table
      label="Trash"
      stacked
      columns={[...(isPaged ? UNSORTED_COLUMNS : COLUMNS), can('restoreFromTrash') && ACTIONS]}
      rows={rows.slice(0, ROWS)}
      rowKey={({ id }) => id}
      empty={empty}
    />
  );
  return (
    <Card
      flush
      title="Entries"
      description={isPaged && 'The latest removals come first.'}
      actions={<Search label="Search the trash" value={search} onChange={show} />}
    >
      <Loaded resource={entries}>{table}</Loaded>
      <CursorPager
        markers={markers}
        next={next}
        isLoading={entries.isPrevious}
        onTurn={(target) => show(search, target)}
      />
    </Card>
  );
}

const COLUMNS: readonly Column<TrashEntryView>[] = [
  {
    header: 'Name',
    kind: 'main',
    sortBy: ({ name }) => name,
    cell: ({ name, kind }) => (
      <span class="row nowrap">
        <Name wrap text={name} />
        {kind === 'snapshot' && <Badge>Snapshot</Badge>}
      </span>
    ),
  },
  { header: 'Id', kind: 'number', cell: ({ id }) => id, sortBy: ({ id }) => id },
  { header: 'Size', kind: 'number', cell: ({ size }) => formatBytes(size), sortBy: ({ size }) => size },
  { header: 'Removed', cell: ({ removedAt }) => <Time value={removedAt} />, sortBy: ({ removedAt }) => removedAt },
  {
    header: 'Expires',
    cell: ({ expiresAt }) => (expiresAt === null ? 'Never' : <Time value={expiresAt} />),
    sortBy: ({ expiresAt }) => expiresAt,
  },
];

/** For one page of a longer list: its first row by size would pass for the largest entry. */
const UNSORTED_COLUMNS = COLUMNS.map(({ sortBy: _, ...column }) => column);

const ACTIONS: Column<TrashEntryView> = {
  header: 'Actions',
  kind: 'actions',
  cell: (entry) => (
    <span class="row nowrap">
      <Button small label={`Restore ${entry.name}`} onClick={() => showRestore(entry)}>
        Restore
      </Button>
      <Button small label={`Purge ${entry.name}`} onClick={() => confirmPurge(entry)}>
        Purge
      </Button>
    </span>
  ),
};

function showRestore(entry: TrashEntryView): void {
  const submit = async ({ name = '' }: FormValues) => {
    await api('restoreFromTrash', { name: `id:${entry.id}`, body: { name } });
    toast(`Restored ${entry.kind} ${quotePadded(name)}.`);
  };
  showDialog(
    <FormDialog title={`Restore the ${entry.kind}`} action="Restore" onSubmit={submit}>
      <p>
        <StrongName text={entry.name} /> returns with the data and the labels that it had at{' '}
        {formatDateTime(entry.removedAt)}.
      </p>
      <Field
        name="name"
        label="Name"
        initial={entry.name}
        required
        hint="It must be free: a restore never overwrites."
      />
    </FormDialog>,
  );
}

function confirmPurge(entry: TrashEntryView): void {
  confirmAction({
    title: `Purge the ${entry.kind}?`,
    body: (
      <p>
        This destroys <StrongName text={entry.name} /> ({formatBytes(entry.size)}) and its data. It cannot be undone.
      </p>
    ),
    action: 'Purge',
    danger: true,
    async run() {
      await api('purgeFromTrash', { name: `id:${entry.id}` });
      toast(`Purged ${entry.kind} ${quotePadded(entry.name)}.`);
    },
  });
}

function confirmEmpty({ entries }: TrashView): void {
  confirmAction({
    title: 'Empty the trash?',
    body: <p>This destroys everything in the trash, currently {entriesText(entries)}. It cannot be undone.</p>,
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
  showDialog(
    <FormDialog title="Change the retention" action="Save" onSubmit={submit}>
      <Field
        name="retention"
        label="Retention"
        initial={String(retentionMs)}
        options={choicesMs.map((choiceMs) => [String(choiceMs), retentionText(choiceMs)])}
        hint="It applies to later removals. Entries that are in the trash keep their expiry."
      />
    </FormDialog>,
  );
}
