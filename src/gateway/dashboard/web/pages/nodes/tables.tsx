/** The tables of the nodes. Only `Performance` is rendered again with each load sample. */
import type { ClusterView, NodeDiagnostics, NodeView, Rates } from '../../../../../api/admin.ts';
import { formatCount, formatLatency, formatList, formatRate, formatThroughput } from '../../../../web/format.ts';
import { api } from '../../api.ts';
import { useResource } from '../../resource.ts';
import { can } from '../../session.ts';
import { connection, load } from '../../stream.ts';
import { Badge, Card, type Column, Menu, Name, Table } from '../../ui.ts';
import { confirmDrain, confirmRemove, confirmTransfer, resume } from './actions.tsx';
import { NodeHost, NodeState } from './state.tsx';

const DIAGNOSTICS_EVERY_MS = 5000;
/** Each request calls all nodes, so a large cluster is measured less often. */
const DIAGNOSTICS_MS_PER_NODE = 100;

export const PAGE_NODES = 20;

interface TableProps {
  view: ClusterView;
  rows: readonly NodeView[];
}

const nameOf = ({ name }: NodeView) => name;
const NAME: Column<NodeView> = {
  header: 'Node',
  kind: 'main',
  cell: ({ name }) => <Name text={name} />,
  sortBy: nameOf,
};

export function Members({ view, rows }: TableProps) {
  const leader = view.quorum ? view.leader : null;
  const role = ({ name, role }: NodeView) =>
    name === leader ? <Badge tone="info">Leader</Badge> : role === 'voter' ? 'Voter' : 'Learner';
  const volumes = ({ name, volumes }: NodeView) => (
    <a href={`#/volumes?owner=${encodeURIComponent(name)}`} aria-label={`${formatCount(volumes)} owned by ${name}`}>
      {formatCount(volumes)}
    </a>
  );
  const clients = ({ clients }: NodeView) =>
    clients ? `${formatCount(clients.attached)} of ${formatCount(clients.limit)}` : '–';
  const hasPeers = view.nodes.length > 1;
  const actions = (node: NodeView) => {
    const mayLead = node.up && node.role === 'voter' && node.name !== leader && !node.drained;
    const mayDrain = hasPeers && can('drainNode') && (node.up || node.drained !== 'maintenance');
    const items = [
      node.drained !== undefined && can('resumeNode') && { text: 'Resume', onClick: () => resume(node) },
      mayDrain && { text: node.up ? 'Drain' : 'Start maintenance', onClick: () => confirmDrain(node) },
      mayLead && can('transferLeader') && { text: 'Make leader', onClick: () => confirmTransfer(node) },
      hasPeers && can('removeNode') && { text: 'Remove', danger: true, onClick: () => confirmRemove(node) },
    ];
    return <Menu small label={`Actions for ${node.name}`} items={items} />;
  };
  const hasZones = view.nodes.some(({ zone }) => zone !== undefined);
  // Each action needs a quorum.
  const hasActions = view.quorum && (can('drainNode') || can('removeNode'));
  const columns: (Column<NodeView> | false)[] = [
    NAME,
    {
      header: 'Host',
      cell: (node) => <NodeHost node={node} />,
      sortBy: ({ host, address }) => host ?? address ?? null,
    },
    {
      header: 'State',
      cell: (node) => <NodeState node={node} />,
      sortBy: ({ up, lease, drained }) => 2 * (+up + +lease) + +!drained,
    },
    { header: 'Role', cell: role },
    hasZones && { header: 'Zone', cell: ({ zone }) => zone ?? '–', sortBy: ({ zone }) => zone ?? null },
    { header: 'Version', cell: ({ version }) => version || '–', sortBy: ({ version }) => version },
    { header: 'Volumes', kind: 'number', cell: volumes, sortBy: ({ volumes }) => volumes },
    { header: 'Clients', kind: 'number', cell: clients, sortBy: ({ clients }) => clients?.attached ?? null },
    hasActions && { header: 'Actions', kind: 'actions', cell: actions },
  ];
  return (
    <Card title="Members" flush>
      <Table label="Members" stacked columns={columns} rows={rows} rowKey={nameOf} pageRows={PAGE_NODES} />
    </Card>
  );
}

/** A sortable column of a figure that a node may not have reported. */
function figureColumn<Source>(
  header: string,
  sources: ReadonlyMap<string, Source>,
  pick: (source: Source) => number | null,
  format: (value: number | null) => string,
): Column<NodeView> {
  const sortBy = ({ name }: NodeView) => (sources.has(name) ? pick(sources.get(name)!) : null);
  return { header, kind: 'number', sortBy, cell: (node) => format(sortBy(node)) };
}

export function Performance({ view, rows }: TableProps) {
  const everyMs = Math.max(DIAGNOSTICS_EVERY_MS, view.nodes.length * DIAGNOSTICS_MS_PER_NODE);
  const diagnostics = useResource((signal) => api('diagnostics', {}, signal), [], { everyMs });
  const isCurrent = diagnostics.error === null && connection.value === 'live';
  const measured = isCurrent ? (diagnostics.data?.nodes ?? []) : [];
  const up = new Set(view.nodes.filter((node) => node.up).map(nameOf));
  const times = new Map(measured.filter(({ name }) => up.has(name)).map((node) => [node.name, node]));
  const rates = new Map<string, Rates>(load.value?.nodes.map((node) => [node.name, node]));
  const columns = [
    NAME,
    figureColumn('Reads/s', rates, ({ readIops }) => readIops, formatRate),
    figureColumn('Writes/s', rates, ({ writeIops }) => writeIops, formatRate),
    figureColumn('Throughput', rates, (node) => node.readBytesPerSecond + node.writeBytesPerSecond, formatThroughput),
    figureColumn('p99 latency', rates, ({ p99Ms }) => p99Ms, formatLatency),
    figureColumn('Round trip', times, ({ roundTripMs }) => roundTripMs || null, formatLatency),
    figureColumn('Log sync', times, medianSyncMs, formatLatency),
  ];
  // Failed nodes have no figures, and must not fill the first pages.
  const ordered = rows.length > PAGE_NODES ? rows.toSorted((a, b) => Number(b.up) - Number(a.up)) : rows;
  // The responding node comes first.
  const origin = measured[0]?.name ?? 'the node that serves this page';
  const missing = load.value?.missing ?? [];
  return (
    <Card title="Performance" description="The I/O of the clients that are attached to each node." flush>
      <Table label="Performance" stacked columns={columns} rows={ordered} rowKey={nameOf} pageRows={PAGE_NODES} />
      <p class="card-footer">
        {missing.length > 0 && `No load report from ${formatList(missing)}. `}Round trips are measured from {origin}.
        Log sync is the median of the latest syncs of the Raft log.
      </p>
    </Card>
  );
}

function medianSyncMs({ logSyncsMs }: NodeDiagnostics): number | null {
  return logSyncsMs.toSorted((a, b) => a - b)[logSyncsMs.length >> 1] ?? null;
}
