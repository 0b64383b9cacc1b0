/** `npm run soak -- NAME` runs `soaks/NAME.ts`, and `help` prints the usage. The last line of the output is JSON. */
import { randomInt } from 'node:crypto';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { Ending } from './ending.ts';
import { startReaper } from './reaper/start.ts';
import type { Soak } from './soak.ts';

const INTERRUPTED = 130;
const MAX_SEED = 2 ** 32;

const { values, positionals } = parseArgs({
  options: {
    minutes: { type: 'string' },
    seed: { type: 'string' },
    encrypted: { type: 'boolean', default: false },
    help: { type: 'boolean', default: false },
  },
  allowPositionals: true,
});
const soaks = await loadAll();
const [name] = positionals;
const chosen = soaks.find((each) => each.name === name);
const minutes = Number(values.minutes ?? chosen?.minutes);
const seed = Number(values.seed ?? randomInt(MAX_SEED));
if (values.encrypted) process.env['ARCHIPELAGO_TEST_ENCRYPTION'] = '1';
const encryption = process.env['ARCHIPELAGO_TEST_ENCRYPTION'] === '1' ? ' --encrypted' : '';

if (name === undefined || values.help) {
  process.stdout.write(help());
} else if (chosen === undefined) {
  process.stderr.write(`unknown soak '${name}'; available: ${soaks.map((each) => each.name).join(', ')}\n`);
  process.exitCode = 2;
} else if (!(minutes > 0) || !Number.isSafeInteger(seed)) {
  process.stderr.write('--minutes must be a positive number, and --seed an integer\n');
  process.exitCode = 2;
} else {
  process.exitCode = await runSoak(chosen);
}

function help(): string {
  const list = soaks.map((each) => `  ${each.name.padEnd(14)} ${each.summary} (${each.minutes} min)\n`).join('');
  return `npm run soak -- NAME [--minutes M] [--seed S] [--encrypted]

Runs a long loop of faults against real daemons, which it starts and stops.

${list}
  --minutes M    nominal length, instead of the default above; a soak ends by its counts of faults and requests
  --seed S       seed of the fault schedule; random by default
  --encrypted    create encrypted stores, as ARCHIPELAGO_TEST_ENCRYPTION=1 does

Exit status: 0 passed, 1 failed, 2 invalid options, 130 interrupted.
`;
}

async function loadAll(): Promise<Soak[]> {
  const directory = join(import.meta.dirname, 'soaks');
  const files = readdirSync(directory).filter((file) => file.endsWith('.ts'));
  return Promise.all(files.sort().map(async (file) => ((await import(join(directory, file))) as { soak: Soak }).soak));
}

async function runSoak(soak: Soak): Promise<number> {
  startReaper();
  const ending = new Ending();
  const stopped = new AbortController();
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, () => stopped.abort());
  const note = (line: string) => void process.stdout.write(`${line}\n`);
  note(`soak ${soak.name}, ${minutes} min, --seed ${seed}${encryption}`);
  let failed = false;
  let counts: Readonly<Record<string, number>> = {};
  try {
    counts = await soak.run({ minutes, seed, note, atEnd: ending.add, signal: stopped.signal });
  } catch (error) {
    failed = true;
    note(error instanceof Error ? (error.stack ?? error.message) : String(error));
  } finally {
    await ending.run();
  }
  failed ||= (counts['violations'] ?? 0) > 0;
  if (failed) note(`to repeat: npm run soak -- ${soak.name} --minutes ${minutes} --seed ${seed}${encryption}`);
  note(JSON.stringify({ name: soak.name, seed, minutes, ...counts }));
  if (failed) return 1;
  return stopped.signal.aborted ? INTERRUPTED : 0;
}
