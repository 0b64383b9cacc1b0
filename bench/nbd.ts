/**
 * NBD IOPS and throughput at the owner and through a forwarding node, compared with qemu-nbd and nbdkit.
 *
 * qemu-nbd serves a raw file, and nbdkit serves memory. Each case alternates between Archipelago and both peers. The
 * results are medians, and ratios to qemu-nbd on a file in the same state: written before, or fresh. The store is
 * `file`, and all data is in the page cache.
 *
 * Arguments: `--seconds N` per run (default 3), `--turns N` (default 3).
 */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import type { BenchResult } from './main.ts';
import { SUB_BLOCK_BYTES, withNbd } from './support/nbd.ts';
import {
  BenchCluster,
  run as execute,
  inDirectory,
  median,
  nbdUri,
  startServer,
  stopServer,
} from './support/processes.ts';

const SIZE = '512M';

export interface Load {
  readonly name: string;
  readonly unit: 'IOPS' | 'MiB/s';
  readonly fio: readonly string[];
}

export const LOADS: readonly Load[] = [
  ...[1, 16].flatMap((depth): Load[] => [
    { name: `4K random read, depth ${depth}`, unit: 'IOPS', fio: ['--rw=randread', '--bs=4k', `--iodepth=${depth}`] },
    { name: `4K random write, depth ${depth}`, unit: 'IOPS', fio: ['--rw=randwrite', '--bs=4k', `--iodepth=${depth}`] },
  ]),
  { name: '1M sequential read', unit: 'MiB/s', fio: ['--rw=read', '--bs=1m', '--iodepth=8'] },
  { name: '1M sequential write', unit: 'MiB/s', fio: ['--rw=write', '--bs=1m', '--iodepth=8'] },
];

interface FioReport {
  readonly jobs: readonly { readonly error: number; readonly read: Direction; readonly write: Direction }[];
}

interface Direction {
  readonly iops: number;
  readonly bw_bytes: number;
}

export async function fio(uri: string, load: Load, seconds: number): Promise<number> {
  const common = [
    '--name=bench',
    '--ioengine=nbd',
    `--size=${SIZE}`,
    '--time_based',
    `--runtime=${seconds}`,
    '--randrepeat=0',
    '--output-format=json',
  ];
  const text = await execute('fio', [...common, `--uri=${uri}`, ...load.fio]);
  const job = (JSON.parse(text.slice(text.indexOf('{'))) as FioReport).jobs[0];
  if (job?.error !== 0) throw new Error(`fio failed on ${uri}`);
  const direction = load.fio[0]?.includes('write') ? job.write : job.read;
  return load.unit === 'IOPS' ? direction.iops : direction.bw_bytes / 2 ** 20;
}

export async function fill(uri: string): Promise<void> {
  await execute('fio', [
    '--name=fill',
    '--ioengine=nbd',
    `--uri=${uri}`,
    '--rw=write',
    '--bs=1m',
    '--iodepth=8',
    `--size=${SIZE}`,
  ]);
}

/** qemu-nbd on a raw file. */
class QemuNbd {
  private readonly directory: string;
  private count = 0;

  constructor(directory: string) {
    this.directory = directory;
  }

  async serve<Result>(body: (uri: string) => Promise<Result>): Promise<Result> {
    const name = join(this.directory, `peer-${this.count++}`);
    await execute('truncate', ['-s', SIZE, `${name}.raw`]);
    const server = await startServer(
      'qemu-nbd',
      ['-f', 'raw', '-k', `${name}.sock`, '-t', '-e', '8', '--cache=writeback', `${name}.raw`],
      `${name}.sock`,
    );
    try {
      return await body(nbdUri(`${name}.sock`));
    } finally {
      await stopServer(server);
      rmSync(`${name}.raw`);
    }
  }
}

export async function run(args: readonly string[]): Promise<BenchResult[]> {
  const { values } = parseArgs({
    args: [...args],
    options: { seconds: { type: 'string', default: '3' }, turns: { type: 'string', default: '3' } },
  });
  const [seconds, turns] = [Number(values.seconds), Number(values.turns)];
  return inDirectory(async (directory) => {
    const cluster = new BenchCluster(join(directory, 'data'));
    await cluster.up();
    const qemu = new QemuNbd(directory);
    const nbdkitSocket = join(directory, 'nbdkit.sock');
    const nbdkit = await startServer('nbdkit', ['-f', '-U', nbdkitSocket, 'memory', SIZE], nbdkitSocket);
    try {
      await fill(nbdUri(nbdkitSocket));
      return await qemu.serve(async (written) => {
        await fill(written);
        return measure(cluster, { qemu, written, nbdkit: nbdUri(nbdkitSocket) }, seconds, turns);
      });
    } finally {
      await stopServer(nbdkit);
      await cluster.down();
    }
  });
}

interface Peers {
  readonly qemu: QemuNbd;
  /** The URI of qemu-nbd on a file that was written before. */
  readonly written: string;
  readonly nbdkit: string;
}

async function measure(cluster: BenchCluster, peers: Peers, seconds: number, turns: number): Promise<BenchResult[]> {
  const ours = (node: number, name: string, load: Load) =>
    ownedByFirst(cluster, name, () => fio(cluster.uri(node, name), load, seconds));
  await makeVolume(cluster, 'written');
  await fill(cluster.uri(0, 'written'));
  const results: BenchResult[] = [];
  for (const load of LOADS) {
    const figures = new Map<string, number[]>();
    const note = (name: string, value: number) => figures.set(name, [...(figures.get(name) ?? []), value]);
    for (let turn = 0; turn < turns; turn++) {
      note('qemu-nbd, written', await fio(peers.written, load, seconds));
      note('owner, written', await ours(0, 'written', load));
      note('forwarded, written', await ours(1, 'written', load));
      note('nbdkit memory', await fio(peers.nbdkit, load, seconds));
      note('qemu-nbd, fresh', await peers.qemu.serve((uri) => fio(uri, load, seconds)));
      for (const [where, node] of [['owner, fresh', 0] as const, ['forwarded, fresh', 1] as const]) {
        await makeVolume(cluster, 'fresh');
        note(where, await ours(node, 'fresh', load));
        await cluster.cli(0, 'volume', 'rm', 'fresh');
      }
    }
    results.push(...compare(load, figures));
  }
  return results;
}

export async function makeVolume(cluster: BenchCluster, name: string): Promise<void> {
  await cluster.cli(0, 'volume', 'create', name, '--size', SIZE);
}

/** A volume follows a client's first write, unless a writer is attached at the owner. This idle writer pins it. */
export async function ownedByFirst<Result>(
  cluster: BenchCluster,
  name: string,
  body: () => Promise<Result>,
): Promise<Result> {
  await cluster.cli(0, 'volume', 'migrate', name, '--to', (cluster.nodes[0] as { name: string }).name);
  return withNbd(cluster.uri(0, name), async (client) => {
    // Zeroing allocates nothing in a new volume.
    await client.zero(0, SUB_BLOCK_BYTES);
    return body();
  });
}

/** Compares each result with qemu-nbd on a file in the same state. */
function compare(load: Load, figures: ReadonlyMap<string, number[]>): BenchResult[] {
  return [...figures].map(([name, values]) => {
    const ours = median(values);
    const peer = median(figures.get(name.endsWith('fresh') ? 'qemu-nbd, fresh' : 'qemu-nbd, written') ?? []);
    const ratio = ours / peer;
    process.stdout.write(
      `${load.name.padEnd(26)} ${name.padEnd(20)} ${Math.round(ours).toString().padStart(8)} ${load.unit}  ` +
        `${ratio.toFixed(2)} × qemu-nbd\n`,
    );
    return {
      case: `${load.name}: ${name}`,
      ours: Math.round(ours),
      peer: Math.round(peer),
      ratio: Number(ratio.toFixed(3)),
      unit: load.unit,
    };
  });
}
