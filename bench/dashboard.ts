/**
 * The time until the dashboard shows the first rows of 10,000 volumes, and what an open dashboard costs guest I/O.
 *
 * `--volumes N` sets the number of volumes, and `--runs N` (9) the number of measurements of each case.
 * `--rounds N` (12) sets the number of turns of guest I/O in each case. `--only rows` or `--only io` runs one half.
 */
import { parseArgs } from 'node:util';
import { measureFirstRows } from './dashboard/first-rows.ts';
import { measureGuestIo } from './dashboard/guest-io.ts';
import type { BenchResult } from './main.ts';

export async function run(args: readonly string[]): Promise<BenchResult[]> {
  const options = {
    volumes: { type: 'string', default: '10000' },
    runs: { type: 'string', default: '9' },
    rounds: { type: 'string', default: '12' },
    only: { type: 'string' },
  } as const;
  const { values } = parseArgs({ args: [...args], options });
  return [
    ...(values.only === 'io' ? [] : await measureFirstRows(Number(values.volumes), Number(values.runs))),
    ...(values.only === 'rows' ? [] : await measureGuestIo(Number(values.rounds))),
  ];
}
