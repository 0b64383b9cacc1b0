/** The table of a folder or of search results, with its toolbar. */
import type { ComponentChildren } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import { nowMs } from '../../../web/clock.ts';
import { formatBytes, formatCount, formatDateTime, plural } from '../../../web/format.ts';
import { query, setQuery } from '../../../web/router.ts';
import {
  Badge,
  Button,
  Card,
  type Column,
  Empty,
  Icon,
  Loaded,
  Loading,
  Menu,
  Name,
  Notice,
  Search,
  showDialog,
  Table,
  Time,
} from '../../../web/ui.ts';
import { BY_NAME, type Listing } from '../listing.ts';
import { displayName, type Entry, hrefOf, keyOf, parentOf } from '../places.ts';
import type { Access } from '../sharing/place-access.ts';
import { actionsOf, outermostOf, SelectionActions } from './actions.tsx';
import { startDrag, useRowDrops } from './drag.ts';
import { kindOf } from './kinds.ts';
import { PreviewDialog } from './preview.tsx';
import { type ListView, ROWS_PER_STEP, setOrder } from './view.ts';

const RECENT_MS = 7 * 86_400_000;
const DATE = new Intl.DateTimeFormat('en-GB', { dateStyle: 'medium' });

interface ListProps {
  view: ListView;
  access: Access;
}

/** An object whose name ends with a slash can also be a file. */
const rowKey = (entry: Entry) => `${entry.isFolder}/${keyOf(entry)}`;

/** `children` are shown if there is neither an entry nor a search. */
export function FileList({ view, access, children }: ListProps & { children: ComponentChildren }) {
  const { folder, search, selection, listing } = view;
  const selected = listing.data?.entries.filter((entry) => selection.value.has(rowKey(entry))) ?? [];
  const select = (entries: readonly Entry[]) => {
    selection.value = new Set(entries.map(rowKey));
  };
  // A later file of the same name must not arrive selected.
  useEffect(() => {
    if (listing.data !== undefined && selection.value.size > 0)
      select(listing.data.entries.filter((entry) => selection.value.has(rowKey(entry))));
  }, [listing.data]);
  return (
    <Card flush>
      <div class="files" aria-busy={listing.isPrevious}>
        <div class="toolbar">
          <Search
            label={folder.bucket === '' ? 'Search all files' : 'Search this folder'}
            value={query.value.get('search') ?? ''}
            onChange={(text) => setQuery({ search: text })}
          />
          <Progress view={view} />
          {selected.length >= view.rowCount.value && (
            <FurtherRows listing={listing.data!} selected={selected.length} select={select} />
          )}
          {selected.length > 0 && (
            <SelectionActions folder={folder} selected={selected} access={access} onClear={() => select([])} />
          )}
        </div>
        <Loaded resource={listing}>
          {(data) => {
            if (data.entries.length > 0)
              return <Rows view={view} access={access} listing={data} isSearch={data.search !== ''} />;
            if (data.search !== search) return <Loading />;
            if (search === '') return children;
            return (
              <Empty icon="search" title="Nothing found">
                No file or folder has this text in its name.
              </Empty>
            );
          }}
        </Loaded>
      </div>
    </Card>
  );
}

/** The box in the table's header selects only the rows that are shown, which must not pass for the whole list. */
function FurtherRows(props: { listing: Listing; selected: number; select(entries: readonly Entry[]): void }) {
  const { entries, total } = props.listing;
  if (props.selected === total) return null;
  if (props.selected === entries.length) return <span class="muted">Further items are not selected.</span>;
  return (
    <Button small onClick={() => props.select(entries)}>
      Select {entries.length === total ? 'all' : 'the first'} {formatCount(entries.length)}
    </Button>
  );
}

function Progress({ view: { listing, progress, search } }: { view: ListView }) {
  const isLoading = listing.isPrevious || (listing.data === undefined && listing.error === null);
  if (!isLoading || (progress.value === 0 && search === '')) return null;
  return (
    <span class="muted">
      {search === '' ? `Reading the folder: ${plural(progress.value, 'item')} so far…` : 'Searching…'}
    </span>
  );
}

function Rows({ view, access, listing, isSearch }: ListProps & { listing: Listing; isSearch: boolean }) {
  const { entries, order } = listing;
  const preview = (first: Entry) =>
    showDialog(<PreviewDialog files={entries.filter(({ isFolder }) => !isFolder)} first={first} />);
  useRowDrops(view.folder, access);
  const drag = (event: DragEvent, entry: Entry) => {
    const isSelected = (each: Entry) => view.selection.value.has(rowKey(each));
    const chosen = isSelected(entry) ? outermostOf(entries.filter(isSelected)) : [entry];
    // The results of a search in all buckets have no common folder.
    if (view.folder.bucket !== '' && chosen.every(access.canWrite)) startDrag(event, chosen);
    else event.preventDefault();
  };
  const nameCell = (entry: Entry) => (
    // biome-ignore lint/a11y/noStaticElementInteractions: the row's menu has the same action.
    <div
      draggable
      onDragStart={(event) => drag(event, entry)}
      class={entry.isFolder ? 'entry folder' : 'entry'}
      data-folder={entry.isFolder && access.canWrite(entry) ? hrefOf(entry) : undefined}
    >
      <Icon name={entry.isFolder ? 'folder' : kindOf(entry).icon} />
      <div class="entry-names">
        {entry.isFolder ? (
          <Name text={displayName(entry)} href={hrefOf(entry)} />
        ) : (
          <button type="button" onClick={() => preview(entry)}>
            <Name text={displayName(entry)} />
          </button>
        )}
        {isSearch && (
          <Name text={`in ${entry.bucket}/${parentOf(entry).name}`.slice(0, -1)} href={hrefOf(parentOf(entry))} />
        )}
      </div>
      {access.badgesOf(entry, isSearch).map((text) => (
        <Badge tone={text === 'Hidden' ? 'neutral' : 'info'}>{text}</Badge>
      ))}
    </div>
  );
  const columns: Column<Entry>[] = [
    { header: 'Name', kind: 'main', sortKey: 'name', cell: nameCell },
    { header: 'Size', kind: 'number', sortKey: 'size', cell: ({ bytes }) => formatBytes(bytes) },
    {
      header: 'Modified',
      kind: 'number',
      hide: 'narrow',
      sortKey: 'modified',
      cell: ({ modifiedAt }) => <FileTime value={modifiedAt} />,
    },
    {
      header: 'Actions',
      kind: 'actions',
      cell: (entry) => <Menu small label={`Actions for ${displayName(entry)}`} items={actionsOf(entry, access)} />,
    },
  ];
  return (
    <>
      {order === null && (
        <Notice
          action={
            <Button small onClick={() => setOrder(BY_NAME)}>
              Sort all
            </Button>
          }
        >
          This long list is in storage order: capitals first, and folders among the files. Sorting reads all of it.
        </Notice>
      )}
      <Table
        label="Files"
        columns={columns}
        rows={entries.slice(0, view.rowCount.value)}
        rowKey={rowKey}
        rowName={displayName}
        selection={view.selection}
        sorting={{ order, onSort: setOrder }}
      />
      <Footer view={view} listing={listing} />
    </>
  );
}

function FileTime({ value }: { value: string | null }) {
  if (value === null || Math.abs(nowMs() - Date.parse(value)) < RECENT_MS) return <Time value={value} />;
  return (
    <time datetime={value} title={formatDateTime(value)}>
      {DATE.format(Date.parse(value))}
    </time>
  );
}

/** More rows appear when the footer comes near the window. */
function Footer({ view: { rowCount }, listing: { entries, total } }: { view: ListView; listing: Listing }) {
  const footer = useRef<HTMLDivElement>(null);
  const shown = Math.min(rowCount.value, entries.length);
  const hasMore = shown !== total;
  const showMore = () => {
    rowCount.value = shown + ROWS_PER_STEP;
  };
  useEffect(() => {
    const onScroll = () => {
      if (hasMore && footer.current!.getBoundingClientRect().top < 2 * innerHeight) showMore();
    };
    addEventListener('scroll', onScroll);
    return () => removeEventListener('scroll', onScroll);
  });
  const all = total === null ? `more than ${plural(entries.length, 'item')}` : plural(total, 'item');
  return (
    <div class="card-footer" ref={footer}>
      <span aria-live="polite">{hasMore ? `${formatCount(shown)} of ${all}` : all}</span>
      {hasMore && (
        <Button small onClick={showMore}>
          Show more
        </Button>
      )}
    </div>
  );
}
