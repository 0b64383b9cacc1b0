/** The cards of the busiest volumes, the nodes and their gateways. */
import type { NodeView, Rates, VolumeRates } from '../../../../../api/admin.ts';
import {
  formatCount,
  formatLatency,
  formatList,
  formatRate,
  formatThroughput,
  plural,
} from '../../../../web/format.ts';
import { cluster, connection, load } from '../../stream.ts';
import { Badge, Button, Card, type Column, Empty, meanLatencyMs, Name, Table } from '../../ui.ts';
import { Gateways } from '../nodes/gateways.tsx';
import { byImportance } from '../nodes/selection.ts';
import { NodeState } from '../nodes/state.tsx';

const MAX_VOLUMES = 6;
const MAX_NODES = 8;

function rateColumns<Row>(ratesOf: (row: Row) => Rates | undefined): Column<Row>[] {
  const cell = (format: (rates: Rates) => string) => (row: Row) => {
    const rates = ratesOf(row);
    return rates === undefined ? '–' : format(rates);
  };
  return [
    { header: 'IOPS', kind: 'number', cell: cell((rates) => formatRate(rates.readIops + rates.writeIops)) },
    {
      header: 'Throughput',
      kind: 'number',
      hide: 'narrow',
      cell: cell((rates) => formatThroughput(rates.readBytesPerSecond + rates.writeBytesPerSecond)),
    },
    { header: 'Latency', kind: 'number', cell: cell((rates) => formatLatency(meanLatencyMs(rates))) },
  ];
}

const VOLUME_COLUMNS: Column<VolumeRates>[] = [
  { header: 'Volume', kind: 'main', cell: ({ id, name }) => <Name text={name} href={`#/volumes/${id}`} /> },
  { header: 'Owner', cell: ({ owner }) => <Name text={owner ?? '–'} /> },
  { header: 'Clients', kind: 'number', hide: 'narrow', cell: ({ clients }) => formatCount(clients) },
  ...rateColumns((volume: VolumeRates) => volume),
];

export function BusiestVolumes() {
  const view = load.value;
  const empty =
    view === null || view.missing.length > 0 ? (
      <Empty title={view === null && connection.value !== 'cut' ? 'Measuring…' : 'No load is known'} />
    ) : (
      <Empty icon="volume" title="No client is attached">
        The page of each volume has the commands that connect QEMU, libvirt or a host to it.
      </Empty>
    );
  const actions = (
    <Button kind="quiet" small href="#/volumes">
      All volumes
    </Button>
  );
  return (
    <Card title="Busiest volumes" actions={actions} flush>
      <Table
        label="Busiest volumes"
        columns={VOLUME_COLUMNS}
        rows={view?.volumes.slice(0, MAX_VOLUMES) ?? []}
        rowKey={({ id }) => id}
        empty={empty}
      />
      {view !== null && view.missing.length > 0 && (
        <p class="card-footer">The load figures lack the clients of {formatList(view.missing)}.</p>
      )}
    </Card>
  );
}

export function ActiveGateways() {
  const nodes = cluster.value?.nodes.filter(({ probes }) => probes?.gateway.state !== 'off') ?? [];
  return nodes.some(({ probes }) => probes !== undefined) && <Gateways nodes={nodes} pageRows={MAX_NODES} />;
}

export function Nodes() {
  const { nodes = [], leader, quorum } = cluster.value ?? {};
  const rates = new Map(load.value?.nodes.map((node) => [node.name, node]));
  const role = ({ name, role, up }: NodeView) =>
    name === leader && quorum && up ? <Badge tone="info">Leader</Badge> : role === 'learner' && <Badge>Learner</Badge>;
  const [iops, throughput, latency] = rateColumns(({ name }: NodeView) => rates.get(name));
  const columns: Column<NodeView>[] = [
    {
      header: 'Node',
      kind: 'main',
      cell: (node) => (
        <div class="row">
          <Name text={node.name} />
          {role(node)}
          {node.host !== undefined && node.host !== node.name && (
            <span class="name muted small" title={node.address}>
              {node.host}
            </span>
          )}
        </div>
      ),
    },
    { header: 'State', cell: (node) => <NodeState node={node} /> },
    { header: 'Volumes', kind: 'number', cell: ({ volumes }) => formatCount(volumes) },
    iops!,
    throughput!,
    { ...latency!, hide: 'narrow' },
  ];
  const omitted = nodes.length - MAX_NODES;
  const rows = omitted > 0 ? byImportance(nodes) : nodes;
  const actions = (
    <Button kind="quiet" small href="#/nodes">
      All nodes
    </Button>
  );
  return (
    <Card title="Nodes" actions={actions} flush>
      <Table
        label="Nodes"
        columns={columns}
        rows={rows.slice(0, MAX_NODES)}
        rowKey={({ name }) => name}
        empty={<Empty title="The nodes are unknown" />}
      />
      {omitted > 0 && <p class="card-footer">And {plural(omitted, 'more node')}.</p>}
    </Card>
  );
}
