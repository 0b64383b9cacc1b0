/**
 * Volumes on Ceph, compared with RBD: snapshot and clone latency, and takeover. `disks` measures their I/O.
 *
 * - `clone`: snapshot and clone latency.
 * - `takeover`: the I/O pause at another node after SIGKILL of the owner. librbd takes half a minute, and runs once.
 *
 * Three nodes and the peers alternate on one real cluster with one OSD, which shares this host's CPUs. The results are
 * medians, with their targets. Needs Ceph, QEMU's RBD driver and root (`npm run setup:host`).
 *
 * Arguments: `--only a,b`; `--runs N` of takeovers (default 8).
 */
import { parseArgs } from 'node:util';
import type { BenchResult } from './main.ts';
import { measureClone } from './rados/clone.ts';
import { measureTakeover } from './rados/takeover.ts';
import { World } from './rados/world.ts';
import { note } from './support/figures.ts';
import { interruptible } from './support/interruptible.ts';

const CASES: Readonly<Record<string, (world: World, runs: number) => Promise<BenchResult[]>>> = {
  clone: measureClone,
  takeover: measureTakeover,
};

export async function run(args: readonly string[]): Promise<BenchResult[]> {
  const { values } = parseArgs({
    args: [...args],
    options: {
      only: { type: 'string', default: Object.keys(CASES).join(',') },
      runs: { type: 'string', default: '8' },
    },
  });
  const picked = values.only.split(',');
  const unknown = picked.filter((name) => CASES[name] === undefined);
  if (unknown.length > 0)
    throw new Error(`no case '${unknown.join(', ')}'; there are: ${Object.keys(CASES).join(', ')}`);
  return interruptible(async (undoing) => {
    const world = await World.start(undoing);
    const results: BenchResult[] = [];
    for (const name of picked) {
      const began = performance.now();
      results.push(...(await (CASES[name] as (typeof CASES)[string])(world, Number(values.runs))));
      note(`  '${name}' took ${Math.round((performance.now() - began) / 1000)} s`);
    }
    return results;
  });
}
