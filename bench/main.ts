/**
 * `npm run bench -- NAME` runs `bench/NAME.ts`, whose `run(args)` prints its progress and returns its results. Without
 * NAME, it lists the benchmarks.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { startReaper } from '../chaos/process/reaper/start.ts';
import { exitOnSignals } from './support/interruptible.ts';

/** One result in the JSON of the last line. `peer` and `ratio` are null if there is no comparable program. */
export interface BenchResult {
  readonly case: string;
  readonly ours: number;
  readonly peer: number | null;
  readonly ratio: number | null;
  readonly unit: string;
}

interface Bench {
  run(args: readonly string[]): Promise<readonly BenchResult[]>;
}

const names = readdirSync(import.meta.dirname, { withFileTypes: true })
  .filter((entry) => entry.isFile() && entry.name.endsWith('.ts') && entry.name !== 'main.ts')
  .map((entry) => entry.name.slice(0, -'.ts'.length))
  .sort();

/** Returns the first line of the file's header comment. */
function summaryOf(name: string): string {
  const text = readFileSync(join(import.meta.dirname, `${name}.ts`), 'utf8');
  return /^\/\*\*\s*\**\s*(.*?)\s*(\*\/|\n)/.exec(text)?.[1] ?? '';
}

const [name, ...args] = process.argv.slice(2);
if (name === undefined) {
  const width = Math.max(...names.map((each) => each.length));
  for (const each of names) process.stdout.write(`${each.padEnd(width)} ${summaryOf(each)}\n`);
} else if (names.includes(name)) {
  startReaper();
  exitOnSignals();
  const bench = (await import(`./${name}.ts`)) as Bench;
  const results = await bench.run(args);
  process.stdout.write(`${JSON.stringify({ name, results })}\n`);
} else {
  process.stderr.write(`no benchmark '${name}'; there are: ${names.join(', ') || 'none'}\n`);
  process.exitCode = 2;
}
