/**
 * The time of `volume map` and `volume unmap` with the `fuse` driver, compared with another version. It needs root.
 *
 * Each version has its own cluster of one node. A round runs both commands as a shell would, once for each version, in
 * alternating order. The results are medians, after one round that fills the compile cache. `volume info` shows
 * how much of a command's time is its start.
 *
 * Arguments: `--against FOLDER`, an installed checkout, and `--rounds N` (default 21).
 */
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { Cluster } from '../chaos/process/cluster.ts';
import { run as execute, LAUNCHER } from '../chaos/process/programs.ts';
import type { BenchResult } from './main.ts';
import { figure } from './support/figures.ts';
import { inDirectory, median } from './support/processes.ts';

const MAX_RATIO = 0.5;
const STEPS = ['map', 'unmap', 'both', 'info'] as const;

interface Version {
  readonly launcher: string;
  readonly cluster: Cluster;
  readonly rounds: Record<(typeof STEPS)[number], number>[];
}

export async function run(args: readonly string[]): Promise<BenchResult[]> {
  const { values } = parseArgs({
    args: [...args],
    options: { against: { type: 'string' }, rounds: { type: 'string', default: '21' } },
  });
  const launchers = [LAUNCHER, ...(values.against ? [resolve(values.against, 'bin/archipelago.js')] : [])];
  return inDirectory(async (directory) => {
    const versions = launchers.map(
      (launcher, place): Version => ({
        launcher,
        cluster: new Cluster(join(directory, `${place}`), launcher),
        rounds: [],
      }),
    );
    try {
      for (const { cluster } of versions) {
        await cluster.up('--nodes', '1');
        await cluster.jsonVia('n1', 'volume', 'create', 'disk', '--size', '10G');
      }
      for (let round = 0; round <= Number(values.rounds); round++) {
        for (const version of round % 2 === 0 ? versions : versions.toReversed()) {
          const map = await timeCommand(version, 'map', 'disk', '--driver', 'fuse');
          const unmap = await timeCommand(version, 'unmap', 'disk');
          const info = await timeCommand(version, 'info', 'disk');
          if (round > 0) version.rounds.push({ map, unmap, both: map + unmap, info });
        }
      }
    } finally {
      for (const { cluster } of versions) await cluster.endEverything();
    }
    return STEPS.map((step) => {
      const [ours, peer = null] = versions.map(({ rounds }) => median(rounds.map((round) => round[step])));
      const bar = step === 'both' && peer !== null ? ({ of: 'ratio', limit: MAX_RATIO } as const) : null;
      return figure(step, ours!, peer, 'ms', bar);
    });
  });
}

/** Returns the milliseconds of a subcommand of `volume`. */
async function timeCommand({ launcher, cluster }: Version, ...args: string[]): Promise<number> {
  const records = `ARCHIPELAGO_MAPPED=${join(cluster.directory, 'mapped')}`;
  const command = launcher.replace(/\.js$/, '');
  const beganMs = performance.now();
  await execute('env', [records, command, 'volume', ...args, '--socket', cluster.node('n1').adminSocket]);
  return performance.now() - beganMs;
}
