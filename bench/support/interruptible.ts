/** Cleanup for benchmarks that start processes. It runs after success, failure and Ctrl-C. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type AtEnd, Ending } from '../../chaos/process/ending.ts';

export interface Undoing {
  /** Registers a cleanup step. The steps run in reverse order. */
  readonly atEnd: AtEnd;
  /** Aborts when the user interrupts the benchmark. Long waits must observe it. */
  readonly signal: AbortSignal;
}

const INTERRUPTED = 130;

export async function interruptible<Result>(body: (undoing: Undoing) => Promise<Result>): Promise<Result> {
  const ending = new Ending();
  const stopped = new AbortController();
  const stop = () => stopped.abort();
  const signals = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;
  for (const each of signals) process.on(each, stop);
  try {
    return await body({ atEnd: ending.add, signal: stopped.signal });
  } catch (error) {
    // A failure that the interruption caused is not reported.
    if (!stopped.signal.aborted) throw error;
  } finally {
    await ending.run();
    for (const each of signals) process.off(each, stop);
  }
  process.stderr.write('stopped\n');
  process.exit(INTERRUPTED);
}

/** Runs a part of a benchmark, and then the cleanup steps of that part. */
export async function withScope<Result>(
  signal: AbortSignal,
  body: (undoing: Undoing) => Promise<Result>,
): Promise<Result> {
  const ending = new Ending();
  try {
    return await body({ atEnd: ending.add, signal });
  } finally {
    await ending.run();
  }
}

/** Creates a temporary directory. Its path is short, because that of a socket has at most 107 bytes. */
export function createDirectory(atEnd: AtEnd): string {
  const directory = mkdtempSync(join(tmpdir(), 'bench-'));
  atEnd(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}
