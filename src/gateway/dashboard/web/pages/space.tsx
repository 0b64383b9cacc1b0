/** What uses the space in the store: its parts, and the largest volumes, accounts or label values. */
import { useSignal } from '@preact/signals';
import { useRef } from 'preact/hooks';
import type { StoreUsageView, UsageTotalView, UsageView } from '../../../../api/admin.ts';
import { formatBytes, formatCount, formatPercent, sentence } from '../../../web/format.ts';
import { query, setQuery } from '../../../web/router.ts';
import { api } from '../api.ts';
import { useResource } from '../resource.ts';
import { can } from '../session.ts';
import { cluster, jobs } from '../stream.ts';
import {
  Badge,
  Button,
  Card,
  type Column,
  Empty,
  ErrorNotice,
  Field,
  Loaded,
  Loading,
  Meter,
  Name,
  Notice,
  Page,
  Segments,
  type Stat,
  Stats,
  Table,
  Time,
} from '../ui.ts';
import { ClassesCard } from './space/classes.tsx';

const ROWS = 100;
/** A scan reads all maps, so the page accepts a recent one unless the user asks for a new one. */
const MAX_AGE_MS = 60_000;
/** The table uses the newest scan, which is at least as new as the store's figures above it. */
const ANY_AGE_MS = 86_400_000;
const VIEWS = [
  ['', 'Volumes'],
  ['account', 'Accounts'],
  ['label:', 'Labels'],
] as const;
const KINDS = { volume: 'Volume', snapshot: 'Snapshot', import: 'Import' };

type Row = UsageView | UsageTotalView;

export function SpacePage() {
  const isFresh = useRef(false);
  const isMeasuring = useSignal(false);
  const store = useResource(
    (signal) => api('storeUsage', { query: { maxAgeMs: isFresh.current ? undefined : MAX_AGE_MS } }, signal),
    [],
  );
  const measure = async () => {
    isFresh.current = isMeasuring.value = true;
    await store.reload();
    isFresh.current = isMeasuring.value = false;
  };
  const { data, error } = store;
  const button = (
    <Button icon="refresh" onClick={measure}>
      {isMeasuring.value ? 'Measuring…' : 'Measure again'}
    </Button>
  );
  return (
    <Page
      title="Space"
      actions={data && button}
      description={
        data && (
          <>
            Measured <Time value={data.measuredAt} />.
          </>
        )
      }
    >
      {cluster.value?.store.classes && <ClassesCard />}
      {error !== null && <ErrorNotice error={error} retry={measure} />}
      {data === undefined && error === null && (
        <Card>
          <ScanProgress />
        </Card>
      )}
      {data && (
        <>
          <StoreCard store={data} />
          <ConsumersCard measuredAt={data.measuredAt} />
        </>
      )}
    </Page>
  );
}

function ScanProgress() {
  const progress = jobs.value?.jobs.find(({ kind, state }) => kind === 'usage' && state === 'running')?.progress;
  const total = progress?.total ? ` of ${formatCount(progress.total)}` : '';
  return (
    <>
      <Loading>Measuring the store…</Loading>
      {progress && (
        <>
          <Meter progress label="Progress of the scan" value={progress.done} max={progress.total} />
          <p class="muted small">
            {formatCount(progress.done)}
            {total} {progress.unit}
          </p>
        </>
      )}
    </>
  );
}

function StoreCard({ store }: { store: StoreUsageView }) {
  const { totalBytes, usedBytes, reserveBytes, availableBytes, note, accuracy } = store;
  const items: (Stat | false)[] = [
    ['Total', formatBytes(totalBytes), 'the sum of the others'],
    ['Exclusive', formatBytes(store.exclusiveBytes), 'one volume or snapshot uses it'],
    ['Shared', formatBytes(store.sharedBytes), 'counted once'],
    ['Objects', formatBytes(store.objectBytes), 'no volume uses it'],
    store.trashBytes > 0 && ['Trash', formatBytes(store.trashBytes), 'emptying it frees this'],
    ['Unreferenced', formatBytes(store.unreferencedBytes), 'garbage collection frees it'],
  ];
  const ownBytes = totalBytes + reserveBytes;
  const otherBytes = Math.max(0, usedBytes - ownBytes);
  const reserve = reserveBytes
    ? `, including a reserve of ${formatBytes(reserveBytes)} for failovers and removals on a full store`
    : '';
  // With classes, the store's free space is that of one class.
  const capacityBytes =
    availableBytes === null || cluster.value?.store.classes ? null : ownBytes + otherBytes + availableBytes;
  const collect = can('collect') && store.unreferencedBytes > 0 && accuracy !== 'upper-bound';
  return (
    <Card
      title="Store"
      actions={
        collect && (
          <Button small href="#/jobs">
            Collect garbage
          </Button>
        )
      }
    >
      {note && <Notice tone={accuracy === 'outdated' ? 'info' : 'warning'}>{sentence(note)}</Notice>}
      <Stats items={items} />
      {capacityBytes !== null && (
        <>
          <Meter
            label="Share of the capacity that this cluster uses"
            value={ownBytes}
            extra={otherBytes}
            max={capacityBytes}
          />
          <p class="muted small">
            This cluster uses {formatPercent(ownBytes / capacityBytes)} of {formatBytes(capacityBytes)}
            {reserve}. Overhead and all else in the same file system or pools take {formatBytes(otherBytes)}.{' '}
            {formatBytes(availableBytes)} is free.
          </p>
        </>
      )}
    </Card>
  );
}

function ConsumersCard({ measuredAt }: { measuredAt: string }) {
  const by = query.value.get('by') ?? '';
  const key = by.startsWith('label:') ? by.slice('label:'.length) : null;
  const rows = useResource(
    async (signal): Promise<Row[] | null> => {
      if (key === '') return null;
      const common = { limit: ROWS, maxAgeMs: ANY_AGE_MS };
      if (by === '') return api('volumeUsage', { query: common }, signal);
      const totals = await api('usageTotals', { query: { by, ...common } }, signal);
      // The newest scan with this grouping may be older than the store's figures.
      const isOlder = totals.length === 0 || totals[0]!.measuredAt < measuredAt;
      return isOlder ? api('usageTotals', { query: { by, limit: ROWS } }, signal) : totals;
    },
    [by, measuredAt],
  );
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    setQuery({ by: `label:${String(new FormData(event.target as HTMLFormElement).get('key')).trim()}` });
  };
  const description =
    by === ''
      ? 'Exclusive space is what removing a volume or snapshot frees.'
      : 'Exclusive space is what removing all volumes and snapshots of a row frees. Objects are not included.';
  const views = (
    <Segments
      label="Group by"
      options={VIEWS}
      value={key === null ? by : 'label:'}
      onChange={(by) => setQuery({ by })}
    />
  );
  return (
    <Card flush title="Largest consumers" description={description} actions={views}>
      {key !== null && (
        <div class="toolbar">
          <form class="row nowrap" onSubmit={submit}>
            <Field
              bare
              key={key}
              label="Label key"
              placeholder="Label key"
              name="key"
              initial={key}
              required
              maxlength={63}
            />
            <button type="submit" class="button">
              Group
            </button>
          </form>
        </div>
      )}
      <Loaded resource={rows}>
        {(data) =>
          data === null ? (
            <Empty icon="search" title="Enter a label key">
              Each of its values gets a row.
            </Empty>
          ) : (
            <UsageTable rows={data} by={by} />
          )
        }
      </Loaded>
    </Card>
  );
}

function UsageTable({ rows, by }: { rows: Row[]; by: string }) {
  const largest = Math.max(1, ...rows.map((row) => (row.exclusiveBytes ?? 0) + (row.sharedBytes ?? 0)));
  const title = by === '' ? 'Name' : by === 'account' ? 'Account' : 'Value';
  const columns: Column<Row>[] = [
    { header: title, kind: 'main', cell: (row) => nameCell(row, by), sortBy: ({ name }) => name },
    by === ''
      ? { header: 'Kind', hide: 'narrow', cell: (row) => 'kind' in row && KINDS[row.kind] }
      : {
          header: 'Volumes and snapshots',
          kind: 'number',
          hide: 'narrow',
          cell: (row) => 'volumes' in row && formatCount(row.volumes),
        },
    { header: 'Exclusive', kind: 'number', cell: exclusiveCell, sortBy: ({ exclusiveBytes }) => exclusiveBytes },
    { header: 'Shared', kind: 'number', cell: (row) => formatBytes(row.sharedBytes), sortBy: (row) => row.sharedBytes },
    {
      header: 'Exclusive and shared',
      hide: 'medium',
      cell: ({ name, exclusiveBytes, sharedBytes }) =>
        exclusiveBytes !== null && (
          <Meter
            label={`Exclusive space of ${name ?? 'the rest'}, compared with the largest row`}
            value={exclusiveBytes}
            extra={sharedBytes ?? 0}
            max={largest}
          />
        ),
    },
  ];
  const toVolumes = <Button href="#/volumes">Go to volumes</Button>;
  const empty = (
    <Empty icon="volume" title="No volumes yet" action={toVolumes}>
      A volume takes space only for the data that is written to it.
    </Empty>
  );
  return (
    <>
      <Table
        label="Largest consumers"
        columns={columns}
        rows={rows}
        empty={empty}
        rowKey={(row) => ('id' in row ? row.id : JSON.stringify(row.name))}
      />
      {rows.length === ROWS && (
        <p class="card-footer muted small">
          <span>
            These {ROWS} rows have the most exclusive space. <code>archipelago volume du</code> lists all.
          </span>
        </p>
      )}
    </>
  );
}

function nameCell(row: Row, by: string) {
  if ('id' in row) return <Name text={row.name} href={row.kind === 'import' ? undefined : `#/volumes/${row.id}`} />;
  if (row.name === null) return <span class="muted">{by === 'account' ? 'No account' : 'Without this label'}</span>;
  const filter = by === 'account' ? { account: row.name } : { label: `${by.slice('label:'.length)}=${row.name}` };
  return <Name text={row.name === '' ? '""' : row.name} href={`#/volumes?${new URLSearchParams(filter)}`} />;
}

function exclusiveCell({ accuracy, exclusiveBytes, note }: Row) {
  if (accuracy === 'unknown')
    return (
      <span title={sentence(note!)}>
        <Badge tone="danger">Unreadable</Badge>
      </span>
    );
  return `${{ exact: '', outdated: 'about ', 'upper-bound': 'at most ' }[accuracy]}${formatBytes(exclusiveBytes)}`;
}
