/** The effect of object clients on guest I/O at the same node, which also owns the object index. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import type { BenchResult } from '../../main.ts';
import { runFio } from '../../rados/fio.ts';
import { figure, middlePair, note, type Pair } from '../figures.ts';
import type { BenchCluster } from '../processes.ts';

const SIZE = '256M';
const SECONDS = 10;
const TURNS = 3;
const P99 = '99.000000';
const LOADS = { reads: '--rw=randread', writes: '--rw=randwrite' } as const;

export interface DisksOptions {
  readonly cluster: BenchCluster;
  readonly authUrl: string;
  readonly user: string;
  readonly key: string;
}

export async function disks({ cluster, authUrl, user, key }: DisksOptions): Promise<BenchResult[]> {
  await cluster.cli(0, 'volume', 'create', 'guest', '--size', SIZE);
  const engine = ['--ioengine=nbd', `--uri=${cluster.uri(0, 'guest')}`, `--size=${SIZE}`];
  const fio = (...load: string[]) => runFio(new AbortController().signal, [{ name: 'guest', engine }], load);
  await fio('--rw=write', '--bs=1m', '--iodepth=8');
  const p99 = async (kind: keyof typeof LOADS) => {
    const { read, write } = await fio(LOADS[kind], '--bs=4k', '--iodepth=16', '--time_based', `--runtime=${SECONDS}`);
    return Number((kind === 'reads' ? read : write).clat_ns.percentile?.[P99]) / 1e6;
  };
  const results: BenchResult[] = [];
  for (const kind of ['reads', 'writes'] as const) {
    const pairs: Pair[] = [];
    for (let turn = 0; turn < TURNS; turn++) {
      const peer = await p99(kind);
      pairs.push({ ours: await beside([authUrl, user, key], () => p99(kind)), peer });
    }
    const { ours, peer } = middlePair(pairs);
    results.push(
      figure(`4 KiB ${kind} of a guest beside 1065 clients, p99`, ours, peer, 'ms', { of: 'ratio', limit: 1.3 }),
    );
  }
  return results;
}

/** Real clients would run on other machines, so these run at the lowest CPU priority. */
async function beside<Result>(client: readonly string[], work: () => Promise<Result>): Promise<Result> {
  const program = fileURLToPath(new URL('load.ts', import.meta.url));
  const child = spawn('nice', ['-n', '19', process.execPath, program, ...client], {
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  const exited = once(child, 'exit');
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  await lines.next();
  const result = await work();
  child.stdin.end();
  note(`meanwhile: ${(await lines.next()).value}`);
  await exited;
  return result;
}
