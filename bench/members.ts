/**
 * The leader's CPU time with 300 members: three daemons, and 297 light members over real libp2p.
 *
 * A light member has the links, the Raft member and the lease of a control process. `peer` is the upper limit.
 * Arguments: `--members N` (default 300), `--seconds N` (default 20), and `--parallel N` (default 8), the number of
 * members that each of two processes starts at a time. They share one thread, where hundreds of handshakes time out.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import type { Cluster } from '../chaos/process/cluster.ts';
import { run as execute } from '../chaos/process/programs.ts';
import { sleep } from '../chaos/process/wait.ts';
import type { ClusterView } from '../src/api/admin.ts';
import { retryUntil } from '../src/base/index.ts';
import { systemClock } from '../src/daemon/clock.ts';
import { nodePaths } from '../src/daemon/layout.ts';
import type { BenchResult } from './main.ts';
import type { Order } from './members/process.ts';
import { cpuSeconds } from './support/cpu.ts';
import { interruptible } from './support/interruptible.ts';
import { inDirectory, stopServer, withCluster } from './support/processes.ts';

const DAEMONS = 3;
const PROCESSES = 2;
const MAX_LEADER_CORES = 0.5;
const SETTLE_MS = 3000;
const RECOVERY_MS = 45_000;

interface Plan {
  /** The numbers in the names of the light members. */
  readonly numbers: readonly number[];
  readonly seconds: number;
  readonly parallel: number;
}

export async function run(args: readonly string[]): Promise<BenchResult[]> {
  const options = {
    members: { type: 'string', default: '300' },
    seconds: { type: 'string', default: '20' },
    parallel: { type: 'string', default: '8' },
  } as const;
  const { values } = parseArgs({ args: [...args], options });
  const numbers = Array.from({ length: Number(values.members) - DAEMONS }, (_, place) => place + 1);
  const children = Array.from({ length: PROCESSES }, () => fork(join(import.meta.dirname, 'members/process.ts')));
  return interruptible(({ atEnd, signal }) => {
    for (const child of children) atEnd(() => stopServer(child));
    const interrupted = once(signal, 'abort').then(() => Promise.reject(signal.reason));
    const body = (cluster: Cluster) =>
      joinAndMeasure(cluster, children, {
        numbers,
        seconds: Number(values.seconds),
        parallel: Number(values.parallel),
      });
    return inDirectory((directory) => withCluster(directory, (cluster) => Promise.race([body(cluster), interrupted])));
  });
}

async function joinAndMeasure(cluster: Cluster, children: ChildProcess[], { numbers, seconds, parallel }: Plan) {
  const orderAll = (order: (place: number) => Order) =>
    Promise.all(children.map((child, place) => send(child, order(place))));
  const configFile = nodePaths(cluster.directory, cluster.nodes[0]!.name).config;
  const share = (place: number) => numbers.filter((_, index) => index % PROCESSES === place);
  await orderAll((place) => ({ type: 'join', configFile, numbers: share(place) }));
  process.stdout.write(`${numbers.length} light members have joined\n`);
  const began = performance.now();
  await orderAll(() => ({ type: 'start', parallel }));
  const started = result('all light members have a lease after', (performance.now() - began) / 1000, null, 's');
  await sleep(SETTLE_MS);
  const lapses = async () => (await orderAll(() => ({ type: 'lapses' }))).reduce((sum, count) => sum + count);
  const before = await lapses();
  const measured = await measure(cluster, seconds);
  const lapsed = result('leases that lapsed', (await lapses()) - before, null, 'leases');
  return [started, ...measured, lapsed, await restartLeader(cluster)];
}

/** Kills the leader and starts it again, so that all members change their leader and then dial one voter at once. */
async function restartLeader(cluster: Cluster): Promise<BenchResult> {
  const status = async (node: string) => (await cluster.admin(node).call('GET', '/v1/cluster')) as ClusterView;
  const { leader, nodes } = await status('n1');
  cluster.signal(leader!, 'SIGKILL');
  await sleep(SETTLE_MS);
  const began = performance.now();
  await cluster.up();
  const hasRecovered = await retryUntil({ clock: systemClock, timeoutMs: RECOVERY_MS, intervalMs: 500 }, async () => {
    const metrics = await execute('curl', [
      '-s',
      '--unix-socket',
      cluster.node(leader!).adminSocket,
      'localhost/metrics',
    ]);
    const links = metrics.match(/^archipelago_link_up.*"control".* 1$/gm)?.length;
    return links === nodes.length - 1 && (await status(leader!)).nodes.every(({ lease }) => lease);
  });
  if (!hasRecovered) throw new Error(`the members have not reconnected to ${leader}`);
  return result('a killed leader has all links again after', (performance.now() - began) / 1000, null, 's');
}

async function measure(cluster: Cluster, seconds: number): Promise<BenchResult[]> {
  const status = async () => (await cluster.jsonVia('n1', 'cluster', 'status')) as ClusterView;
  const { leader, term } = await status();
  const controlSeconds = () => cluster.nodes.map(({ pid }) => cpuSeconds(pid));
  const [before, began] = [controlSeconds(), performance.now()];
  await sleep(seconds * 1000);
  const elapsed = (performance.now() - began) / 1000;
  const cores = controlSeconds().map((after, place) => (after - before[place]!) / elapsed);
  const last = await status();
  if (leader === null || last.term !== term) throw new Error('the leader changed: repeat this on an idle machine');
  return [
    result('members that are up with a lease', last.nodes.filter(({ up, lease }) => up && lease).length, null, 'nodes'),
    ...cluster.nodes.map(({ name }, place) =>
      result(
        `CPU of the control process of ${name === leader ? 'the leader' : 'a follower'}`,
        cores[place]!,
        MAX_LEADER_CORES,
        'cores',
      ),
    ),
  ];
}

function result(name: string, ours: number, limit: number | null, unit: string): BenchResult {
  const ratio = limit === null ? null : Number((ours / limit).toFixed(3));
  process.stdout.write(`${name}: ${Number(ours.toFixed(3))} ${unit}\n`);
  return { case: name, ours: Number(ours.toFixed(3)), peer: limit, ratio, unit };
}

/** Resolves to the child's response, once it has carried out the order. */
async function send(child: ChildProcess, order: Order): Promise<number> {
  const done = new AbortController();
  const exited = once(child, 'exit', done).then(() => {
    throw new Error(`a process of light members exited during '${order.type}'`);
  });
  child.send(order);
  const [count] = await Promise.race([once(child, 'message'), exited]).finally(() => done.abort());
  return count as number;
}
