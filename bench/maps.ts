/**
 * Maps: snapshot and clone latency, deep chains, opening, removal, and bytes per block.
 *
 * Cases with daemons use a local three-node cluster, through the admin socket and NBD of the volume's owner. Cases of
 * the map itself run in this process, on the file store. Each figure is printed with its target. The peers are qcow2
 * files under qemu-nbd, with a backing file in place of a clone. A ratio is that of the median pair, and the two runs
 * of a pair are consecutive. The whole benchmark takes less than ten minutes on an idle machine.
 *
 * Arguments: `--only a,b` (snapshot, depth, open, remove, bytes, fragmented); `--depth N` of the clone chain (default
 * 1000); `--blocks N` of the removed volume (default 100000).
 */
import { parseArgs } from 'node:util';
import type { BenchResult } from './main.ts';
import { measureDepth } from './maps/depth.ts';
import { measureFragmented } from './maps/fragmented.ts';
import { measureOpening, measureSize } from './maps/in-process.ts';
import { measureRemoval } from './maps/removal.ts';
import { measureSnapshots } from './maps/snapshots.ts';
import { note } from './support/figures.ts';
import { inDirectory, withCluster } from './support/processes.ts';

interface Sizes {
  readonly depth: number;
  readonly blocks: number;
}

type Case = (directory: string, sizes: Sizes) => Promise<BenchResult[]>;

const CASES: Record<string, Case> = {
  snapshot: (directory) => withCluster(directory, (cluster) => measureSnapshots(cluster)),
  depth: (directory, { depth }) => withCluster(directory, (cluster) => measureDepth(directory, cluster, depth)),
  open: (directory) => measureOpening(directory),
  remove: (directory, { blocks }) => withCluster(directory, (cluster) => measureRemoval(cluster, blocks)),
  bytes: (directory) => measureSize(directory),
  fragmented: (directory) => measureFragmented(directory),
};

export async function run(args: readonly string[]): Promise<BenchResult[]> {
  const { values } = parseArgs({
    args: [...args],
    options: {
      only: { type: 'string', default: Object.keys(CASES).join(',') },
      depth: { type: 'string', default: '1000' },
      blocks: { type: 'string', default: '100000' },
    },
  });
  const picked = values.only.split(',');
  const unknown = picked.filter((name) => CASES[name] === undefined);
  if (unknown.length > 0)
    throw new Error(`no case '${unknown.join(', ')}'; there are: ${Object.keys(CASES).join(', ')}`);
  const sizes = { depth: Number(values.depth), blocks: Number(values.blocks) };
  const results: BenchResult[] = [];
  for (const name of picked) {
    const began = performance.now();
    // Each case has its own directory, so it does not collect the garbage of the previous one.
    results.push(...(await inDirectory((directory) => (CASES[name] as Case)(directory, sizes))));
    note(`  '${name}' took ${Math.round((performance.now() - began) / 1000)} s`);
  }
  return results;
}
