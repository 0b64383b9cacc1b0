/**
 * Is preloaded into the processes of a node. At SIGUSR2 it collects garbage, and writes the live memory to a file. It
 * also shortens the load history, which would otherwise grow for its first hour.
 */
import { renameSync, writeFileSync } from 'node:fs';
import { createRequire, registerHooks } from 'node:module';
import { join } from 'node:path';
import { getHeapSpaceStatistics } from 'node:v8';
import { isMainThread } from 'node:worker_threads';

export interface LiveMemory {
  readonly heapBytes: number;
  readonly mallocBytes: number;
}

const HISTORY_URL = new URL('../../../../src/volume/load/history.ts', import.meta.url).href;
const HISTORY_STEP = /(?<=const HISTORY_STEP_MS = )[\d_]+/;
/** The history is then full after 90 seconds. */
const SHORT_STEP_MS = 250;
/** Bytecode and machine code grow while rare functions run for the first time or become hot. */
const CODE_SPACE = /code|trusted/;

function shortenHistory(source: string): string {
  if (!HISTORY_STEP.test(source)) throw new Error(`${HISTORY_URL} does not define HISTORY_STEP_MS`);
  return source.replace(HISTORY_STEP, String(SHORT_STEP_MS));
}

function report(directory: string): void {
  const mallocUsed: () => number = createRequire(import.meta.url)(join(directory, 'malloc-used.node'));
  // The second collection waits until the buffers that the first one has found are freed.
  for (let count = 0; count < 2; count++) gc!();
  const spaces = getHeapSpaceStatistics().filter((space) => !CODE_SPACE.test(space.space_name));
  const heapBytes = spaces.reduce((sum, space) => sum + space.space_used_size, 0);
  const file = join(directory, `${process.pid}.json`);
  writeFileSync(`${file}.new`, JSON.stringify({ heapBytes, mallocBytes: mallocUsed() } satisfies LiveMemory));
  renameSync(`${file}.new`, file);
}

if (isMainThread) {
  process.on('SIGUSR2', () => report(process.env['ARCHIPELAGO_PROBE_DIRECTORY']!));
  registerHooks({
    load(url, context, nextLoad) {
      const loaded = nextLoad(url, context);
      return url === HISTORY_URL ? { ...loaded, source: shortenHistory(String(loaded.source)) } : loaded;
    },
  });
}
