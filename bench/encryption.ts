/**
 * Disks and objects on an encrypted store, compared with a plain store.
 *
 * Two clusters of three nodes run each load of `encryption/loads.ts` in alternating turns, after an unmeasured turn.
 * The result is the pair of consecutive turns with the median ratio. fio sends the disk loads over NBD, and object
 * loads use the Swift API. An aged volume has had 30 snapshots, each followed by 64 random 4 KiB writes. The groups:
 *
 * - `file`: the directory store, with volumes of 256 MiB in the page cache.
 * - `ceph`: one OSD for both clusters, volumes of 128 MiB, and a block cache of 1 MiB, so that reads reach the OSD.
 * - `cache`: the same with a warm disk cache.
 * - `portable`: like `file`, but the encrypted cluster runs a copy of this checkout without the native cipher.
 *
 * CPU time is per request: that of the owner's data process for disks, and that of all nodes for objects. Ceph needs
 * root and the tools of `npm run setup:host`. Arguments:
 *
 *     --only a,b   loads, or groups of them
 *     --seconds N  the length of a turn (default 1)
 *     --turns N    the number of turns (default 7)
 */
import { randomBytes } from 'node:crypto';
import { cpSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { run as execute } from '../chaos/process/programs.ts';
import type { Archipelago } from './disks/archipelago.ts';
import { type Fixture, startFixture } from './disks/fixture.ts';
import { findLoads } from './disks/loads.ts';
import { formatNumber, printTable } from './disks/report.ts';
import { TurnRunner } from './disks/turn.ts';
import { type EncryptionLoad, LOADS } from './encryption/loads.ts';
import { prepareObjects, type Turn } from './encryption/objects.ts';
import type { BenchResult } from './main.ts';
import { parsePositive } from './support/arguments.ts';
import { figure, middlePair, type Pair } from './support/figures.ts';
import { createDirectory, interruptible, type Undoing, withScope } from './support/interruptible.ts';

const ROOT = join(import.meta.dirname, '..');
/** In turns. V8 optimizes the request path meanwhile. */
const WARM_UP = 2;
const OPTIONS = {
  only: { type: 'string' },
  seconds: { type: 'string', default: '1' },
  turns: { type: 'string', default: '7' },
} as const;

type RunTurn = (seconds: number) => Promise<Turn>;

/** `ours` is the encrypted store. */
interface TurnPair extends Pair {
  readonly cpuUs: readonly [ours: number, peer: number];
}

export async function run(args: readonly string[]): Promise<BenchResult[]> {
  const { values } = parseArgs({ args: [...args], options: OPTIONS });
  const [seconds, turns] = [parsePositive('seconds', values.seconds), parsePositive('turns', values.turns)];
  const picked = values.only?.split(',').flatMap((pick) => findLoads(LOADS, pick)) ?? LOADS;
  await execute('sh', [join(ROOT, 'scripts/build-cipher.sh')]);
  return interruptible(async ({ signal }) => {
    const results: BenchResult[] = [];
    const rows: string[][] = [];
    for (const loads of Map.groupBy(picked, ({ name }) => name.split('/')[0]).values()) {
      await withScope(signal, async (undoing) => {
        const fixture = await startFixture(undoing, loads[0]!.fixture, { peers: [], against: null });
        const encrypted = await startEncrypted(undoing, fixture, loads[0]!);
        for (const load of loads) {
          const ours = await prepare(undoing, fixture, encrypted, load);
          const pairs = await alternate(ours, await prepare(undoing, fixture, fixture.ours, load), seconds, turns);
          const median = middlePair(pairs);
          const bar = load.target === null ? null : ({ of: 'ratio', limit: load.target, atLeast: true } as const);
          results.push(figure(load.name, median.ours, median.peer, 'a second', bar));
          rows.push(formatRow(load, median, pairs));
        }
      });
    }
    printTable(['Name', 'Load', 'Ratio', 'Range', 'Requests per second', 'CPU, µs'], rows);
    return results;
  });
}

function startEncrypted({ atEnd }: Undoing, fixture: Fixture, { isPortable }: EncryptionLoad): Promise<Archipelago> {
  const directory = createDirectory(atEnd);
  const keyFile = join(directory, 'key');
  writeFileSync(keyFile, randomBytes(32).toString('base64'), { mode: 0o600 });
  if (!isPortable) return fixture.startCluster(null, ['--key-file', keyFile]);
  for (const path of ['bin', 'src', 'scripts', 'package.json'])
    cpSync(join(ROOT, path), join(directory, path), { recursive: true });
  symlinkSync(join(ROOT, 'node_modules'), join(directory, 'node_modules'));
  return fixture.startCluster(directory, ['--key-file', keyFile]);
}

async function prepare(undoing: Undoing, fixture: Fixture, side: Archipelago, load: EncryptionLoad): Promise<RunTurn> {
  if ('method' in load) return prepareObjects(undoing, side.cluster, load);
  const runner = new TurnRunner(fixture, load, side.owner);
  return (seconds) => runner.run(seconds);
}

async function alternate(encrypted: RunTurn, plain: RunTurn, seconds: number, turns: number): Promise<TurnPair[]> {
  for (const side of [encrypted, plain]) await side(WARM_UP * seconds);
  const pairs: TurnPair[] = [];
  for (let turn = 0; turn < turns; turn++) {
    // The order alternates, because the store may still be busy with one side's writes during the other's turn.
    const early = turn % 2 === 0 ? null : await plain(seconds);
    const ours = await encrypted(seconds);
    const peer = early ?? (await plain(seconds));
    pairs.push({ ours: ours.rate, peer: peer.rate, cpuUs: [ours.cpuUs, peer.cpuUs] });
  }
  return pairs;
}

function formatRow({ name, title }: EncryptionLoad, median: TurnPair, pairs: readonly Pair[]): string[] {
  const ratios = pairs.map(({ ours, peer }) => ours / peer);
  const range = `${Math.min(...ratios).toFixed(2)} to ${Math.max(...ratios).toFixed(2)}`;
  const both = (values: readonly number[]) => values.map(formatNumber).join(' / ');
  const { ours, peer, cpuUs } = median;
  return [name, title, (ours / peer).toFixed(2), range, both([ours, peer]), both(cpuUs)];
}
