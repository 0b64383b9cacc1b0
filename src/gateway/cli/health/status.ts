/** `archipelago status`, `cluster status` and `node ls`. */
import { type Command, Option } from 'commander';
import type { NodeView } from '../../../api/admin.ts';
import { lazyRequest } from '../../../api/client/lazy-request.ts';
import type { AssessedCluster } from '../../../api/cluster.ts';
import { table } from '../../../terminal/output.ts';
import { addLeaf, type CliSession, type CommandContext } from '../leaf.ts';
import { clusterReport } from '../views.ts';
import { briefClusterReport, MAX_LISTED_NODES } from './large-cluster.ts';

/** A paused node accepts connections, but never responds. */
const RESPONSE_TIMEOUT_MS = 20_000;

export async function fetchAssessedCluster({ client }: CommandContext<object>): Promise<AssessedCluster> {
  const node = await client();
  return lazyRequest(() => node, { timeoutMs: RESPONSE_TIMEOUT_MS })('clusterStatus');
}

/** `parent` is the program or its `cluster` group. */
export function addStatusCommand(parent: Command, session: CliSession): void {
  const name = parent.parent === null ? 'status' : 'cluster status';
  addLeaf<{ all?: true }>(parent, session, {
    usage: 'status',
    summary: 'Show cluster health: nodes, leader, quorum and store',
    details:
      'Also works without a quorum. Unlike `health`, it exits with status 0 whatever it finds. ' +
      `With more than ${MAX_LISTED_NODES} nodes, it lists the voters, some learners ` +
      'that have a problem, and the totals of each zone. The JSON always has all nodes.',
    options: [new Option('--all', 'list every node of a large cluster')],
    examples: [name, `${name} --all`, `${name} --node n2 --json`],
    async run(call) {
      const view = await fetchAssessedCluster(call);
      const report = call.options.all ? clusterReport : briefClusterReport;
      return { json: view, text: report(view) };
    },
  });
}

export function addNodeList(node: Command, session: CliSession): void {
  addLeaf(node, session, {
    usage: 'ls',
    summary: 'List the nodes with their hosts, states and versions',
    details: 'Also works without a quorum.',
    examples: ['node ls', 'node ls --json'],
    async run({ client }) {
      const request = lazyRequest(client, { timeoutMs: RESPONSE_TIMEOUT_MS });
      const { nodes, leader, quorum } = await request('clusterStatus');
      return { json: nodes, text: nodeTable(nodes, quorum ? leader : null) };
    },
  });
}

function nodeTable(nodes: readonly NodeView[], leader: string | null): string {
  const columns: Record<string, (node: NodeView) => string | undefined> = {
    NODE: ({ name }) => name,
    HOST: ({ host }) => host,
    ADDRESS: ({ address }) => address,
    ...(nodes.some(({ zone }) => zone !== undefined) && { ZONE: ({ zone }: NodeView) => zone }),
    ROLE: ({ name, role }) => (name === leader ? 'leader' : role),
    STATE: stateOf,
    VOLUMES: ({ volumes }) => String(volumes),
    GATEWAY: ({ probes }) => probes?.gateway.state,
    VERSION: ({ version }) => version,
  };
  const rows = nodes.map((node) => Object.values(columns).map((cell) => cell(node) || '-'));
  return table(Object.keys(columns), rows, ['VOLUMES'], ['VOLUMES', 'GATEWAY', 'ADDRESS', 'VERSION', 'ZONE']);
}

/** The result has no spaces, so that `awk` can split a row. */
function stateOf({ up, lease, slow, drained }: NodeView): string {
  const states = [up ? 'up' : 'down'];
  if (slow) states.push('slow');
  else if (up && !lease) states.push('no-lease');
  if (drained !== undefined) states.push(drained === 'maintenance' ? drained : 'drained');
  return states.join();
}
