/**
 * Thousands of VMs on three nodes: the cost per VM at one 4 KiB write per second, and drain, pause and failover.
 *
 * The benchmark first clones one image into the VMs' disks and into additional unused ones, and measures a clone, a
 * listing and a GC cycle at that size. The VMs' clients are spread round-robin over the nodes. All start writing at
 * once, and other writers saturate the disk for a while. Then one node is drained, the data process of a second is
 * paused, both processes of the third are paused, and the first is killed, after which its VMs restart elsewhere.
 * Finally the disks of a third of the VMs are removed.
 *
 * Arguments: `--machines N` (default 2700); `--disks N` (default 10000); `--seconds N` of writing before each step
 * (default 20).
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import type { Cluster } from '../chaos/process/cluster.ts';
import { volumePath } from '../chaos/process/raw-admin.ts';
import { sleep } from '../chaos/process/wait.ts';
import { nodePaths } from '../src/daemon/layout.ts';
import { groupMembers, readPidFile } from '../src/daemon/processes.ts';
import { DATA_PID_FILE } from '../src/daemon/start-checks.ts';
import type { BenchResult } from './main.ts';
import { Fleet, forEach } from './scale/fleet.ts';
import { type Host, Machines } from './scale/machines.ts';
import { saturate } from './scale/saturation.ts';
import { cpuSeconds } from './support/cpu.ts';
import { figure, note, percentile } from './support/figures.ts';
import { pssMib } from './support/memory.ts';
import { inDirectory, withCluster } from './support/processes.ts';

const ATTACHING = 64;
/** The volume counts of the first measurements. */
const FIRST = [100, 1000];
const SERVED_WITHIN_MS = 20_000;
const PATIENCE_MS = 90_000;
const LOOK_MS = 100;

export async function run(args: readonly string[]): Promise<BenchResult[]> {
  const number = (value: number) => ({ type: 'string', default: String(value) }) as const;
  const { values } = parseArgs({
    args: [...args],
    options: { machines: number(2700), disks: number(10_000), seconds: number(20) },
  });
  const [machines, disks, seconds] = [values.machines, values.disks, values.seconds].map(Number) as [
    number,
    number,
    number,
  ];
  return inDirectory((directory) =>
    withCluster(directory, (cluster) => measure(cluster, machines, disks, seconds * 1000)),
  );
}

async function measure(cluster: Cluster, count: number, disks: number, restMs: number): Promise<BenchResult[]> {
  const results: BenchResult[] = [];
  const tell = (name: string, value: number, unit: string, limit?: number) =>
    results.push(figure(name, value, null, unit, limit === undefined ? null : { of: 'ours', limit }));
  const pids = () =>
    cluster.nodes.filter((_, place) => hosts[place]?.isUp).flatMap(({ name }) => groupMembers(cluster.daemon(name)));
  const cpuMs = () => pids().reduce((sum, pid) => sum + cpuSeconds(pid) * 1000, 0);
  const memoryKib = () => pids().reduce((sum, pid) => sum + pssMib(pid) * 1024, 0);
  const hosts: Host[] = cluster.names.map((name) => ({
    name,
    uri: (volume) => cluster.uri(volume, name),
    isUp: true,
  }));

  const fleet = new Fleet(cluster, cpuMs);
  await fleet.makeImage();
  for (const size of [...FIRST.filter((size) => size < count), count, disks])
    if (size > fleet.names.length) results.push(...(await fleet.grow(size)));
  const volumes = fleet.names.slice(0, count);

  const machines = new Machines(volumes, hosts);
  const unusedKib = memoryKib();
  await machines.attach(ATTACHING);
  const idleKib = memoryKib();
  const lost = lossesOfLeases(cluster);
  const term = await termOf(cluster);
  machines.begin();
  await sleep(restMs);
  tell('leases lost when all begin to write', lost(), '', 0);
  tell('elections meanwhile', (await termOf(cluster)) - term, '', 0);

  machines.tookMs = [];
  const from = { cpuMs: cpuMs(), ms: performance.now() };
  await sleep(restMs);
  tell('a write, p50', percentile(machines.tookMs, 50), 'ms');
  tell('a write, p99', percentile(machines.tookMs, 99), 'ms');
  tell('processor time of all nodes', (cpuMs() - from.cpuMs) / (performance.now() - from.ms), 'cores');
  tell('memory for a machine that writes', (memoryKib() - idleKib) / count, 'KiB', 100);
  tell('the same, with what its open disk takes while it is idle', (memoryKib() - unusedKib) / count, 'KiB');

  const { bytesPerSecond, changesMs } = await saturate(cluster, restMs / 1000);
  tell('what greedy guests write beside them', bytesPerSecond / 2 ** 20, 'MiB/s');
  tell('a change of the registry meanwhile, the slowest', Math.max(...changesMs), 'ms');
  tell('leases lost, and elections', lost() + (await termOf(cluster)) - term, '', 0);

  const [first, second, third] = hosts as [Host, Host, Host];
  const { moved } = await cluster.admin('n1').call<{ moved: number }>('POST', '/v1/node/drain', { node: second.name });
  tell(`volumes that the drain of ${second.name} has moved`, moved, '');

  const stop = async (host: Host, what: string, pid: number, signal: NodeJS.Signals) => {
    lost();
    const stoppedMs = performance.now();
    process.kill(pid, signal);
    host.isUp = false;
    // The VMs at a paused node wait for it.
    await served(machines, stoppedMs, signal === 'SIGSTOP' ? host : null);
    tell(`all are served after ${signal} of ${what}`, performance.now() - stoppedMs, 'ms', SERVED_WITHIN_MS);
    tell('leases lost by others', lost(host), '', 0);
    if (signal !== 'SIGSTOP') return;
    process.kill(pid, 'SIGCONT');
    host.isUp = true;
    await sleep(restMs);
  };
  const data = readPidFile(join(nodePaths(cluster.directory, third.name).directory, DATA_PID_FILE))!.pid;
  await stop(third, `the data process of ${third.name}`, data, 'SIGSTOP');
  await stop(first, first.name, -cluster.daemon(first.name).pid, 'SIGSTOP');
  await stop(second, second.name, -cluster.daemon(second.name).pid, 'SIGKILL');
  tell('clients that a living node has refused or cut off', machines.refusals.length, '', 0);
  for (const reason of new Set(machines.refusals)) note(reason);
  await machines.end();

  const removed = volumes.filter((_, place) => place % hosts.length === 0);
  const usedMs = cpuMs();
  await forEach(removed, (name) => cluster.admin('n1').call('DELETE', volumePath(name)));
  tell(
    `one of ${removed.length} removals, with all the others open`,
    (cpuMs() - usedMs) / removed.length,
    'ms of CPU',
    3,
  );
  return results;
}

async function termOf(cluster: Cluster): Promise<number> {
  return (await cluster.admin('n1').call<{ term: number }>('GET', '/v1/cluster')).term;
}

/** Returns a function that counts the leases that have expired since its last call, except those of one host. */
function lossesOfLeases(cluster: Cluster): (except?: Host) => number {
  const expiries = () =>
    cluster.nodes
      .flatMap(({ name }) => readFileSync(nodePaths(cluster.directory, name).log, 'latin1').split('\n'))
      .filter((line) => line.includes('a lease has expired'));
  let known = expiries();
  return (except) => {
    const before = known;
    known = expiries();
    return known.filter((line) => !before.includes(line) && JSON.parse(line).expired !== except?.name).length;
  };
}

/** Waits until all VMs are served again, except those of one host. */
async function served(machines: Machines, sinceMs: number, but: Host | null): Promise<void> {
  const deadlineMs = performance.now() + PATIENCE_MS;
  for (let waiting = machines.waitingSince(sinceMs, but); waiting > 0; waiting = machines.waitingSince(sinceMs, but)) {
    if (performance.now() > deadlineMs) return note(`${waiting} machines still wait`);
    await sleep(LOOK_MS);
  }
}
