/** Runs the same fio jobs on Archipelago and its peers. */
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
  const jobs = targets.flatMap(({ engine }, place) => [`--name=job-${place}`, ...engine]);
  const environment = targets[0]?.environment ?? {};
  const common = ['--output-format=json', '--name=global', '--randrepeat=0', '--group_reporting', ...load];
  const text = await run('fio', [...common, ...jobs], { environment, signal });
  const job = (JSON.parse(text.slice(text.indexOf('{'))) as { jobs: readonly FioResult[] }).jobs[0];
  if (job?.error !== 0) throw new Error(`fio failed on ${targets[0]?.name}: ${text}`);
  return job;
}
