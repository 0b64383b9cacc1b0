/**
 * `archipelago sync` of many small files, compared with `rclone sync` against the same cluster.
 *
 * Each client uploads `--files` (20,000) new files of 4 KiB in folders of 100, and then runs again without a change.
 * Times include the start of the process. rclone runs over Swift with its defaults, and with the flags in `TUNED`,
 * which give it the same concurrency and the same comparison. The results are the median pairs of `--turns` (3).
 */
import { randomBytes } from 'node:crypto';
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import type { Cluster } from '../chaos/process/cluster.ts';
import { run as execute } from '../chaos/process/programs.ts';
import { retryUntil } from '../src/base/index.ts';
import { systemClock } from '../src/daemon/clock.ts';
import type { BenchResult } from './main.ts';
import { exitedChildrenCpuSeconds } from './support/cpu.ts';
import { figure, middlePair } from './support/figures.ts';
import { interruptible } from './support/interruptible.ts';
import { inDirectory, withCluster } from './support/processes.ts';

const ARCHIPELAGO = [process.execPath, join(import.meta.dirname, '../bin/archipelago.js')];
const FILE_BYTES = 4096;
const FILES_PER_FOLDER = 100;
const WARM_UP_FILES = 2000;
const TUNED = ['--checksum', '--fast-list', '--transfers=16', '--checkers=16', '--swift-no-large-objects'];

const CLIENTS = {
  ours: (folder: string, container: string) => [
    ...ARCHIPELAGO,
    'sync',
    folder,
    `object:/bench/${container}`,
    '--delete',
  ],
  rclone: (folder: string, container: string) => ['rclone', 'sync', folder, `:swift,env_auth:${container}`],
  'tuned rclone': (folder: string, container: string): string[] => [...CLIENTS.rclone(folder, container), ...TUNED],
};

type Client = keyof typeof CLIENTS;
type Turn = Record<'first' | 'unchanged', Record<'time' | 'client CPU time', number>>;

/** Every upload has new content, so deduplication saves nothing. */
function writeFiles(folder: string, count: number): void {
  rmSync(folder, { recursive: true, force: true });
  for (let index = 0; index < count; index++) {
    const parent = join(folder, String(Math.floor(index / FILES_PER_FOLDER)));
    mkdirSync(parent, { recursive: true });
    writeFileSync(join(parent, `${index}.dat`), randomBytes(FILE_BYTES));
  }
}

async function compare(cluster: Cluster, directory: string, files: number, turns: number, signal: AbortSignal) {
  const { authUrl, key } = (await cluster.jsonVia('n1', 'account', 'create', 'bench')) as {
    authUrl: string;
    key: string;
  };
  const isUp = () =>
    fetch(new URL('/healthcheck', authUrl)).then(
      ({ ok }) => ok,
      () => false,
    );
  await retryUntil({ clock: systemClock, timeoutMs: 120_000, intervalMs: 200 }, isUp);
  const settings = { PATH: process.env.PATH, HOME: directory, ST_AUTH: authUrl, ST_USER: 'bench:admin', ST_KEY: key };
  const call = (command: readonly string[]) =>
    execute('env', ['-i', ...Object.entries(settings).map((pair) => pair.join('=')), ...command]);
  const timed = async (command: readonly string[]) => {
    signal.throwIfAborted();
    const [startMs, startSeconds] = [performance.now(), exitedChildrenCpuSeconds()];
    await call(command);
    return { time: (performance.now() - startMs) / 1000, 'client CPU time': exitedChildrenCpuSeconds() - startSeconds };
  };
  let containers = 0;
  const measure = async (client: Client, count: number): Promise<Turn> => {
    const [folder, container] = [join(directory, 'files'), `box-${containers++}`];
    writeFiles(folder, count);
    await execute('sync', ['--file-system', folder]);
    const command = CLIENTS[client](folder, container);
    const turn = { first: await timed(command), unchanged: await timed(command) };
    const { unchanged } = JSON.parse(await call([...CLIENTS.ours(folder, container), '--dry-run', '--json']));
    if (unchanged !== count) throw new Error(`${client}: only ${unchanged} of ${count} files were stored`);
    return turn;
  };
  for (const client of ['ours', 'rclone'] as const) await measure(client, Math.min(files, WARM_UP_FILES));
  const measured: Record<Client, Turn[]> = { ours: [], rclone: [], 'tuned rclone': [] };
  const order = Object.keys(CLIENTS) as Client[];
  for (let turn = 0; turn < turns; turn++, order.reverse())
    for (const client of order) measured[client].push(await measure(client, files));
  return measured;
}

export async function run(args: readonly string[]): Promise<BenchResult[]> {
  const options = { files: { type: 'string', default: '20000' }, turns: { type: 'string', default: '3' } } as const;
  const { values } = parseArgs({ args: [...args], options });
  const measured = await interruptible(({ signal }) =>
    inDirectory((directory) =>
      withCluster(directory, (cluster) =>
        compare(cluster, directory, Number(values.files), Number(values.turns), signal),
      ),
    ),
  );
  const results: BenchResult[] = [];
  for (const client of ['rclone', 'tuned rclone'] as const)
    for (const phase of ['first', 'unchanged'] as const)
      for (const kind of ['time', 'client CPU time'] as const) {
        const { ours, peer } = middlePair(
          measured.ours.map((turn, index) => ({
            ours: turn[phase][kind],
            peer: measured[client][index]![phase][kind],
          })),
        );
        const bar = kind === 'time' ? ({ of: 'ratio', limit: 1 } as const) : null;
        results.push(figure(`${phase} sync, ${kind} / ${client}`, ours, peer, 's', bar));
      }
  return results;
}
