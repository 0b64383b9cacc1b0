/**
 * Everyday tasks as users run them, through the CLI, the API, NBD and S3, compared with the tool that they replace.
 *
 * - `commands`: the CLI and the admin API on Ceph with one OSD, compared with `rbd` and with librbd's Python binding.
 * - `images`: imports, exports and copies over NBD on a directory store, compared with qemu-img between files and with
 *   nbdkit. Each copy ends with a sync.
 * - `files`: rclone over S3 with its defaults, compared with MinIO.
 *
 * A round runs each task of a group on both sides, in alternating order. Times include the start of each program, and a
 * result is the pair with the median ratio.
 *
 * Arguments: `--only a,b` for groups, `--rounds N` (default 3), and `--scale F`, a factor for the large inputs.
 * `commands` needs root.
 */
import { parseArgs } from 'node:util';
import type { BenchResult } from './main.ts';
import { parsePositive } from './support/arguments.ts';
import { figure, inTurn, middlePair, note, type Pair } from './support/figures.ts';
import { interruptible, withScope } from './support/interruptible.ts';
import { prepareCommands } from './tasks/commands.ts';
import { prepareFiles } from './tasks/files.ts';
import { prepareImages } from './tasks/images.ts';
import type { PrepareTasks, TasksOfRound } from './tasks/task.ts';

const GROUPS: Readonly<Record<string, PrepareTasks>> = {
  commands: prepareCommands,
  images: prepareImages,
  files: prepareFiles,
};
const OPTIONS = {
  only: { type: 'string', default: Object.keys(GROUPS).join(',') },
  rounds: { type: 'string', default: '3' },
  scale: { type: 'string', default: '1' },
} as const;

export async function run(args: readonly string[]): Promise<BenchResult[]> {
  const { values } = parseArgs({ args: [...args], options: OPTIONS });
  const [rounds, scale] = [parsePositive('rounds', values.rounds), parsePositive('scale', values.scale)];
  return interruptible(async ({ signal }) => {
    const results: BenchResult[] = [];
    for (const name of values.only.split(',')) {
      const prepare = GROUPS[name];
      if (prepare === undefined) throw new Error(`no group '${name}'; there are: ${Object.keys(GROUPS).join(', ')}`);
      note(`\n${name}`);
      results.push(...(await withScope(signal, async (scope) => measure(await prepare(scope, scale), rounds, signal))));
    }
    return results;
  });
}

async function measure(tasksOf: TasksOfRound, rounds: number, signal: AbortSignal): Promise<BenchResult[]> {
  const measured = new Map<string, Pair[]>();
  for (let round = 0; round < rounds; round++) {
    for (const task of await tasksOf(round)) {
      signal.throwIfAborted();
      measured.set(task.name, [...(measured.get(task.name) ?? []), await inTurn(round, task)]);
    }
  }
  return [...measured].map(([name, pairs]) => {
    const { ours, peer } = middlePair(pairs);
    return figure(name, ours * 1000, peer * 1000, 'ms', null);
  });
}
