/**
 * `npm run test:batch`: runs the long tier file by file, and records each result with its commit. A later call
 * continues with the files that have not passed.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, existsSync, mkdirSync, openSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { Command, InvalidArgumentError } from 'commander';
import { run } from '../chaos/process/programs.ts';
import { forEachBounded } from '../src/base/concurrency.ts';

/** A file can belong to two projects, one for each store. */
interface Entry {
  readonly project: string;
  readonly file: string;
}

interface Result {
  readonly commit: string;
  readonly state: 'passed' | 'failed';
  readonly seconds: number;
  /** The fresh seed of a failed run. */
  readonly seed?: string | undefined;
}

const VITEST = join(import.meta.dirname, '../node_modules/vitest/vitest.mjs');
const RESULTS = 'build/batch';

const program = new Command('npm run test:batch --')
  .description('Runs the files of the long tier that have not passed on this commit.')
  .argument('[filters...]', 'only the files whose path contains one of these')
  .option('--minutes <number>', 'start no file after this time; 0 only prints the state', atLeast(0))
  .option('--jobs <number>', 'files that run at once', atLeast(1), 2)
  .option('--since <commit>', 'also accept the results of this ancestor and of later commits', 'HEAD')
  .addHelpText(
    'after',
    `
Results and logs are in ${RESULTS}. A skipped test is a failure. The exit status is 0 once every file has passed.
A failed file keeps its seed until it passes, and its .failed.log even then.

Examples:
  npm run test:batch -- --minutes 60      one batch; repeat it until no file is left
  npm run test:batch -- backups           after a fix, repeat the files that it can affect
  npm run test:batch -- --since HEAD~1    then continue with the rest`,
  )
  .parse();
const options = program.opts<{ minutes?: number; jobs: number; since: string }>();

const commit = await readCleanCommit();
const acceptedCommits = await listCommitsSince(options.since);
const entries = await listEntries(program.args);
const endMs = performance.now() + (options.minutes ?? Number.POSITIVE_INFINITY) * 60_000;
// Failed files come last, so that they cannot use up every batch.
await forEachBounded([...entriesIn('pending'), ...entriesIn('failed')], options.jobs, async (entry) => {
  if (performance.now() < endMs) await runEntry(entry);
});
for (const entry of entriesIn('failed')) console.log(`failed: ${pathOf(entry, 'failed.log')}`);
const counts = (['passed', 'failed', 'pending'] as const).map((state) => `${entriesIn(state).length} ${state}`);
console.log(counts.join(', '));
process.exitCode = entriesIn('passed').length === entries.length ? 0 : 1;

async function runEntry(entry: Entry): Promise<void> {
  mkdirSync(dirname(pathOf(entry, 'log')), { recursive: true });
  const previous = readResult(entry);
  // After an interruption, `--since` must not accept the earlier pass.
  if (previous?.state === 'passed') rmSync(pathOf(entry, 'json'));
  const log = openSync(pathOf(entry, 'log'), 'w');
  const startedMs = performance.now();
  const vitest = spawn(process.execPath, [VITEST, 'run', `--project=${entry.project}`, entry.file], {
    stdio: ['ignore', log, log],
    // Another seed would pass without a fix.
    env: { ...process.env, CI: 'true', NO_COLOR: '1', ...(previous?.seed && { ARCHIPELAGO_TEST_SEED: previous.seed }) },
  });
  closeSync(log);
  const [status] = await once(vitest, 'exit');
  if ((await readCleanCommit()) !== commit) refuse('the commit changed during the batch');
  const seconds = Math.round((performance.now() - startedMs) / 1000);
  const result: Result = { commit, seconds, ...(status === 0 ? { state: 'passed' } : keepFailure(entry, previous)) };
  writeFileSync(pathOf(entry, 'tmp'), JSON.stringify(result));
  renameSync(pathOf(entry, 'tmp'), pathOf(entry, 'json'));
  console.log(`${result.state} ${String(seconds).padStart(5)} s  ${entry.file} (${entry.project})`);
  if (status === 0 && previous?.commit === commit) console.log(`flaky: ${pathOf(entry, 'failed.log')}`);
}

function keepFailure(entry: Entry, previous: Result | null): Pick<Result, 'state' | 'seed'> {
  const log = pathOf(entry, 'failed.log');
  renameSync(pathOf(entry, 'log'), log);
  const seed = /^ARCHIPELAGO_TEST_SEED=(\d+) repeats/m.exec(readFileSync(log, 'utf8'))?.[1];
  return { state: 'failed', seed: seed ?? previous?.seed };
}

function entriesIn(state: Result['state'] | 'pending'): Entry[] {
  return entries.filter((entry) => {
    const result = readResult(entry);
    return state === (result !== null && acceptedCommits.includes(result.commit) ? result.state : 'pending');
  });
}

function readResult(entry: Entry): Result | null {
  const path = pathOf(entry, 'json');
  return existsSync(path) ? JSON.parse(readFileSync(path, 'utf8')) : null;
}

function pathOf({ project, file }: Entry, extension: string): string {
  return join(RESULTS, project, `${file}.${extension}`);
}

async function listEntries(filters: readonly string[]): Promise<Entry[]> {
  const listed: { file: string; projectName: string }[] = JSON.parse(
    await run(process.execPath, [VITEST, 'list', '--filesOnly', '--project=long*', '--json']),
  );
  const all = listed.map(({ file, projectName }) => ({ project: projectName, file: relative('.', file) }));
  const chosen = filters.flatMap((filter) => {
    const matching = all.filter(({ file }) => file.includes(filter));
    return matching.length > 0 ? matching : refuse(`no file of the long tier matches '${filter}'`);
  });
  return filters.length === 0 ? all : [...new Set(chosen)];
}

async function readCleanCommit(): Promise<string> {
  if ((await git('status', '--porcelain')) !== '') refuse('results belong to a commit; commit or stash your changes');
  return git('rev-parse', 'HEAD');
}

async function listCommitsSince(first: string): Promise<string[]> {
  await git('merge-base', '--is-ancestor', first, 'HEAD').catch(() => refuse(`'${first}' is no ancestor of HEAD`));
  return (await git('rev-list', 'HEAD', '--not', `${first}^@`)).split('\n');
}

async function git(...args: string[]): Promise<string> {
  return (await run('git', args)).trim();
}

function atLeast(least: number): (text: string) => number {
  return (text) => {
    if (!(Number(text) >= least)) throw new InvalidArgumentError(`It must be a number of at least ${least}.`);
    return Number(text);
  };
}

function refuse(message: string): never {
  return program.error(`error: ${message}`, { exitCode: 2 });
}
