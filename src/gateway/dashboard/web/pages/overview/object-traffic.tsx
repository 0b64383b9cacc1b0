/** The cards of the object traffic, with the busiest accounts and buckets. */
import type { ObjectLoadView, ObjectRates } from '../../../../../api/admin.ts';
import { formatLatency, formatList, formatRate, formatThroughput } from '../../../../web/format.ts';
import { api } from '../../api.ts';
import { PublicBadge } from '../../components/public-badge.tsx';
import { useResource } from '../../resource.ts';
import { cluster, connection } from '../../stream.ts';
import { Button, Card, type Column, Empty, Name, Table } from '../../ui.ts';

const MAX_ROWS = 6;
const REFRESH_MS = 2000;

const RATE_COLUMNS: Column<ObjectRates>[] = [
  { header: 'Requests/s', kind: 'number', cell: (row) => formatRate(row.requestsPerSecond) },
  { header: 'Errors/s', kind: 'number', cell: (row) => formatRate(row.errorsPerSecond) },
  { header: 'Download', kind: 'number', hide: 'narrow', cell: (row) => formatThroughput(row.readBytesPerSecond) },
  { header: 'Upload', kind: 'number', hide: 'narrow', cell: (row) => formatThroughput(row.writeBytesPerSecond) },
  { header: 'Latency', kind: 'number', cell: (row) => formatLatency(row.latencyMs) },
];

const ACCOUNT_COLUMNS: Column<ObjectLoadView['accounts'][number]>[] = [
  {
    header: 'Account',
    kind: 'main',
    cell: ({ name }) => <Name text={name} href={`#/accounts?${new URLSearchParams({ search: name })}`} />,
  },
  ...RATE_COLUMNS,
];

const BUCKET_COLUMNS: Column<Required<ObjectLoadView>['buckets'][number]>[] = [
  {
    header: 'Bucket',
    kind: 'main',
    cell: ({ account, name, public: flag }) => (
      <div class="row">
        <Name
          text={`${account}/${name}`}
          href={`#/accounts/${encodeURIComponent(account)}?${new URLSearchParams({ bucket: name })}`}
        />
        <PublicBadge flag={flag} />
      </div>
    ),
  },
  ...RATE_COLUMNS,
];

/** Only a running gateway reports `lastMinute`, and its traffic. */
export function ObjectTraffic() {
  return cluster.value?.nodes.some(({ probes }) => probes?.gateway.lastMinute !== undefined) ? <Cards /> : null;
}

function Cards() {
  const query = { limit: MAX_ROWS };
  const { data, error } = useResource((signal) => api('objectLoad', { query }, signal), [], { everyMs: REFRESH_MS });
  // Earlier figures would look current.
  const isUnknown = error !== null || connection.value === 'cut';
  const view = isUnknown ? undefined : data;
  const { accounts = [], buckets = [], missing = [] } = view ?? {};
  const emptyTitle =
    isUnknown || missing.length > 0 ? 'No traffic is known' : view ? 'No account is active' : 'Measuring…';
  const actions = (
    <Button kind="quiet" small href="#/accounts">
      All accounts
    </Button>
  );
  return (
    <>
      <Card title="Busiest accounts" description={view && describeTotal(view.total)} actions={actions} flush>
        <Table
          label="Busiest accounts"
          columns={ACCOUNT_COLUMNS}
          rows={accounts}
          rowKey={({ name }) => name}
          empty={<Empty title={emptyTitle} />}
        />
        {missing.length > 0 && <p class="card-footer">The object traffic lacks that of {formatList(missing)}.</p>}
      </Card>
      {buckets.length > 0 && (
        <Card title="Busiest buckets" flush>
          <Table
            label="Busiest buckets"
            columns={BUCKET_COLUMNS}
            rows={buckets}
            rowKey={({ account, name }) => `${account}/${name}`}
          />
        </Card>
      )}
    </>
  );
}

function describeTotal({ requestsPerSecond, readBytesPerSecond, writeBytesPerSecond }: ObjectRates): string {
  const [read, written] = [formatThroughput(readBytesPerSecond), formatThroughput(writeBytesPerSecond)];
  return `Object traffic: ${formatRate(requestsPerSecond)} requests/s, ${read} downloaded and ${written} uploaded.`;
}
