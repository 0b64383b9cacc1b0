/**
 * The time until the dashboard shows the first rows of 10,000 volumes.
 *
 * `--volumes N` sets the number of volumes, and `--runs N` (9) the number of measurements of each case.
 */
import { parseArgs } from 'node:util';
import { measureFirstRows } from './dashboard/first-rows.ts';
import type { BenchResult } from './main.ts';

export async function run(args: readonly string[]): Promise<BenchResult[]> {
  const options = { volumes: { type: 'string', default: '10000' }, runs: { type: 'string', default: '9' } } as const;
  const { values } = parseArgs({ args: [...args], options });
  return measureFirstRows(Number(values.volumes), Number(values.runs));
}
