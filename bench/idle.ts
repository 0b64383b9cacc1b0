/**
 * Idle cost of three nodes: memory (PSS, with children) and CPU over a minute, the time to the first read, and the CPU
 * time of a command.
 *
 * `ours` is the measurement, and `peer` its upper limit. The command's peer is an empty Node.js. A process that has
 * filled the compile cache is larger, so run this twice after a change of the sources. Argument: `--seconds N` (default 60).
 */
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { Cluster, type NodeEntry } from '../chaos/process/cluster.ts';
import { run as execute, LAUNCHER } from '../chaos/process/programs.ts';
import { sleep } from '../chaos/process/wait.ts';
import type { BenchResult } from './main.ts';
import { cpuSeconds, exitedChildrenCpuSeconds } from './support/cpu.ts';
import { middlePair, type Pair } from './support/figures.ts';
import { pssMib } from './support/memory.ts';
import { inDirectory } from './support/processes.ts';

const BARS = { pssMib: 150, cpuPercent: 2, startSeconds: 5 };
/** By then, each process has made the single compaction that follows its start. */
const SETTLE_SECONDS = 30;
const COMMAND_ROUNDS = 3;
/** The CPU time of exited children has a resolution of 10 ms. */
const RUNS_PER_ROUND = 10;

/** Returns the processes of a node. Its control process is their process group leader. */
function pidsOf(node: NodeEntry): number[] {
  const pids: number[] = [];
  for (const file of globSync('/proc/[0-9]*/stat')) {
    try {
      const text = readFileSync(file, 'latin1');
      const fields = text.slice(text.lastIndexOf(')') + 2).split(' ');
      if (Number(fields[2]) === node.pid) pids.push(Number(file.split('/')[2]));
    } catch {
      // The process exited during the scan.
    }
  }
  return pids;
}

const sum = (values: readonly number[]) => values.reduce((total, value) => total + value, 0);

async function cpuMsOfRuns(command: () => Promise<unknown>): Promise<number> {
  const before = exitedChildrenCpuSeconds();
  for (let count = 0; count < RUNS_PER_ROUND; count++) await command();
  return ((exitedChildrenCpuSeconds() - before) * 1000) / RUNS_PER_ROUND;
}

async function measureCommand(cluster: Cluster): Promise<Pair> {
  const list = () => execute(process.execPath, [LAUNCHER, 'volume', 'ls', '--socket', cluster.node('n1').adminSocket]);
  // The first run fills the compile cache.
  await list();
  const pairs: Pair[] = [];
  for (let round = 0; round < COMMAND_ROUNDS; round++)
    pairs.push({
      ours: await cpuMsOfRuns(list),
      peer: await cpuMsOfRuns(() => execute(process.execPath, ['-e', '0'])),
    });
  return middlePair(pairs);
}

export async function run(args: readonly string[]): Promise<BenchResult[]> {
  const { values } = parseArgs({ args: [...args], options: { seconds: { type: 'string', default: '60' } } });
  const seconds = Number(values.seconds);
  await execute('sh', [join(LAUNCHER, '../../scripts/build-trim.sh')]);
  return inDirectory(async (directory) => {
    const cluster = new Cluster(directory);
    const began = performance.now();
    await cluster.up();
    await execute('qemu-io', ['-f', 'raw', '-r', '-c', 'read 0 4k', cluster.uri('first', 'n1')]);
    const startSeconds = (performance.now() - began) / 1000;
    try {
      await sleep(Math.min(SETTLE_SECONDS, seconds) * 1000);
      const before = cluster.nodes.map((node) => sum(pidsOf(node).map(cpuSeconds)));
      await sleep(seconds * 1000);
      const cpu = cluster.nodes.map(
        (node, place) => ((sum(pidsOf(node).map(cpuSeconds)) - (before[place] as number)) / seconds) * 100,
      );
      const pss = cluster.nodes.map((node) => sum(pidsOf(node).map(pssMib)));
      const command = await measureCommand(cluster);
      const result = (name: string, ours: number, bar: number, unit: string): BenchResult => ({
        case: name,
        ours: Number(ours.toFixed(2)),
        peer: bar,
        ratio: Number((ours / bar).toFixed(3)),
        unit,
      });
      return [
        result('first served read after up', startSeconds, BARS.startSeconds, 's'),
        ...cluster.nodes.flatMap(({ name }, place) => [
          result(`${name}: memory (PSS)`, pss[place] as number, BARS.pssMib, 'MiB'),
          result(`${name}: CPU`, cpu[place] as number, BARS.cpuPercent, '% of a core'),
        ]),
        result('volume ls: CPU time', command.ours, command.peer, 'ms'),
      ];
    } finally {
      await cluster.down();
    }
  });
}
