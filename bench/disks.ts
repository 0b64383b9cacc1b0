/**
 * Disks as guests have them (large, cloned, snapshotted, flushed often), compared with nbdkit, qcow2 and librbd.
 *
 * fio runs each load of `disks/loads.ts` on Archipelago and on its peers in alternating turns, after an unmeasured turn
 * that warms up V8's compiler. All figures are medians, and the fastest peer counts. The peers of the `file` store are
 * nbdkit's file plugin and qemu-storage-daemon with qcow2, both through the page cache. On Ceph the peer is fio's
 * librbd engine, which has no NBD hop, on the same cluster with one OSD.
 *
 * - CPU is that of the serving processes. For librbd it is that of fio, less the cost of opening the image.
 * - Store operations and bytes are the OSD's own counts on Ceph. On files they are the reads, writes and cache flushes
 *   of the disk under the temporary directory, which include those of other programs.
 * - The p99 latency of a write with a flush is the sum of both p99 latencies.
 *
 * A full run takes about ten minutes. Ceph needs root and the tools of `npm run setup:host`. Arguments:
 *
 *     --only a,b          loads, or groups of them: file, forwarded, ceph, thin. `--list` names the loads
 *     --seconds N         the length of a turn (default 2)
 *     --turns N           the number of turns (default 3)
 *     --rest N            the seconds that `thin` gives background work before it measures again (default 20)
 *     --against CHECKOUT  also measure another installed checkout
 *     --no-peers          leave out nbdkit, qcow2 and librbd
 *     --profile DIRECTORY record one more turn of each load with perf, and print the top of its profile
 */
import { mkdirSync } from 'node:fs';
import { resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { Ending } from '../chaos/process/ending.ts';
import { type Fixture, type FixtureOptions, startCephFixture, startFileFixture } from './disks/fixture.ts';
import { LOADS } from './disks/loads.ts';
import { type Comparison, compare } from './disks/measure.ts';
import { enableProfiling } from './disks/profile.ts';
import { printProgress, printTables, toResults } from './disks/report.ts';
import { measureThinClones } from './disks/thin.ts';
import type { BenchResult } from './main.ts';
import { note } from './support/figures.ts';
import { interruptible, type Undoing } from './support/interruptible.ts';

const THIN = 'thin';
const OPTIONS = {
  only: { type: 'string', default: `file,forwarded,ceph,${THIN}` },
  list: { type: 'boolean', default: false },
  seconds: { type: 'string', default: '2' },
  turns: { type: 'string', default: '3' },
  rest: { type: 'string', default: '20' },
  against: { type: 'string' },
  peers: { type: 'boolean', default: true },
  profile: { type: 'string' },
} as const;

export async function run(args: readonly string[]): Promise<BenchResult[]> {
  const { values } = parseArgs({ args: [...args], options: OPTIONS, allowNegative: true });
  if (values.list) {
    for (const { name, title } of LOADS) note(`${name.padEnd(28)} ${title}`);
    note(`${THIN.padEnd(28)} Store space of scattered writes to a clone`);
    return [];
  }
  const picked = values.only.split(',');
  const isPickedBy = (pick: string, name: string) => name === pick || name.startsWith(`${pick}/`);
  const unknown = picked.filter((pick) => pick !== THIN && !LOADS.some(({ name }) => isPickedBy(pick, name)));
  if (unknown.length > 0) throw new Error(`no load '${unknown.join(', ')}'; --list names the loads`);
  const loads = LOADS.filter(({ name }) => picked.some((pick) => isPickedBy(pick, name)));
  const schedule = {
    seconds: parsePositive('seconds', values.seconds),
    turns: parsePositive('turns', values.turns),
    profileDirectory: values.profile === undefined ? null : resolve(values.profile),
  };
  const restSeconds = parsePositive('rest', values.rest);
  const options = { peers: values.peers, against: values.against === undefined ? null : resolve(values.against) };
  if (schedule.profileDirectory !== null) {
    mkdirSync(schedule.profileDirectory, { recursive: true });
    enableProfiling();
  }
  return interruptible(async ({ signal }) => {
    const comparisons: Comparison[] = [];
    for (const [store, start] of [['file', startFileFixture] as const, ['ceph', startCephFixture] as const]) {
      const onStore = loads.filter((load) => load.store === store);
      if (onStore.length === 0) continue;
      await withFixture(start, options, signal, async (fixture) => {
        for (const load of onStore) {
          const comparison = await compare(fixture, load, schedule);
          printProgress(comparison);
          comparisons.push(comparison);
        }
      });
    }
    printTables(comparisons);
    const thin = picked.includes(THIN)
      ? await withFixture(startFileFixture, options, signal, (fixture) => measureThinClones(fixture, restSeconds))
      : [];
    return [...comparisons.flatMap(toResults), ...thin];
  });
}

/** Stops the fixture's processes before the next fixture starts. */
async function withFixture<Result>(
  start: (undoing: Undoing, options: FixtureOptions) => Promise<Fixture>,
  options: FixtureOptions,
  signal: AbortSignal,
  body: (fixture: Fixture) => Promise<Result>,
): Promise<Result> {
  const ending = new Ending();
  try {
    return await body(await start({ atEnd: ending.add, signal }, options));
  } finally {
    await ending.run();
  }
}

function parsePositive(option: string, text: string): number {
  if (!(Number(text) > 0)) throw new Error(`--${option} must be a positive number, not '${text}'`);
  return Number(text);
}
