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
const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;

/** Turns a signal outside `interruptible` into an exit, because its default action would skip the `exit` listeners. */
export function exitOnSignals(): void {
  for (const signal of SIGNALS) {
    process.on(signal, () => {
      if (process.listenerCount(signal) === 1) process.exit(INTERRUPTED);
    });
  }
}

export async function interruptible<Result>(body: (undoing: Undoing) => Promise<Result>): Promise<Result> {
  const ending = new Ending();
  const stopped = new AbortController();
  const stop = () => stopped.abort();
  for (const each of SIGNALS) process.on(each, stop);
  try {
    return await body({ atEnd: ending.add, signal: stopped.signal });
  } catch (error) {
    // A failure that the interruption caused is not reported.
    if (!stopped.signal.aborted) throw error;
  } finally {
    await ending.run();
    for (const each of SIGNALS) process.off(each, stop);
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
