/**
 * The leader's frames among 300 simulated nodes with 2,700 writers.
 *
 * All nodes start at once, a zone dies, and voters die one by one. The full size needs 5 GB and 15 CPU minutes.
 * Arguments: `[NODES [WRITERS [VOTER_DEATHS [SEED]]]]`.
 */
import { MAX_FRAME_RATE } from '../chaos/sim/cloud/simulation.ts';
import { runCloudInThread } from '../chaos/sim/cloud/thread.ts';
import type { BenchResult } from './main.ts';

export async function run(args: readonly string[]): Promise<BenchResult[]> {
  const [nodes = 300, writers = 9 * nodes, voterDeaths = 4, seed = 1] = args.map(Number);
  const row = (name: string, ...cells: string[]) =>
    console.log(name.padEnd(26) + cells.map((cell) => cell.padStart(15)).join(''));
  row('phase', 'simulated s', 'running nodes', 'sent/s/node', 'both ways');
  const results: BenchResult[] = [];
  await runCloudInThread(
    seed,
    { nodes, writers, voterDeaths },
    ({ name, seconds, runningNodes, sentRate, frameRate }) => {
      row(name, seconds.toFixed(1), String(runningNodes), sentRate.toFixed(1), frameRate.toFixed(1));
      results.push({ case: name, ours: sentRate, peer: null, ratio: null, unit: 'sent/s/node' });
    },
  );
  console.log(`No violation, and no running node lost its lease. The limit is ${MAX_FRAME_RATE} sent/s/node.`);
  return results;
}
