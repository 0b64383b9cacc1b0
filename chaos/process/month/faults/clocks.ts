/** Wall clocks that can jump while their nodes run. libfaketime reads each node's offset from a file. */
import { renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { sleep } from '../../wait.ts';
import { fakeWallClock } from '../../wall-clock.ts';
import type { Month } from '../context.ts';

const CACHE_SECONDS = 1;

const offsetFileOf = ({ directory }: Month, node: string) => join(directory, `${node}.clock`);

/** Returns the command prefix that gives a node such a clock. */
export function prepareClock(month: Month, node: string): Promise<string[]> {
  const file = offsetFileOf(month, node);
  writeFileSync(file, '+0');
  const settings = [`FAKETIME_TIMESTAMP_FILE=${file}`, `FAKETIME_CACHE_DURATION=${CACHE_SECONDS}`];
  return fakeWallClock(...settings);
}

/** Resolves when all processes of the node have the offset. */
export async function setClock(month: Month, node: string, offsetSeconds: number): Promise<void> {
  const file = offsetFileOf(month, node);
  writeFileSync(`${file}.new`, `${offsetSeconds < 0 ? '' : '+'}${offsetSeconds}`);
  renameSync(`${file}.new`, file);
  // The cache compares whole seconds.
  await sleep((CACHE_SECONDS + 1) * 1000);
}
