/**
 * NBD performance of this checkout, compared with another installed checkout: `npm run bench -- versions FOLDER`.
 *
 * The loads are those of `nbd`, and the order of the two versions alternates. Arguments: `--seconds N` per run (default
 * 3), `--turns N` (default 5), `--load TEXT` for the loads whose names contain TEXT.
 */
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import type { BenchResult } from './main.ts';
import { fill, fio, LOADS, makeVolume, ownedByFirst } from './nbd.ts';
import { BenchCluster, run as execute, inDirectory, median } from './support/processes.ts';

const PLACES = [
  { name: 'owner', node: 0 },
  { name: 'forwarded', node: 1 },
] as const;

export async function run(args: readonly string[]): Promise<BenchResult[]> {
  const options = {
    seconds: { type: 'string', default: '3' },
    turns: { type: 'string', default: '5' },
    load: { type: 'string', default: '' },
  } as const;
  const { values, positionals } = parseArgs({ args: [...args], options, allowPositionals: true });
  const [folder] = positionals;
  if (folder === undefined) throw new Error('name the folder of the other checkout');
  return inDirectory(async (directory) => {
    const ours = new BenchCluster(join(directory, 'ours'));
    const theirs = new BenchCluster(join(directory, 'theirs'), join(resolve(folder), 'bin/archipelago.js'));
    try {
      for (const cluster of [ours, theirs]) {
        await cluster.up();
        await makeVolume(cluster, 'disk');
        await fill(cluster.uri(0, 'disk'));
      }
      const loads = LOADS.filter(({ name }) => name.includes(values.load));
      return await measure(ours, theirs, loads, Number(values.seconds), Number(values.turns));
    } finally {
      for (const cluster of [ours, theirs]) await cluster.down();
    }
  });
}

async function measure(
  ours: BenchCluster,
  theirs: BenchCluster,
  loads: typeof LOADS,
  seconds: number,
  turns: number,
): Promise<BenchResult[]> {
  const results: BenchResult[] = [];
  for (const load of loads) {
    for (const { name, node } of PLACES) {
      const figures = { ours: [] as number[], theirs: [] as number[] };
      for (let turn = 0; turn < turns; turn++) {
        // The second run finds the disk in a different state.
        const order = [['ours', ours] as const, ['theirs', theirs] as const];
        for (const [of, cluster] of turn % 2 === 0 ? order : order.reverse()) {
          const measured = async () => {
            // The kernel evicts idle pages, and one version has been idle for longer than the other.
            await execute('nbdcopy', [cluster.uri(node, 'disk'), 'null:']);
            return fio(cluster.uri(node, 'disk'), load, seconds);
          };
          figures[of].push(await ownedByFirst(cluster, 'disk', measured));
        }
      }
      const [mine, peer] = [median(figures.ours), median(figures.theirs)];
      const ratio = mine / peer;
      const [left, right] = [mine, peer].map((value) => Math.round(value).toString().padStart(8));
      process.stdout.write(
        `${load.name.padEnd(26)} ${name.padEnd(10)} ${left} beside ${right} ${load.unit}  ${ratio.toFixed(2)}\n`,
      );
      results.push({
        case: `${load.name}: ${name}`,
        ours: Math.round(mine),
        peer: Math.round(peer),
        ratio: Number(ratio.toFixed(3)),
        unit: load.unit,
      });
    }
  }
  return results;
}
