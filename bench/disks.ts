/**
 * Disks as guests have them (large, cloned, snapshotted, flushed often), compared with nbdkit, qcow2 and librbd.
 *
 * fio runs each load of `disks/loads.ts` on Archipelago and on its peers in alternating turns, after an unmeasured turn
 * that warms up V8's compiler. All figures are medians, and the fastest peer counts. The peers of the `file` store are
 * nbdkit's file plugin and qemu-storage-daemon with qcow2, both through the page cache. On Ceph the peer is fio's
 * librbd engine, which has no NBD hop, on the same cluster with one OSD. These groups differ:
 *
 * - `plain`: the peer is qemu-storage-daemon, which exports an RBD image without fast-diff over NBD.
 * - `ceph/page-cache`: fio writes each page of a mapped volume once, and the time includes the final flush on all
 *   sides. Archipelago's CPU is that of the node and the device helper, without fio and the kernel's threads.
 * - `latency`: the OSD receives each request 1 ms late. Here and in the next four groups, the block cache has 1 MiB.
 * - `neighbor`: one fio process reads at depth 1, while another streams 1 MiB requests at depth 16 on another disk.
 * - `aged`: a full disk of 128 MiB has had 30 snapshots, each followed by 64 random 4 KiB writes.
 * - `cache`: with that latency, and a disk cache of 160 MiB under the temporary directory, which it reads with direct
 *   I/O. The faults hit a cache on a loop device. Memory is that of the data process.
 * - `pgbench`: four clients at scale 10, with that latency, over NBD on all sides. See `disks/postgres.ts`.
 * - `log`: three OSDs with BlueStore's settings for SSDs, and three replicas. Archipelago's rates and costs include a
 *   drain of the write log at the end of each turn. Where the log is used, its turns are up to seven times as long.
 * - `thin` and `space` count allocated bytes in one run, and need no idle machine.
 *
 * The other figures:
 *
 * - CPU is that of the serving processes. For librbd it is that of fio, less the cost of opening the image.
 * - Store operations and bytes are the OSD's own counts on Ceph. On files they are the reads, writes and cache flushes
 *   of the disk under the temporary directory, which include those of other programs.
 * - The p99 latency of a write with a flush is the sum of both p99 latencies.
 *
 * A full run takes about an hour. A load that fails is reported, the others still run, and the exit status is 1. Ceph
 * needs root and the tools of `npm run setup:host`, and pgbench those of its `--long`. Arguments:
 *
 *     --only a,b          loads, or groups of them. `--list` names the loads and the peers
 *     --peers a,b         the peers to run, or `none` (default: all)
 *     --seconds N         the length of a turn (default 2)
 *     --turns N           the number of turns (default 5)
 *     --rest N            the seconds that `thin` and `space` give background work to start (default 20)
 *     --against CHECKOUT  also measure another installed checkout
 *     --profile DIRECTORY record one more turn of each load with perf, and print the top of its profile
 */
import { mkdirSync } from 'node:fs';
import { resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { startCephStore, startFixture } from './disks/fixture.ts';
import { findLoads, LOADS, type NamedLoad, PEERS, type PeerName, SPACE_LOADS } from './disks/loads.ts';
import { type Comparison, compare } from './disks/measure.ts';
import { enableProfiling } from './disks/profile.ts';
import { printProgress, printTables, toResults } from './disks/report.ts';
import { compareSpace } from './disks/space.ts';
import { measureThinClones } from './disks/thin.ts';
import type { BenchResult } from './main.ts';
import { parsePositive } from './support/arguments.ts';
import { note } from './support/figures.ts';
import { interruptible, type Undoing, withScope } from './support/interruptible.ts';

const THIN: NamedLoad = { name: 'thin', title: 'Store space of scattered writes to a clone' };
const ALL_LOADS = [...LOADS, THIN, ...SPACE_LOADS];
const OPTIONS = {
  only: { type: 'string' },
  peers: { type: 'string', default: Object.keys(PEERS).join(',') },
  list: { type: 'boolean', default: false },
  seconds: { type: 'string', default: '2' },
  turns: { type: 'string', default: '5' },
  rest: { type: 'string', default: '20' },
  against: { type: 'string' },
  profile: { type: 'string' },
} as const;

export async function run(args: readonly string[]): Promise<BenchResult[]> {
  const { values } = parseArgs({ args: [...args], options: OPTIONS });
  if (values.list) {
    for (const { name, title } of ALL_LOADS) note(`${name.padEnd(28)} ${title}`);
    note(`\nPeers: ${Object.keys(PEERS).join(', ')}`);
    return [];
  }
  const picked = values.only?.split(',').flatMap((pick) => findLoads(ALL_LOADS, pick)) ?? ALL_LOADS;
  const isPicked = (load: NamedLoad) => picked.includes(load);
  const options = {
    seconds: parsePositive('seconds', values.seconds),
    turns: parsePositive('turns', values.turns),
    restSeconds: parsePositive('rest', values.rest),
    peers: values.peers === 'none' ? [] : values.peers.split(',').map(parsePeer),
    against: values.against === undefined ? null : resolve(values.against),
    profileDirectory: values.profile === undefined ? null : resolve(values.profile),
  };
  if (options.profileDirectory !== null) {
    mkdirSync(options.profileDirectory, { recursive: true });
    enableProfiling();
  }
  return interruptible(async ({ signal }) => {
    const comparisons: Comparison[] = [];
    for (const [kind, loads] of Map.groupBy(LOADS.filter(isPicked), ({ fixture }) => fixture)) {
      await attempt(`the fixture '${kind}'`, signal, async (undoing) => {
        const fixture = await startFixture(undoing, kind, options);
        for (const load of loads) {
          await attempt(load.name, signal, async () => {
            const startedMs = performance.now();
            const comparison = await compare(fixture, load, options);
            printProgress(comparison, performance.now() - startedMs);
            comparisons.push(comparison);
          });
        }
      });
    }
    printTables(comparisons);
    const results = comparisons.flatMap(toResults);
    if (isPicked(THIN)) {
      await attempt(THIN.name, signal, async (undoing) => {
        results.push(...(await measureThinClones(await startFixture(undoing, 'file', options), options.restSeconds)));
      });
    }
    for (const [store, loads] of Map.groupBy(SPACE_LOADS.filter(isPicked), (load) => load.store)) {
      await attempt(`space/${store}`, signal, async (undoing) => {
        const ceph = store === 'ceph' ? (await startCephStore(undoing, options)).ceph : null;
        for (const load of loads)
          await attempt(load.name, signal, async () =>
            results.push(...(await compareSpace(signal, load, ceph, options))),
          );
      });
    }
    return results;
  });
}

/** Runs a part of the benchmark and its cleanup. Only an interruption ends the whole run. */
async function attempt(name: string, signal: AbortSignal, body: (undoing: Undoing) => Promise<unknown>): Promise<void> {
  try {
    await withScope(signal, body);
  } catch (error) {
    signal.throwIfAborted();
    note(`${name} FAILED: ${error instanceof Error ? error.stack : error}`);
    process.exitCode = 1;
  }
}

function parsePeer(name: string): PeerName {
  if (!Object.hasOwn(PEERS, name)) throw new Error(`no peer '${name}'; --list names the peers`);
  return name as PeerName;
}
