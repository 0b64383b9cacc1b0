/**
 * Latency of a repeated Ganeti `attach`, which Ganeti runs before almost every disk operation.
 *
 * The peers are `archipelago volume uri`, which prints the same URI, and an empty Python program, which is the lower
 * bound for any provider. The three alternate for `--runs N` (default 100), and the results are medians.
 */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { run as runProgram } from '../chaos/process/programs.ts';
import type { BenchResult } from './main.ts';
import { type Bar, figure, percentile } from './support/figures.ts';
import { inDirectory, withCluster } from './support/processes.ts';

const DISK = 'disk';
/** The target on an idle machine. */
const BAR: Bar = { of: 'ours', limit: 50 };

export async function run(args: readonly string[]): Promise<BenchResult[]> {
  const { values } = parseArgs({ args: [...args], options: { runs: { type: 'string', default: '100' } } });
  return inDirectory((directory) =>
    withCluster(directory, async (cluster) => {
      process.env['ARCHIPELAGO_MAPPED'] = join(directory, 'mapped');
      process.env['VOL_NAME'] = DISK;
      mkdirSync(join(directory, 'mapped'));
      await cluster.jsonVia('n1', 'volume', 'create', DISK, '--size', '1G');
      await cluster.jsonVia('n1', 'ganeti', 'install', '--dir', directory);
      const attach = join(directory, 'archipelago/attach');
      try {
        await runProgram(attach, []);
        const [attached, printed, empty]: number[][] = [[], [], []];
        for (let left = Number(values.runs); left > 0; left--) {
          attached!.push(await timed(() => runProgram(attach, [])));
          printed!.push(await timed(() => cluster.jsonVia('n1', 'volume', 'uri', DISK)));
          empty!.push(await timed(() => runProgram('/usr/bin/python3', ['-IS', '-c', ''])));
        }
        const median = (values: number[]) => percentile(values, 50);
        return [
          figure('attach, beside `volume uri`', median(attached!), median(printed!), 'ms', BAR),
          figure('attach, beside an empty program', median(attached!), median(empty!), 'ms', null),
        ];
      } finally {
        await runProgram(join(directory, 'archipelago/detach'), []);
      }
    }),
  );
}

async function timed(work: () => Promise<unknown>): Promise<number> {
  const beganMs = performance.now();
  await work();
  return performance.now() - beganMs;
}
