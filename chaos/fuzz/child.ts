/** Runs the inputs of a `FuzzPlan`, and prints a `FuzzReport` for each target. A failure ends the process. */
import { writeSync } from 'node:fs';
import { nextTurn } from '../../src/base/index.ts';
import { loadTarget } from './catalog.ts';
import { Mutator } from './mutator.ts';
import { codeOf } from './oracle.ts';
import { type FuzzPlan, type FuzzReport, POSITION_FD } from './supervisor.ts';

const MAX_DISTINCT_ERRORS = 1000;

const plan: FuzzPlan = JSON.parse(process.argv[2]!);
for (const name of plan.targets) console.log(encodeLine(await run(name)));

/** JSON leaves U+2028 and U+2029 unescaped, but the supervisor's `readline` ends a line at them. */
function encodeLine(report: FuzzReport): string {
  return JSON.stringify(report).replaceAll('\u2028', '\\u2028').replaceAll('\u2029', '\\u2029');
}

function recordPosition(position: string): void {
  writeSync(POSITION_FD, position.padEnd(64), 0);
}

async function run(name: string): Promise<FuzzReport> {
  recordPosition('');
  const target = await loadTarget(name);
  const [startedCpu, endMs] = [process.cpuUsage(), performance.now() + (plan.minutes ?? Infinity) * 60_000];
  const counts = { inputs: 0, intact: 0, accepted: 0 };
  const errors = new Map<string, number>();
  for (; counts.inputs < (plan.inputs ?? Infinity) && performance.now() < endMs; counts.inputs++) {
    const seed = plan.seed + counts.inputs;
    recordPosition(`${name} --seed ${seed}`);
    const mutator = new Mutator(seed);
    try {
      await target(mutator);
      counts[mutator.hasMutated ? 'accepted' : 'intact']++;
    } catch (error) {
      const kind = `${codeOf(error)}: ${withoutValues((error as Error).message)}`;
      if (!mutator.hasMutated) throw new Error('a valid sample was refused', { cause: error });
      if (errors.has(kind) || errors.size < MAX_DISTINCT_ERRORS) errors.set(kind, (errors.get(kind) ?? 0) + 1);
    }
    // An unhandled rejection must count against its own input.
    await nextTurn();
  }
  const { user, system } = process.cpuUsage(startedCpu);
  return { name, ...counts, cpuSeconds: Math.round((user + system) / 1e5) / 10, errors: [...errors].sort() };
}

function withoutValues(message: string): string {
  return message
    .slice(0, 200)
    .replace(/(?<!\w)["'](.*["']|.*)|(?<=element |attribute |condition on |not valid JSON: ).*/s, '_')
    .replace(/-?\b([a-f]*\d[\w.+]*|[a-f]{2}(?=\/)|[a-f]{6,}\b)/g, 'N');
}
