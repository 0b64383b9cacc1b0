/** The list of volumes and snapshots. The node filters and pages it; the slow statistics follow the rows. */
import { type Signal, useSignal } from '@preact/signals';
import { useEffect, useLayoutEffect } from 'preact/hooks';
import type { VolumeRow } from '../../../../../api/admin.ts';
import { api } from '../../api.ts';
import { setTimer } from '../../clock.ts';
import { lastPageOf, Pager } from '../../components/pager.tsx';
import { formatBytes, formatList, plainText } from '../../format.ts';
import { useResource } from '../../resource.ts';
import { query, setQuery } from '../../router.ts';
import { can } from '../../session.ts';
import { load } from '../../stream.ts';
import { Button, Card, type Column, Empty, Icon, Loaded, Name, Notice, Page, Table } from '../../ui.ts';
import type { EventView } from '../../views.ts';
import { stateBadges } from './badges.tsx';
import { labelAll, migrateAll, removeAll, snapshotAll } from './bulk.tsx';
import { editLabels, migrateVolume } from './changing.tsx';
import { cloneImage, cloneSnapshot, createVolume, takeSnapshot } from './creating.tsx';
import { removeVolume } from './destroying.tsx';
import { clearFilters, currentFilters, FilterBar, type Filters } from './filters.tsx';
import { ClientsCell, IopsCell, LatencyCell } from './live-cells.tsx';
import { volumeLink } from './target.ts';
import { labelLines } from './texts.ts';

const PAGE_ROWS = 100;
const MAX_PAGE = 1_000_000;
/** Statistics read the store, so they wait until the user has stopped typing. */
const STATISTICS_DELAY_MS = 200;
const STATISTICS_EVERY_MS = 15_000;

const ROW_FIELDS = ['id', 'name', 'kind', 'size', 'owner', 'labels', 'states'] as const;
type Row = Pick<VolumeRow, (typeof ROW_FIELDS)[number]>;
type Statistics = ReadonlyMap<string, Pick<VolumeRow, 'clients' | 'allocatedBytes' | 'unresponsiveNodes'>>;
type Selection = Signal<ReadonlySet<string>>;

const changesVolumes = ({ type }: EventView) => /^(volume|node|cluster\.recovered)/.test(type);

function currentPage(): number {
  const page = Number(query.value.get('page'));
  return Number.isInteger(page) && page >= 1 && page <= MAX_PAGE ? page : 1;
}

const setPage = (page: number) => setQuery({ page: page > 1 ? String(page) : null });

function useRows(filters: Filters, page: number) {
  const pageQuery = { ...filters, limit: PAGE_ROWS, offset: (page - 1) * PAGE_ROWS };
  const listing = useResource(
    async (signal) => {
      const [rows, { total }] = await Promise.all([
        api('listVolumes', { query: { ...pageQuery, fields: ROW_FIELDS.join(',') } }, signal),
        api('countVolumes', { query: filters }, signal),
      ]);
      return { rows: rows as unknown as Row[], total, pageQuery };
    },
    [JSON.stringify(pageQuery)],
    { refreshOn: changesVolumes, keepPrevious: true },
  );
  const { rows = [], pageQuery: shownQuery } = listing.data ?? {};
  const statistics = useResource<Statistics>(
    async (signal) => {
      if (rows.length === 0) return new Map();
      await new Promise<void>((resolve) => setTimer(STATISTICS_DELAY_MS, resolve));
      const found = await api('listVolumes', { query: { ...shownQuery, fields: 'id,clients,allocatedBytes' } }, signal);
      return new Map(found.map((row) => [row.id, row]));
    },
    [rows.map(({ id }) => id).join()],
    { everyMs: STATISTICS_EVERY_MS, keepPrevious: true },
  );
  return { listing, statistics: statistics.error === null ? statistics.data : undefined };
}

export function VolumesPage() {
  const [filters, page] = [currentFilters(), currentPage()];
  const { listing, statistics } = useRows(filters, page);
  const selection: Selection = useSignal(new Set<string>());
  const { rows = [], total } = listing.data ?? {};
  useLayoutEffect(() => {
    // A row that has left the page must not be selected when it returns.
    const visible = rows.filter(({ id }) => selection.value.has(id));
    if (visible.length < selection.value.size) selection.value = new Set(visible.map(({ id }) => id));
    if (total === undefined || listing.isPrevious) return;
    const last = lastPageOf(total, PAGE_ROWS);
    if (page > last) setPage(last);
  }, [listing.data]);
  const wantsCreation = query.value.has('create');
  useEffect(() => {
    if (!wantsCreation) return;
    setQuery({ create: null });
    if (can('createVolume')) createVolume();
  }, [wantsCreation]);
  const hasFailed = listing.data === undefined && listing.error !== null;
  const isFiltered = Object.keys(filters).length > 0;
  const actions = (
    <>
      {can('cloneFile') && (
        <Button icon="image" onClick={() => cloneImage()}>
          Clone image
        </Button>
      )}
      {can('createVolume') && (
        <Button kind="primary" icon="plus" onClick={createVolume}>
          Create volume
        </Button>
      )}
    </>
  );
  const clear = <Button onClick={() => clearFilters()}>Clear filters</Button>;
  const empty = isFiltered ? (
    <Empty icon="search" title="Nothing matches" action={clear}>
      Try another search, or fewer filters.
    </Empty>
  ) : (
    <NoVolumes />
  );
  const content = ({ pageQuery, total }: NonNullable<typeof listing.data>) => (
    <>
      {rows.length > 0 && can('removeVolume') && <SelectionBar rows={rows} selection={selection} />}
      <Table
        label="Volumes"
        columns={columnsWith(statistics)}
        rows={rows}
        rowKey={({ id }) => id}
        rowName={({ name }) => name}
        selection={can('removeVolume') ? selection : undefined}
        empty={empty}
      />
      {rows.length > 0 && <ListPager offset={pageQuery.offset} total={total} />}
    </>
  );
  return (
    <Page title="Volumes" actions={actions}>
      <MissingNodes />
      <Card flush>
        <FilterBar filters={filters} />
        <Loaded resource={listing}>{content}</Loaded>
        {hasFailed && isFiltered && <div class="card-footer">{clear}</div>}
      </Card>
    </Page>
  );
}

function NoVolumes() {
  const action = can('createVolume') && (
    <Button icon="plus" onClick={createVolume}>
      Create the first volume
    </Button>
  );
  return (
    <Empty icon="volume" title="No volumes yet" action={action}>
      A volume is a thin-provisioned disk: it takes space only for what is written to it.
      {!action && ' An operator can create one.'}
    </Empty>
  );
}

export function MissingNodes() {
  const missing = load.value?.missing ?? [];
  if (missing.length === 0) return null;
  return (
    <Notice
      tone="warning"
      action={
        <Button small href="#/nodes">
          Show nodes
        </Button>
      }
    >
      The clients and the I/O on {formatList(missing)} are unknown, and are not counted here.
    </Notice>
  );
}

function columnsWith(statistics: Statistics | undefined): Column<Row>[] {
  const allocated = ({ id, size }: Row) => {
    const bytes = statistics?.get(id)?.allocatedBytes ?? null;
    // The last block may extend beyond the end of the volume.
    return formatBytes(bytes === null ? null : Math.min(bytes, size));
  };
  return [
    { header: 'Name', kind: 'main', cell: nameCell },
    { header: 'Labels', hide: 'medium', cell: labelsCell },
    { header: 'Size', kind: 'number', cell: ({ size }) => formatBytes(size) },
    { header: 'Allocated', kind: 'number', hide: 'narrow', cell: allocated },
    { header: 'Owner', hide: 'narrow', cell: ({ owner }) => owner?.node ?? <span class="muted">–</span> },
    {
      header: 'Clients',
      kind: 'number',
      hide: 'narrow',
      cell: ({ id }) => <ClientsCell id={id} counted={statistics?.get(id)} />,
    },
    { header: 'IOPS', kind: 'number', cell: ({ id }) => <IopsCell id={id} /> },
    { header: 'Latency', kind: 'number', hide: 'medium', cell: ({ id }) => <LatencyCell id={id} /> },
  ];
}

function nameCell({ id, name, kind, states }: Row) {
  return (
    <div class="row">
      <span class="muted" role="img" aria-label={kind} title={kind}>
        <Icon name={kind} />
      </span>
      <Name text={name} href={volumeLink(id)} />
      {stateBadges(states)}
    </div>
  );
}

function labelsCell({ labels }: Row) {
  const text = plainText(labelLines(labels).join(', ').replaceAll('archipelago/', ''));
  return (
    text && (
      <span class="muted small row-labels">
        <Name text={text} />
      </span>
    )
  );
}

function SelectionBar({ rows, selection }: { rows: readonly Row[]; selection: Selection }) {
  const selected = rows.filter(({ id }) => selection.value.has(id));
  const only = selected.length === 1 ? selected[0] : undefined;
  const hasVolume = selected.some(({ kind }) => kind === 'volume');
  const button = (text: string, isEnabled: boolean, one: (row: Row) => unknown, all: (rows: Row[]) => unknown) => (
    <Button
      small
      kind={text === 'Remove' ? 'danger' : undefined}
      disabled={!isEnabled}
      onClick={() => (only ? one(only) : all(selected))}
    >
      {text}
    </Button>
  );
  return (
    // biome-ignore lint/a11y/useSemanticElements: the buttons are not the fields of a form.
    <div
      class={`toolbar selection-bar ${selected.length === 0 ? 'idle' : ''}`}
      role="group"
      aria-label="Actions on the selection"
    >
      <span class={`selection-count ${selected.length === 0 ? 'muted' : ''}`} role="status">
        {selected.length === 0 ? 'None' : selected.length} selected
      </span>
      <div class="row">
        {only?.kind === 'snapshot' ? (
          <Button small onClick={() => cloneSnapshot(only)}>
            Clone
          </Button>
        ) : (
          button('Snapshot', hasVolume, takeSnapshot, snapshotAll)
        )}
        {button('Label', selected.length > 0, editLabels, labelAll)}
        {button('Migrate', hasVolume, migrateVolume, migrateAll)}
        {button('Remove', selected.length > 0, removeVolume, removeAll)}
      </div>
    </div>
  );
}

function ListPager({ offset, total }: { offset: number; total: number }) {
  const turn = (page: number) => {
    setPage(page);
    document.querySelector<HTMLElement>('main')?.focus({ preventScroll: true });
    scrollTo(0, 0);
  };
  return <Pager label="Pages" page={offset / PAGE_ROWS + 1} pageRows={PAGE_ROWS} total={total} onTurn={turn} />;
}
