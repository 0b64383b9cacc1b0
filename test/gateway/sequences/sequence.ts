/** Runs a sequence, and shrinks one that fails to a short transcript. */
import { perform } from './clients/perform.ts';
import { Generator } from './generator.ts';
import { Oracle } from './oracle/oracle.ts';
import { Site } from './site.ts';
import { describeStep, type Step, Violation } from './steps.ts';
import { View } from './view.ts';

const STEPS = 40;

export interface Run {
  readonly steps: { readonly step: Step; readonly refusal: string | null }[];
  violation: Violation | null;
  /** The reads and writes that were judged, and the promises of the trash that were tested by a restore. */
  probes: number;
  restores: number;
}

export function runSeed(seed: number, length = STEPS): Promise<Run> {
  const generator = new Generator(seed);
  return run(length, (index, view, { history }) => generator.next(index + 1, view, history.departures));
}

/** Throws an error with the shortest transcript if a property fails. */
export async function checkSeed(seed: number, length = STEPS): Promise<Run> {
  const result = await runSeed(seed, length);
  if (result.violation !== null) throw new Error(`seed ${seed} fails:\n${transcriptOf(await shrink(result))}`);
  return result;
}

export const replay = (steps: readonly Step[]): Promise<Run> => run(steps.length, (index) => steps[index]!);

async function run(length: number, next: (index: number, view: View, oracle: Oracle) => Step): Promise<Run> {
  const site = await Site.start();
  const oracle = new Oracle(site);
  const result: Run = { steps: [], violation: null, probes: 0, restores: 0 };
  try {
    let before = await View.observe(site);
    for (let index = 0; index < length; index++) {
      const step = next(index, before, oracle);
      const entry = { step, refusal: null as string | null };
      result.steps.push(entry);
      site.advanceTo(step.id);
      entry.refusal = await perform(step, site, before);
      const after = await View.observe(site, before);
      await oracle.judge({ step, isRefused: entry.refusal !== null, before, after });
      result.probes += before.probes;
      before = after;
    }
    await oracle.finish(before);
  } catch (error) {
    result.violation = error instanceof Violation ? error : new Violation('crash', String((error as Error).stack));
  } finally {
    await site.close();
  }
  return { ...result, restores: oracle.restores };
}

/** Removes runs of steps, and then single ones, for as long as the same property fails. */
async function shrink(failed: Run): Promise<Run> {
  let shortest = failed;
  for (let size = Math.ceil(failed.steps.length / 4); size > 0; ) {
    const length = shortest.steps.length;
    for (let end = length; end > 0; end -= size) {
      const kept = shortest.steps.filter((_, index) => index < end - size || index >= end);
      if (kept.length === shortest.steps.length) continue;
      const attempt = await replay(kept.map(({ step }) => step));
      if (attempt.violation?.property === failed.violation?.property) shortest = attempt;
    }
    if (size > 1 || shortest.steps.length === length) size = Math.floor(size / 2);
  }
  return shortest;
}

export function transcriptOf({ steps, violation }: Run): string {
  const lines = steps.map(
    ({ step, refusal }) => describeStep(step) + (refusal === null ? '' : ` (refused: ${refusal})`),
  );
  return [...lines, `${violation?.property}: ${violation?.message}`].join('\n');
}
