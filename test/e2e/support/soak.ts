/** Runs a soak as a test. */
import { expect } from 'vitest';
import type { SoakOptions, SoakResult } from '../../../chaos/process/soak.ts';
import { SEED } from '../../support/seed.ts';
import { atTestEnd } from './processes.ts';

/** The tools that `chaos/containers` needs with GlusterFS, for `requireTools`. */
export const CONTAINER_HOST_TOOLS = ['docker', 'root', 'nsenter', 'iptables', 'tc', 'glusterfsd', 'cc'];

type Run = (options: SoakOptions) => Promise<SoakResult>;

/** Resolves to the counts of the soak and to its log. */
export async function runSoak(run: Run, minutes: number, seed = SEED): Promise<{ counts: SoakResult; log: string }> {
  const notes: string[] = [];
  const counts = await run({
    minutes,
    seed,
    note: (line) => void notes.push(line),
    atEnd: atTestEnd,
    signal: new AbortController().signal,
  }).catch((error: unknown) => {
    console.error(notes.join('\n'));
    throw error;
  });
  return { counts, log: notes.join('\n') };
}

/** Fails with the log of the soak if it finds a violation. */
export async function expectCleanSoak(run: Run, minutes: number): Promise<SoakResult> {
  const { counts, log } = await runSoak(run, minutes);
  expect(counts.violations, log).toBe(0);
  return counts;
}
