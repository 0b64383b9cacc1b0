/**
 * Connections and TCP packets of an idle learner among 8 and among 16 daemons.
 *
 * `ours` is the figure with 16 daemons, and `peer` with 8. Arguments: `--seconds N` (default 10), `--nodes N` (above 8).
 */
import { parseArgs } from 'node:util';
import { Cluster } from '../chaos/process/cluster.ts';
import { run as execute } from '../chaos/process/programs.ts';
import { sleep } from '../chaos/process/wait.ts';
import type { ClusterView } from '../src/api/admin.ts';
import { retryUntil } from '../src/base/index.ts';
import { systemClock } from '../src/daemon/clock.ts';
import { DEFAULT_TIMING } from '../src/net/index.ts';
import type { BenchResult } from './main.ts';
import { interruptible } from './support/interruptible.ts';
import { inDirectory } from './support/processes.ts';

const VOTERS = 7;

/** Returns the established connections of these processes, and the packets that they have sent and received. */
async function countTraffic(pids: readonly number[]): Promise<{ connections: number; packets: number }> {
  const lines = (await execute('ss', ['-tinpHO', 'state', 'established'])).split('\n');
  const own = lines.filter((line) => pids.some((pid) => line.includes(`pid=${pid},`)));
  const counts = own.flatMap((line) => [...line.matchAll(/ segs_(?:in|out):(\d+)/g)]);
  return { connections: own.length, packets: counts.reduce((sum, [, count]) => sum + Number(count), 0) };
}

async function grow(cluster: Cluster, size: number): Promise<void> {
  for (let count = cluster.nodes.length; count < size; count++) {
    const { token } = (await cluster.admin('n1').call('POST', '/v1/invitations', {})) as { token: string };
    await cluster.json('cluster', 'join', token, '--name', `n${count + 1}`, '--data', cluster.directory);
  }
  await cluster.up();
}

async function measure(cluster: Cluster, seconds: number): Promise<{ connections: number; packets: number }> {
  const pids = await retryUntil({ clock: systemClock, timeoutMs: 120_000, intervalMs: 1000 }, async () => {
    const { nodes } = (await cluster.jsonVia('n1', 'cluster', 'status')) as ClusterView;
    const isSettled =
      nodes.every(({ lease }) => lease) && nodes.filter(({ role }) => role === 'voter').length === VOTERS;
    return isSettled && nodes.find(({ role }) => role === 'learner')?.pids;
  });
  if (!pids) throw new Error('the cluster has not settled at seven voters');
  const processes = [pids.control ?? [], pids.data].flat();
  await sleep(DEFAULT_TIMING.idleMs * 1.5);
  const before = await countTraffic(processes);
  await sleep(seconds * 1000);
  const after = await countTraffic(processes);
  const { connections } = after;
  // The counters of a connection end with it.
  if (connections !== before.connections) throw new Error('the links have changed: repeat this on an idle machine');
  const packets = (after.packets - before.packets) / seconds;
  process.stdout.write(`${cluster.nodes.length} daemons: ${connections} connections, ${packets} packets/s\n`);
  return { connections, packets };
}

export async function run(args: readonly string[]): Promise<BenchResult[]> {
  const options = { seconds: { type: 'string', default: '10' }, nodes: { type: 'string', default: '16' } } as const;
  const { values } = parseArgs({ args: [...args], options });
  const compare = async (directory: string, signal: AbortSignal) => {
    const cluster = new Cluster(directory);
    await cluster.up('--nodes', String(VOTERS));
    try {
      const measureWith = async (size: number) => {
        signal.throwIfAborted();
        await grow(cluster, size);
        return measure(cluster, Number(values.seconds));
      };
      const small = await measureWith(VOTERS + 1);
      const large = await measureWith(Number(values.nodes));
      return (['connections', 'packets'] as const).map((figure) => ({
        case: `${figure} of an idle learner`,
        ours: large[figure],
        peer: small[figure],
        ratio: Number((large[figure] / small[figure]).toFixed(3)),
        unit: figure === 'packets' ? 'packets/s' : 'connections',
      }));
    } finally {
      await cluster.endEverything();
    }
  };
  return interruptible(({ signal }) => inDirectory((directory) => compare(directory, signal)));
}
