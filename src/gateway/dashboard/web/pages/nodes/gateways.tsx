/** The object gateways of the nodes, and the object index behind them. */
import type { NodeView } from '../../../../../api/admin.ts';
import type { GatewayProbe, IndexProbe } from '../../../../../api/probes.ts';
import { formatRate, sentence } from '../../../../web/format.ts';
import { isStatusCurrent } from '../../live-health.ts';
import { cluster } from '../../stream.ts';
import { Card, type Column, Name, Status, Table, type Tone } from '../../ui.ts';

const UNKNOWN = ['neutral', 'Unknown'] as const;

const GATEWAY_STATES: Record<GatewayProbe['state'], readonly [Tone, string]> = {
  off: ['neutral', 'Off'],
  starting: ['info', 'Starting'],
  serving: ['good', 'Serving'],
  hung: ['danger', 'Unresponsive'],
  'crash-looping': ['danger', 'Crashing'],
  'cannot-listen': ['danger', 'Cannot listen'],
};

const INDEX_STATES: Record<IndexProbe['state'], readonly [Tone, string]> = {
  unused: ['neutral', 'Not in use'],
  idle: ['good', 'Idle'],
  serving: ['good', 'Serving'],
  unknown: UNKNOWN,
  'no-owner': ['danger', 'No owner'],
  hung: ['danger', 'Unresponsive'],
  failing: ['danger', 'Failing'],
  damaged: ['danger', 'Damaged'],
};

const gatewayOf = ({ probes }: NodeView) => (isStatusCurrent.value ? probes?.gateway : undefined);

function stateOf(node: NodeView): readonly [Tone, string] {
  const gateway = gatewayOf(node);
  if (gateway?.state === 'serving' && gateway.notReady !== undefined) return ['danger', 'Not ready'];
  return (gateway && GATEWAY_STATES[gateway.state]) ?? UNKNOWN;
}

function stateCell(node: NodeView) {
  const [tone, text] = stateOf(node);
  const error = gatewayOf(node)?.error ?? gatewayOf(node)?.notReady;
  return (
    <span title={error && sentence(error)}>
      <Status tone={tone}>{text}</Status>
    </span>
  );
}

function processesCell(node: NodeView): string {
  const gateway = gatewayOf(node);
  return gateway && gateway.state !== 'off' ? `${gateway.servingProcesses} of ${gateway.processes}` : '–';
}

function rateColumn(header: string, field: 'requestsPerSecond' | 'errorsPerSecond'): Column<NodeView> {
  const sortBy = (node: NodeView) => gatewayOf(node)?.[field] ?? null;
  return { header, kind: 'number', sortBy, cell: (node) => formatRate(sortBy(node)) };
}

const COLUMNS: Column<NodeView>[] = [
  { header: 'Node', kind: 'main', cell: ({ name }) => <Name text={name} />, sortBy: ({ name }) => name },
  { header: 'State', cell: stateCell, sortBy: (node) => stateOf(node)[1] },
  { header: 'URL', hide: 'medium', cell: ({ probes }) => probes?.gateway.url ?? '–' },
  { header: 'Processes', kind: 'number', cell: processesCell },
  rateColumn('Requests/s', 'requestsPerSecond'),
  rateColumn('5xx errors/s', 'errorsPerSecond'),
];

export function Gateways({ nodes, pageRows }: { nodes: readonly NodeView[]; pageRows: number }) {
  const isFailing = (node: NodeView) => Number(stateOf(node)[0] === 'danger');
  const rows = nodes.length > pageRows ? nodes.toSorted((a, b) => isFailing(b) - isFailing(a)) : nodes;
  const isOff = nodes.every(({ probes }) => probes?.gateway.state === 'off');
  const description = isOff && 'A gateway starts once an account exists, on each node that has objects.listen.';
  return (
    <Card title="Object gateways" description={description} flush>
      <Table
        label="Object gateways"
        stacked
        columns={COLUMNS}
        rows={rows}
        rowKey={({ name }) => name}
        pageRows={pageRows}
      />
      <IndexState />
    </Card>
  );
}

function IndexState() {
  const index = isStatusCurrent.value ? cluster.value?.objectIndex : undefined;
  const [tone, text] = (index && INDEX_STATES[index.state]) ?? UNKNOWN;
  return (
    <div class="card-footer">
      <p class="row">
        Object index{index?.node && ` on ${index.node}`}: <Status tone={tone}>{text}</Status>
        {index?.error && sentence(index.error)}
      </p>
    </div>
  );
}
