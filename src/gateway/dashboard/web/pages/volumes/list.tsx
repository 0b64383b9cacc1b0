/** The list of volumes and snapshots. Its filters, order and page are kept in the URL. */
import { type Signal, useSignal } from '@preact/signals';
import { useEffect, useLayoutEffect } from 'preact/hooks';
import { lastPageOf, Pager } from '../../../../web/components/pager.tsx';
import { formatList, plural } from '../../../../web/format.ts';
import { query, setQuery } from '../../../../web/router.ts';
import { can } from '../../session.ts';
import { load } from '../../stream.ts';
import { Button, Card, Empty, Loaded, Notice, Page, type Sorting, Table } from '../../ui.ts';
import { labelAll, migrateAll, removeAll, snapshotAll } from './bulk.tsx';
import { editLabels, migrateVolume } from './changing.tsx';
import { columnsOf } from './columns.tsx';
import { canCloneImages, cloneImage, cloneSnapshot, createVolume, takeSnapshot } from './creating.tsx';
import { removeVolume } from './destroying.tsx';
import { clearFilters, currentFilters, FilterBar, type Filters, isFiltered, showKind } from './filters.tsx';
import {
  type Listing,
  PAGE_ROWS,
  type Position,
  type Row,
  useListing,
  useOmittedSnapshots,
  useStatistics,
} from './listing.ts';

const MAX_PAGE = 1_000_000;

type Selection = Signal<ReadonlySet<string>>;

function currentPage(): number {
  const page = Number(query.value.get('page'));
  return Number.isInteger(page) && page >= 1 && page <= MAX_PAGE ? page : 1;
}

const setPage = (page: number) => setQuery({ page: page > 1 ? String(page) : null });

/** The node validates the order. */
function positionOf(page: number): Position {
  const sort = (query.value.get('sort') || 'name') as Position['sort'];
  return { sort, order: query.value.get('order') === 'desc' ? 'desc' : 'asc', offset: (page - 1) * PAGE_ROWS };
}

const sortingOf = ({ sort, order }: Position): Sorting => ({
  order: { key: sort, isDescending: order === 'desc' },
  onSort: ({ key, isDescending }) => setQuery({ sort: key, order: isDescending ? 'desc' : null, page: null }),
});

export function VolumesPage() {
  const [filters, page] = [currentFilters(), currentPage()];
  const position = positionOf(page);
  const listing = useListing(filters, position);
  const statistics = useStatistics(listing.data);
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
  const actions = (
    <>
      {canCloneImages() && (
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
  const content = (shown: Listing) => (
    <>
      {rows.length > 0 && can('removeVolume') && <SelectionBar rows={rows} selection={selection} />}
      <Table
        label="Volumes"
        columns={columnsOf(shown, statistics)}
        sorting={sortingOf(position)}
        rows={rows}
        rowKey={({ id }) => id}
        rowName={({ name }) => name}
        selection={can('removeVolume') ? selection : undefined}
        empty={<NoRows filters={shown.filters} />}
      />
      {rows.length > 0 && <ListPager offset={shown.offset} total={shown.total} />}
      <OmittedSnapshots listing={shown} />
    </>
  );
  return (
    <Page title="Volumes" actions={actions}>
      <MissingNodes />
      <Card flush>
        <FilterBar />
        <Loaded resource={listing}>{content}</Loaded>
        {hasFailed && query.value.size > 0 && (
          <div class="card-footer">
            <Button onClick={() => clearFilters([...query.value.keys()])}>Clear filters</Button>
          </div>
        )}
      </Card>
    </Page>
  );
}

function OmittedSnapshots({ listing }: { listing: Listing }) {
  const count = useOmittedSnapshots(listing);
  if (!count) return null;
  return (
    <div class="card-footer">
      <span>{plural(count, 'matching snapshot is', 'matching snapshots are')} not listed.</span>
      <Button small onClick={() => showKind('snapshot')}>
        Show snapshots
      </Button>
    </div>
  );
}

function NoRows({ filters }: { filters: Filters }) {
  if (isFiltered(filters)) {
    const clear = <Button onClick={() => clearFilters()}>Clear filters</Button>;
    return (
      <Empty icon="search" title={filters.kind ? `No ${filters.kind} matches` : 'Nothing matches'} action={clear}>
        Try another search, or fewer filters.
      </Empty>
    );
  }
  if (filters.kind === 'snapshot')
    return <Empty icon="snapshot" title={filters.internal === 'only' ? 'No backup bases' : 'No snapshots'} />;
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
