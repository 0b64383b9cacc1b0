/**
 * Volumes on Ceph, compared with librbd and `qemu-nbd rbd:`: I/O, clones, takeover, boot storm and CPU time.
 *
 * - `io`: 4 KiB random I/O at depth 1 and 16 and 1 MiB sequential I/O on written data, and first writes.
 * - `clone`: snapshot and clone latency, and first writes to a clone.
 * - `takeover`: the I/O pause at another node after SIGKILL of the owner. librbd takes half a minute, and runs once.
 * - `boot`: 32 clones of one image are read at once on one node. The OSD's counters show how much it served.
 * - `cpu`: CPU time per operation of the serving process.
 *
 * Three nodes and the peers alternate on one real cluster with one OSD, which shares this host's CPUs. The results are
 * medians, with their targets. Needs Ceph, QEMU's RBD driver and root (`npm run setup:host`), and about eight minutes.
 *
 * Arguments: `--only a,b`; `--seconds N` per fio run (default 2); `--turns N` (default 3); `--runs N` of takeovers
 * (default 8).
 */
import { parseArgs } from 'node:util';
import type { BenchResult } from './main.ts';
import { measureBoot } from './rados/boot.ts';
import { measureClone } from './rados/clone.ts';
import { measureCpu } from './rados/cpu.ts';
import { measureIo } from './rados/io.ts';
import { measureTakeover } from './rados/takeover.ts';
import type { Turns } from './rados/turns.ts';
import { World } from './rados/world.ts';
import { note } from './support/figures.ts';
import { interruptible } from './support/interruptible.ts';

const CASES: Readonly<Record<string, (world: World, turns: Turns) => Promise<BenchResult[]>>> = {
  io: measureIo,
  clone: measureClone,
  takeover: measureTakeover,
  boot: measureBoot,
  cpu: measureCpu,
};

export async function run(args: readonly string[]): Promise<BenchResult[]> {
  const { values } = parseArgs({
    args: [...args],
    options: {
      only: { type: 'string', default: Object.keys(CASES).join(',') },
      seconds: { type: 'string', default: '2' },
      turns: { type: 'string', default: '3' },
      runs: { type: 'string', default: '8' },
    },
  });
  const picked = values.only.split(',');
  const unknown = picked.filter((name) => CASES[name] === undefined);
  if (unknown.length > 0)
    throw new Error(`no case '${unknown.join(', ')}'; there are: ${Object.keys(CASES).join(', ')}`);
  const turns = { seconds: Number(values.seconds), turns: Number(values.turns), runs: Number(values.runs) };
  return interruptible(async (undoing) => {
    const world = await World.start(undoing);
    const results: BenchResult[] = [];
    for (const name of picked) {
      const began = performance.now();
      results.push(...(await (CASES[name] as (typeof CASES)[string])(world, turns)));
      note(`  '${name}' took ${Math.round((performance.now() - began) / 1000)} s`);
    }
    return results;
  });
}
