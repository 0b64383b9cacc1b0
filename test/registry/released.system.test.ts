/**
 * Until the level is raised, this version and the previous release must apply every entry with byte-identical results.
 * Otherwise their states would diverge.
 */
import { join } from 'node:path';
import fc from 'fast-check';
import { expect, it } from 'vitest';
import { run } from '../../chaos/process/programs.ts';
import { PREVIOUS_LEVEL, previousRelease } from '../../chaos/process/released.ts';
import { Registry } from '../../src/registry/registry.ts';
import { type Applied, applyLogs } from '../support/apply-logs.ts';
import { runsInTier } from '../support/long-only.ts';
import { neverSucceeding, randomLogs } from './random-logs.ts';

/** Returns the logs and their outcomes. They start at the level `from`, and end at that of the previous release. */
async function expectEqualOutcomes(from: number, sampling: { numRuns: number; seed?: number }) {
  const logs = fc.sample(randomLogs(PREVIOUS_LEVEL, from), sampling);
  const program = join(import.meta.dirname, '../support/fixtures/apply-logs.ts');
  const module = join(await previousRelease(), 'src/registry/registry.ts');
  const theirs: Applied[][] = JSON.parse(
    await run(process.execPath, [program, module], { input: JSON.stringify(logs) }),
  );
  const ours = applyLogs(() => new Registry(), logs);
  for (const [at, log] of logs.entries()) {
    for (const [index, command] of log.entries())
      expect(ours[at]![index], `log ${at}, entry ${index}: ${atob(command)}`).toEqual(theirs[at]![index]);
  }
  return { logs, theirs };
}

it('logs in which every command succeeds produce equal results and states', async () => {
  const { logs, theirs } = await expectEqualOutcomes(PREVIOUS_LEVEL, { numRuns: 150, seed: 1 });
  expect(neverSucceeding(PREVIOUS_LEVEL, logs, theirs)).toEqual([]);
});

// Every cluster begins at level 1, and the previous upgrade may be unfinished.
it.each([1, PREVIOUS_LEVEL - 1, PREVIOUS_LEVEL])('random logs from level %i do so too', async (level) => {
  await expectEqualOutcomes(level, { numRuns: runsInTier(40) });
});
