/** Child processes of tests: run to their end, or ended with the test. */
import { onTestFinished } from 'vitest';
import * as programs from '../../../chaos/process/programs.ts';

export { type Ended, LAUNCHER, run, runToEnd } from '../../../chaos/process/programs.ts';

/** Registers a cleanup step for the current test. */
export function atTestEnd(step: () => unknown): void {
  onTestFinished(async () => void (await step()));
}

/** Runs a program in the background. It is killed when the test ends. */
export function runBeside(
  program: string,
  args: readonly string[],
  options: programs.RunOptions = {},
): Promise<programs.Ended> {
  return programs.runBeside(atTestEnd, program, args, options);
}
