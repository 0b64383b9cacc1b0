/** All features together, through disasters, compared with a model. */
import { Violation } from '../../checkers/checker.ts';
import { isEncryptedSeed } from '../encryption.ts';
import type { Scenario } from '../scenario.ts';
import { BUGS } from './bugs.ts';
import { execute, type Plan, planOf, reduce } from './plan.ts';
import type { ModelBug } from './planting.ts';

export const MODEL = modelScenario('model', planOf, BUGS);

export function modelScenario(
  name: string,
  planOfSeed: (seed: number) => Plan,
  bugs: readonly ModelBug[],
  executePlan = execute,
): Scenario {
  const runSeed: Scenario['run'] = async (seed, bugName, level) => {
    const plan = { ...planOfSeed(seed), isEncrypted: isEncryptedSeed(seed), ...(level && { level }) };
    const restore = bugs.find(({ name }) => name === bugName)?.plant();
    const execution = await executePlan(plan).finally(restore);
    if (execution.error === null) {
      const { history, counts } = execution.run;
      const {
        'kill and restart': crashes = 0,
        elect: elections = 0,
        'acknowledged write': acknowledgedWrites = 0,
      } = counts;
      return { totals: { events: history.length, crashes, elections, acknowledgedWrites }, counts };
    }
    // A search for a planted bug would spend most of its time on reductions.
    const { run, error } = bugName === null ? await reduce(plan, execution, executePlan) : execution;
    const history =
      `\n\n${bugName === null ? 'The steps that lead to it' : 'The history'} (# is the position in the registry's ` +
      `log):\n${run.history.join('\n')}\n`;
    if (error instanceof Violation) throw new Violation(error.checker, error.message + history);
    error!.stack += history;
    throw error;
  };
  return { name, bugs, run: runSeed };
}
