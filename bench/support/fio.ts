/** Runs the same fio jobs on Archipelago and its peers. */
import { execFile } from 'node:child_process';
import { run } from '../../chaos/process/programs.ts';

export interface Target {
  readonly name: string;
  /** The fio arguments that select the I/O engine and its volume. */
  readonly engine: readonly string[];
  readonly environment?: Readonly<Record<string, string>>;
}

interface Latency {
  readonly percentile?: Readonly<Record<string, number>>;
}

interface Direction {
  readonly iops: number;
  readonly bw_bytes: number;
  readonly total_ios: number;
  readonly io_bytes: number;
  readonly clat_ns: Latency;
}

export interface FioResult {
  readonly error: number;
  readonly read: Direction;
  readonly write: Direction;
  readonly sync: { readonly lat_ns: Latency };
}

/** Runs one job per target concurrently, and returns their combined result. The targets must be of one kind. */
export async function runFio(
  signal: AbortSignal,
  targets: readonly Target[],
  load: readonly string[],
): Promise<FioResult> {
  const environment = targets[0]?.environment ?? {};
  return parseResult(await run('fio', listArguments(targets, load), { environment, signal }), targets);
}

/** Starts a job that repeats, and returns the function that stops it. */
export function startFio(target: Target, load: readonly string[]): () => Promise<FioResult> {
  const output = Promise.withResolvers<string>();
  const args = listArguments([target], [...load, '--time_based', '--runtime=1h']);
  // After SIGINT, fio prints its results and exits with an error status.
  const child = execFile('fio', args, { env: { ...process.env, ...target.environment } }, (_, stdout, stderr) =>
    output.resolve(stderr + stdout),
  );
  return async () => {
    child.kill('SIGINT');
    return parseResult(await output.promise, [target]);
  };
}

function listArguments(targets: readonly Target[], load: readonly string[]): string[] {
  const jobs = targets.flatMap(({ engine }, place) => [`--name=job-${place}`, ...engine]);
  // Jobs in child processes would survive a kill of fio.
  return ['--output-format=json', '--name=global', '--thread', '--randrepeat=0', '--group_reporting', ...load, ...jobs];
}

function parseResult(text: string, targets: readonly Target[]): FioResult {
  const start = text.indexOf('{');
  const job = start < 0 ? undefined : (JSON.parse(text.slice(start)) as { jobs: readonly FioResult[] }).jobs[0];
  if (job?.error !== 0) throw new Error(`fio failed on ${targets[0]?.name}: ${text}`);
  return job;
}
