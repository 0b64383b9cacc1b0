/**
 * Loaded into every process of the cluster. A timer runs only between two turns of the event loop, so the main thread's
 * CPU time between two runs exceeds the longest turn by at most the interval. Each line of the file is a `LongTurn`.
 */
import { appendFileSync } from 'node:fs';
import { isMainThread } from 'node:worker_threads';

export const TURN_FILE_VARIABLE = 'BENCH_TURN_FILE';
/** Shorter turns are not recorded. */
export const RESOLUTION_MS = 5;

export interface LongTurn {
  readonly role: string;
  readonly cpuMs: number;
}

function threadCpuMs(): number {
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1000;
}

const file = process.env[TURN_FILE_VARIABLE];
if (file !== undefined && isMainThread) {
  const role = /node\/(\w+)\/main/.exec(process.argv[1] ?? '')?.[1] ?? 'control';
  let lastMs = threadCpuMs();
  setInterval(() => {
    const cpuMs = threadCpuMs() - lastMs;
    lastMs += cpuMs;
    if (cpuMs > RESOLUTION_MS) appendFileSync(file, `${JSON.stringify({ role, cpuMs } satisfies LongTurn)}\n`);
  }, RESOLUTION_MS).unref();
}
