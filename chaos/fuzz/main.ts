/** The command line of the fuzzer; see `HELP`. */
import { randomInt } from 'node:crypto';
import { parseArgs } from 'node:util';
import { TARGETS } from './catalog.ts';
import { type FuzzReport, fuzz } from './supervisor.ts';

const list = Object.entries(TARGETS).map(([name, [summary]]) => `  ${name.padEnd(16)} ${summary}`);
const HELP = `npm run fuzz -- NAME... [--minutes M] [--inputs N] [--seed S] [--errors]

Feeds mutated input to a parser, under a memory cap. Each input must give a usable value or a coded error.

${list.join('\n')}
  all              each of them in turn

  --minutes M      stop each target after M minutes (default: 1, unless --inputs is given)
  --inputs N       stop each target after N inputs
  --seed S         the seed of the first input; random by default
  --errors         list the distinct errors with their counts

Exit status: 0 passed, 1 failed, 2 invalid options.`;

const { values, positionals } = parseArgs({
  options: {
    minutes: { type: 'string' },
    inputs: { type: 'string' },
    seed: { type: 'string' },
    errors: { type: 'boolean' },
    help: { type: 'boolean' },
  },
  allowPositionals: true,
});
const targets = positionals.flatMap((name) => (name === 'all' ? Object.keys(TARGETS) : name));
const unknown = targets.find((name) => !Object.hasOwn(TARGETS, name) && !name.startsWith('planted-'));
const seed = Number(values.seed ?? randomInt(2 ** 40));
const inputs = values.inputs === undefined ? undefined : Number(values.inputs);
const minutes = values.minutes === undefined && inputs !== undefined ? undefined : Number(values.minutes ?? 1);

if (targets.length === 0 || values.help) console.log(HELP);
else if (unknown !== undefined) fail(2, `unknown target '${unknown}'; \`npm run fuzz\` lists the targets`);
else if (!((minutes ?? 1) > 0 && (inputs ?? 1) > 0 && Number.isSafeInteger(seed)))
  fail(2, '--minutes and --inputs must be positive numbers, and --seed an integer');
else await fuzz({ targets, seed, inputs, minutes }, print).catch((error: Error) => fail(1, error.message));

function print({ errors, ...report }: FuzzReport): void {
  if (values.errors) for (const [message, count] of errors) console.log(`${String(count).padStart(8)} ${message}`);
  console.log(JSON.stringify({ ...report, distinctErrors: errors.length, seed }));
}

function fail(status: number, message: string): void {
  console.error(message);
  process.exitCode = status;
}
