/**
 * Runs seeds against a product with a planted mistake, and prints the first violation as JSON:
 *
 *     node test/gateway/sequences/planted-main.ts MISTAKE FIRST_SEED COUNT
 *
 * The source is patched while it loads, which needs a process of its own.
 */
import { registerHooks } from 'node:module';
import { MISTAKES } from './mistakes.ts';

const [name, first, count] = process.argv.slice(2);
const { file, from, to } = MISTAKES.find((each) => each.name === name)!;

registerHooks({
  load(url, context, next) {
    const loaded = next(url, context);
    return url.endsWith(`/${file}`) ? { ...loaded, source: String(loaded.source).replace(from, () => to) } : loaded;
  },
});

const { runSeed, transcriptOf } = await import('./sequence.ts');

for (let seed = Number(first); seed < Number(first) + Number(count); seed++) {
  const run = await runSeed(seed);
  if (run.violation === null) continue;
  const steps = run.steps.map(({ step }) => step);
  console.log(JSON.stringify({ seed, property: run.violation.property, steps, transcript: transcriptOf(run) }));
  break;
}
