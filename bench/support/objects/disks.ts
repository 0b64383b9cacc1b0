/**
 * The effect of object clients on guest I/O at the same node, which also owns the object index. The baseline is the same
 * load on another cluster of this machine, which competes for the CPU and the disk but shares no process with the guest.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import type { Cluster } from '../../../chaos/process/cluster.ts';
import type { BenchResult } from '../../main.ts';
import { figure, middlePair, note, type Pair } from '../figures.ts';
import { runFio } from '../fio.ts';
import { type Door, USER } from './peers.ts';

const SIZE = '256M';
const P99 = '99.000000';
const LOADS = { reads: '--rw=randread', writes: '--rw=randwrite' } as const;

/** The first node of `cluster` serves `own`. `other` belongs to another cluster. */
export async function disks(
  cluster: Cluster,
  own: Door,
  other: Door,
  seconds: number,
  turns: number,
): Promise<BenchResult[]> {
  await cluster.jsonVia('n1', 'volume', 'create', 'guest', '--size', SIZE);
  const engine = ['--ioengine=nbd', `--uri=${cluster.uri('guest', 'n1')}`, `--size=${SIZE}`];
  const fio = (...load: string[]) => runFio(new AbortController().signal, [{ name: 'guest', engine }], load);
  await fio('--rw=write', '--bs=1m', '--iodepth=8');
  const p99 = async (kind: keyof typeof LOADS) => {
    const { read, write } = await fio(LOADS[kind], '--bs=4k', '--iodepth=16', '--time_based', `--runtime=${seconds}`);
    return Number((kind === 'reads' ? read : write).clat_ns.percentile?.[P99]) / 1e6;
  };
  const results: BenchResult[] = [];
  for (const kind of ['reads', 'writes'] as const) {
    results.push(figure(`guest p99, 4 KiB ${kind}, no object load`, await p99(kind), null, 'ms', null));
    const pairs: Pair[] = [];
    for (let turn = 0; turn < turns; turn++) {
      const p99s = new Map<Door, number>();
      for (const door of turn % 2 === 0 ? [other, own] : [own, other])
        p99s.set(door, await underLoad(door, door === own ? 'same node' : 'other cluster', () => p99(kind)));
      pairs.push({ ours: p99s.get(own)!, peer: p99s.get(other)! });
    }
    const { ours, peer } = middlePair(pairs);
    results.push(
      figure(`guest p99, 4 KiB ${kind}, load here / elsewhere`, ours, peer, 'ms', { of: 'ratio', limit: 1.3 }),
    );
  }
  return results;
}

/** Real clients would run on other machines, so these run at the lowest CPU priority. */
async function underLoad({ authUrl, key }: Door, place: string, p99: () => Promise<number>): Promise<number> {
  const program = fileURLToPath(new URL('load.ts', import.meta.url));
  const child = spawn('nice', ['-n', '19', process.execPath, program, authUrl, USER, key], {
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  const exited = once(child, 'exit');
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  await lines.next();
  const result = await p99();
  child.stdin.end();
  note(`${result.toFixed(2)} ms with the load on the ${place}: ${(await lines.next()).value}`);
  await exited;
  return result;
}
