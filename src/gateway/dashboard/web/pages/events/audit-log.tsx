/** The recent changes and refusals of the admin API, with their callers. */
import { useSignal } from '@preact/signals';
import type { AuditEntry, AuditView } from '../../../../../api/admin.ts';
import { formatList, plural } from '../../../../web/format.ts';
import { api } from '../../api.ts';
import { useResource } from '../../resource.ts';
import { Card, type Column, Empty, Loaded, Name, Notice, Status, StrongName, Table, Time } from '../../ui.ts';
import { DownloadButton, Footer, NoMatch, PAGE_ROWS, readFilter, Toolbar } from './log-parts.tsx';

const MAX_ENTRIES = 1000;
/** A refusal has no event. */
const REFRESH_MS = 5000;

const KINDS = [
  ['', 'All requests'],
  ['change', 'Changes'],
  ['refusal', 'Refusals'],
] as const;

const COLUMNS: Column<AuditEntry>[] = [
  { header: 'Request', kind: 'text', cell: (entry) => <Request entry={entry} /> },
  { header: 'Time', cell: ({ time }) => <Time exact value={time} /> },
  {
    header: 'Caller',
    cell: ({ caller, role }) =>
      caller === null ? (
        <span class="muted">Not authenticated</span>
      ) : (
        <span class="nowrap">
          <Name text={caller} /> <span class="muted">({role})</span>
        </span>
      ),
  },
  { header: 'From', hide: 'medium', cell: ({ from }) => from },
  { header: 'Node', hide: 'medium', cell: ({ node }) => node },
  { header: 'Outcome', cell: (entry) => <Outcome entry={entry} /> },
];

export function AuditLog() {
  const filter = readFilter(KINDS);
  const rowLimit = useSignal(PAGE_ROWS);
  const load = (signal?: AbortSignal) => api('listAudit', { query: { limit: MAX_ENTRIES } }, signal);
  const audit = useResource(load, [], { everyMs: REFRESH_MS });
  const matches = (entry: AuditEntry) => ['', entry.kind].includes(filter.kind) && filter.matches(Object.values(entry));
  const showMore = () => {
    rowLimit.value += PAGE_ROWS;
  };
  const renderLog = ({ entries, missing, suppressed }: AuditView) => {
    const found = entries.filter(matches);
    const rows = found.slice(0, rowLimit.value);
    const empty = filter.isActive ? (
      <NoMatch />
    ) : (
      <Empty icon="event" title="No requests yet">
        Each node lists the requests since its start.
      </Empty>
    );
    const gaps = [
      missing.length > 0 && `No response from ${formatList(missing)}: the requests made there are not listed.`,
      suppressed > 0 && `The rate limit of the log has left out ${plural(suppressed, 'request')}.`,
    ].filter((gap) => gap !== false);
    return (
      <>
        {gaps.length > 0 && <Notice tone="warning">{gaps.join(' ')}</Notice>}
        <Table
          stacked
          label="Audit log"
          columns={COLUMNS}
          rows={rows}
          empty={empty}
          rowKey={({ node, requestId }) => `${node} ${requestId}`}
        />
        {rows.length > 0 && <Footer shown={rows.length} total={found.length} showMore={showMore} />}
      </>
    );
  };
  return (
    <Card flush>
      <Toolbar searchLabel="Search the audit log" kinds={KINDS} filter={filter}>
        <DownloadButton name="audit" rows={async () => (await load()).entries.filter(matches)} />
      </Toolbar>
      <Loaded resource={audit}>{renderLog}</Loaded>
    </Card>
  );
}

function Request({ entry: { operation, target } }: { entry: AuditEntry }) {
  const name = target !== null && <StrongName text={target} />;
  return (
    <>
      <Name wrap text={operation} /> {name}
    </>
  );
}

function Outcome({ entry: { kind, status } }: { entry: AuditEntry }) {
  if (status === null) return <Status tone="neutral">Unknown</Status>;
  if (kind === 'refusal') return <Status tone="danger">Refused ({status})</Status>;
  if (status >= 400) return <Status tone="warning">Failed ({status})</Status>;
  return <Status tone="good">{status === 202 ? 'Started' : 'Done'}</Status>;
}
