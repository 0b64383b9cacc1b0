/**
 * Snapshots, rollbacks, clones and I/O rates of a guest's disk, compared with qcow2's internal snapshots.
 *
 * QEMU holds each disk as under Proxmox VE: a volume through its NBD client, and a qcow2 file with cache=none and
 * preallocated metadata. All I/O enters through an NBD export of that QEMU. Each figure is the median of the rounds.
 *
 * 1. Both disks are filled, and fio measures their rates. A local store writes back from the page cache, so qcow2 then
 *    also runs with cache=writeback. Each load starts with the files evicted from that cache, and ends with a flush.
 * 2. Both get three snapshots, each followed by one random 4 KiB write per MiB. Those are the "first writes".
 * 3. Each round takes a snapshot, removes the oldest, stops QEMU, clones, rolls back by one snapshot, and writes again.
 *    The pause is the longest gap between the completions of 4 KiB writes, with 1 ms between one and the next. A
 *    removed snapshot's space is free at once in qcow2, but only after a later GC cycle in the store.
 *
 * Arguments: `--data M` in MiB (default 8192, or 256 with `--nfs`), `--rounds N` (3), `--seconds S` for each load (1).
 * `--nfs` runs on the NFS server of the tests, whose own page cache stays warm. It sets `--store DIR`, `--images DIR`
 * and `--listen MULTIADDR`, which replaces the three nodes by one that treats its store as shared.
 * Needs QEMU, fio, Python and four times the data's space. `--nfs` also needs root and `npm run setup:host -- --long`.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { startCluster } from '../chaos/process/cluster.ts';
import { run as execute } from '../chaos/process/programs.ts';
import { sleep } from '../chaos/process/wait.ts';
import { Prng } from '../src/base/index.ts';
import { nbdTarget } from './disks/backend.ts';
import type { BenchResult } from './main.ts';
import { type GuestDisk, Qcow2Disk, VolumeDisk } from './qcow2-snapshots/disks.ts';
import { runOnNfs } from './qcow2-snapshots/nfs.ts';
import { figure, note } from './support/figures.ts';
import { runFio } from './support/fio.ts';
import { interruptible, type Undoing } from './support/interruptible.ts';
import { DATA, timed, withNbd } from './support/nbd.ts';
import { median } from './support/processes.ts';

const MIB = 2 ** 20;
const WRITE_BYTES = 4096;
const EARLIER_SNAPSHOTS = 3;
/** How long the writes run before and after an operation. Work that an operation defers can pause them too. */
const MARGIN_MS = 300;

interface Load {
  readonly title: string;
  readonly unit: 'IOPS' | 'MiB/s';
  readonly fio: readonly string[];
}

function load(title: string, pattern: string, depth: number, ...fio: string[]): Load {
  const [unit, size] = pattern.startsWith('rand') ? (['IOPS', '4k'] as const) : (['MiB/s', '1m'] as const);
  return { title, unit, fio: [`--rw=${pattern}`, `--bs=${size}`, `--iodepth=${depth}`, '--end_fsync=1', ...fio] };
}

const RANDOM_READ = load('4 KiB random read, depth 32', 'randread', 32);
const RANDOM_WRITE = load('4 KiB random write, depth 32', 'randwrite', 32);
const SEQUENTIAL_READ = load('1 MiB sequential read', 'read', 8);
const SEQUENTIAL_WRITE = load('1 MiB sequential write', 'write', 8);
const STEADY_LOADS = [
  load('4 KiB random read, depth 1', 'randread', 1),
  RANDOM_READ,
  SEQUENTIAL_READ,
  load('4 KiB random write, depth 1', 'randwrite', 1),
  RANDOM_WRITE,
  load('4 KiB write + flush', 'randwrite', 1, '--fsync=1'),
  SEQUENTIAL_WRITE,
];
const AGED_LOADS = [RANDOM_READ, SEQUENTIAL_READ].map((each) => ({ ...each, title: `aged: ${each.title}` }));

/** One process for all files, because the store has thousands, and GC may remove some meanwhile. */
const EVICT = `import contextlib, os, sys
for directory, _, names in os.walk(sys.argv[1]):
    for name in names:
        with contextlib.suppress(FileNotFoundError), open(os.path.join(directory, name), 'rb') as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)`;

type Side = 'ours' | 'qcow2' | 'writeback';

class Comparison {
  private readonly signal: AbortSignal;
  private readonly qcow2: Qcow2Disk;
  private readonly disks: readonly (readonly [Side, GuestDisk])[];
  private readonly sizeBytes: number;
  private readonly samples = new Map<string, { unit: string } & Record<Side, number[]>>();
  private readonly snapshots: string[] = [];
  private generations = 0;

  constructor(signal: AbortSignal, ours: VolumeDisk, qcow2: Qcow2Disk, sizeBytes: number) {
    this.signal = signal;
    this.qcow2 = qcow2;
    this.disks = [
      ['ours', ours],
      ['qcow2', qcow2],
    ];
    this.sizeBytes = sizeBytes;
  }

  async fill(): Promise<void> {
    for (const [, disk] of this.disks) {
      await disk.create(this.sizeBytes);
      await disk.start();
      await this.rate(disk, SEQUENTIAL_WRITE);
    }
  }

  async measureLoads(loads: readonly Load[], seconds: number, addsWriteback: boolean): Promise<void> {
    const measure = async (side: Side, disk: GuestDisk) => {
      for (const each of loads) {
        await this.evict(disk);
        this.record(each.title, each.unit, side, await this.rate(disk, each, `--runtime=${seconds * 1000}ms`));
      }
    };
    for (const [side, disk] of this.disks) await measure(side, disk);
    if (addsWriteback) await this.qcow2.withPageCache(() => measure('writeback', this.qcow2));
  }

  async age(): Promise<void> {
    const name = this.nextSnapshot();
    for (const [side, disk] of this.disks) {
      await disk.snapshot(name);
      await this.evict(disk);
      this.record('first 4 KiB writes after a snapshot, depth 32', 'IOPS', side, await this.overwrite(disk));
    }
  }

  async measureOperations(): Promise<void> {
    const [oldest, previous] = [this.snapshots.shift()!, this.snapshots.at(-1)!];
    const newest = this.nextSnapshot();
    for (const [side, disk] of this.disks) {
      const time = async (title: string, operation: () => Promise<unknown>) =>
        this.record(title, 'ms', side, (await timed(1, operation))[0]!);
      const pause = async (title: string, operation: () => Promise<unknown>) =>
        this.record(`${title}: pause`, 'ms', side, await this.longestGapMs(disk, operation));
      await pause('no operation', async () => undefined);
      await pause('snapshot', () => time('snapshot', () => disk.snapshot(newest)));
      await pause('snapshot removal', () => time('snapshot removal', () => disk.removeSnapshot(oldest)));
      await disk.stop();
      await this.evict(disk);
      await time('rollback', () => disk.rollBack(previous));
      await time('clone of a snapshot', () => disk.cloneSnapshot(previous));
      await disk.removeClone();
      await time('linked clone of a template', () => disk.cloneTemplate());
      await disk.removeClone();
      await time('start and first read after the rollback', async () => {
        await disk.start();
        await withNbd(disk.uri, (client) => client.read(0, WRITE_BYTES));
      });
      await this.overwrite(disk);
    }
  }

  report(): BenchResult[] {
    return [...this.samples].flatMap(([title, { unit, ours, qcow2, writeback }]) => [
      figure(title, median(ours), median(qcow2), unit, null),
      ...(writeback.length === 0
        ? []
        : [figure(`${title}, qcow2 with writeback`, median(ours), median(writeback), unit, null)]),
    ]);
  }

  private nextSnapshot(): string {
    const name = `snapshot-${++this.generations}`;
    this.snapshots.push(name);
    return name;
  }

  /** Both disks get the same offsets. */
  private overwrite(disk: GuestDisk): Promise<number> {
    const offsets = [
      '--randrepeat=1',
      `--randseed=${this.generations}`,
      `--io_size=${(this.sizeBytes / MIB) * WRITE_BYTES}`,
    ];
    return this.rate(disk, RANDOM_WRITE, ...offsets);
  }

  /** A load covers the disk at most once, so that it does not read its own data from the page cache. */
  private async rate(disk: GuestDisk, { unit, fio }: Load, ...options: string[]): Promise<number> {
    const { read, write } = await runFio(
      this.signal,
      [nbdTarget(disk.uri)],
      [...fio, `--size=${this.sizeBytes}`, ...options],
    );
    return unit === 'IOPS' ? read.iops + write.iops : (read.bw_bytes + write.bw_bytes) / MIB;
  }

  private longestGapMs(disk: GuestDisk, operation: () => Promise<unknown>): Promise<number> {
    const prng = new Prng(this.generations);
    return withNbd(disk.uri, async (client) => {
      const completionsMs: number[] = [];
      let isWriting = true;
      let startMs = 0;
      const write = async () => {
        while (isWriting) {
          await sleep(1);
          await client.write(prng.below(this.sizeBytes / WRITE_BYTES) * WRITE_BYTES, DATA.subarray(0, WRITE_BYTES));
          completionsMs.push(performance.now());
        }
      };
      const operate = async () => {
        await sleep(MARGIN_MS);
        startMs = performance.now();
        await operation();
        await sleep(MARGIN_MS);
      };
      const beganMs = performance.now();
      await Promise.all([write(), operate().finally(() => (isWriting = false))]);
      await client.flush();
      return completionsMs.reduce(
        (longest, atMs, index) =>
          atMs < startMs ? 0 : Math.max(longest, atMs - (completionsMs[index - 1] ?? beganMs)),
        0,
      );
    });
  }

  private async evict({ directory }: GuestDisk): Promise<void> {
    await execute('sync', ['--file-system', directory], { signal: this.signal });
    await execute('python3', ['-IS', '-c', EVICT, directory], { signal: this.signal });
  }

  private record(title: string, unit: string, side: Side, value: number): void {
    if (!this.samples.has(title)) this.samples.set(title, { unit, ours: [], qcow2: [], writeback: [] });
    this.samples.get(title)![side].push(value);
  }
}

function parseOptions(args: readonly string[]) {
  const { values } = parseArgs({
    args: [...args],
    options: {
      data: { type: 'string' },
      rounds: { type: 'string', default: '3' },
      seconds: { type: 'string', default: '1' },
      listen: { type: 'string' },
      store: { type: 'string', default: tmpdir() },
      images: { type: 'string', default: tmpdir() },
      nfs: { type: 'boolean', default: false },
    },
  });
  const { data = values.nfs ? 256 : 8192, rounds, seconds } = values;
  return { ...values, data: Number(data), rounds: Number(rounds), seconds: Number(seconds) };
}

async function compare(undoing: Undoing, options: ReturnType<typeof parseOptions>): Promise<BenchResult[]> {
  const { data, rounds, seconds, listen } = options;
  const [store, images] = [options.store, options.images].map((parent) => {
    const directory = mkdtempSync(join(parent, 'bench-'));
    undoing.atEnd(() => rmSync(directory, { recursive: true, force: true }));
    return directory;
  }) as [string, string];
  const isLocal = listen === undefined;
  const nodes = isLocal ? ['--nodes', '3'] : ['--nodes', '1', '--listen', listen];
  const cluster = await startCluster(undoing.atEnd, ...nodes, '--store-directory', store);
  const [ours, qcow2] = [new VolumeDisk(undoing, store, cluster), new Qcow2Disk(undoing, images)];
  const comparison = new Comparison(undoing.signal, ours, qcow2, data * MIB);
  const repeat = async (title: string, count: number, step: () => Promise<void>) => {
    const totalMs = (await timed(count, step)).reduce((sum, each) => sum + each, 0);
    note(`${title}: ${Math.round(totalMs / 1000)} s`);
  };
  await repeat(`filled ${data} MiB`, 1, () => comparison.fill());
  await repeat('steady rates', rounds, () => comparison.measureLoads(STEADY_LOADS, seconds, isLocal));
  await repeat('earlier snapshots', EARLIER_SNAPSHOTS, () => comparison.age());
  await repeat('operations', rounds, () => comparison.measureOperations());
  await repeat('aged rates', rounds, () => comparison.measureLoads(AGED_LOADS, seconds, isLocal));
  return comparison.report();
}

export async function run(args: readonly string[]): Promise<BenchResult[]> {
  const options = parseOptions(args);
  const sizes = (['data', 'rounds', 'seconds'] as const).map((name) => `--${name}=${options[name]}`);
  return interruptible((undoing) => (options.nfs ? runOnNfs(undoing, sizes) : compare(undoing, options)));
}
