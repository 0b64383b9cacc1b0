/**
 * The command line of the simulator; see `HELP`. The last line of the output is JSON.
 *
 * With `--scenario all`, the seed selects the scenario. A failure prints the command that replays it.
 */
import { availableParallelism } from 'node:os';
import { parseArgs } from 'node:util';
import { FLOOR_LEVEL, LATEST_LEVEL } from '../../src/registry/index.ts';
import { type BugRow, lineOf, measureBug, TABLE_HEAD } from './bug-table.ts';
import { FIRST_ENCRYPTED_SEED } from './encryption.ts';
import { checkRecord, searchSeed } from './recorded-seeds.ts';
import { NO_TOTALS, type Outcome, type Report, replayCommand, runSeed, type Scenario } from './scenario.ts';
import { SCENARIOS, scenarioOf } from './scenarios.ts';
import { runSeries } from './series.ts';

const RECORD_SEEDS = 2_000;

const HELP = `npm run sim -- [options]

Runs the production code in a deterministic simulation with injected faults, and checks its invariants.

  --scenario NAME  ${SCENARIOS.map(({ name }) => name).join(', ')}, or all (default: all, in rotation)
  --seeds N        run N seeds, starting at --seed (default: 1000, unless --seed, --minutes or --bug is given)
  --seed S         the first seed (default: 1); on its own, run only this seed
  --level L        start at feature level L, from ${FLOOR_LEVEL} on (default: mostly the latest).
                   Ignored by raft, fleet, classes, the volume and file scenarios, --bases and --record.
  --encrypted      run only the seeds that have an encrypted store: every fifth from ${FIRST_ENCRYPTED_SEED} on
  --minutes M      stop after M minutes
  --threads T      run T seeds in parallel (default: 1, or 2 with --bug)
  --list-bugs      list the planted bugs
  --bug NAME       plant a bug and run its scenario until the bug is detected, by default for at most one minute
  --bases N        search for each bug of the scenario (or --bug) from N base seeds, and print the cost. Each search
                   uses one thread and at most 120 CPU seconds. Exit 1 if fewer than 90% of a bug's searches succeed.
  --record         check the recorded seed of each bug of the scenario (or --bug). If it no longer exposes the bug,
                   search --seeds seeds (default: ${RECORD_SEEDS}) starting at --seed, and print the \`seed\` and
                   \`caughtBy\` to record. Exit 1 if a record must change.
  --help           print this help

Exit status:
  0   all runs passed
  1   a checker found a violation
  2   a run did not converge after the faults ended
  3   the code under test crashed
  64  invalid options
`;

const { values } = parseArgs({
  options: {
    seeds: { type: 'string' },
    seed: { type: 'string' },
    level: { type: 'string' },
    encrypted: { type: 'boolean', default: false },
    minutes: { type: 'string' },
    scenario: { type: 'string', default: 'all' },
    bug: { type: 'string' },
    threads: { type: 'string' },
    bases: { type: 'string' },
    record: { type: 'boolean', default: false },
    'list-bugs': { type: 'boolean', default: false },
    help: { type: 'boolean', default: false },
  },
});

const level = values.level === undefined ? undefined : Number(values.level);
const totals = { seeds: 0, ...NO_TOTALS, violations: 0, stuck: 0 };
const counts: Record<string, number> = {};

process.exitCode = await main();

function main(): number | Promise<number> {
  if (values.help) {
    console.log(HELP);
    return 0;
  }
  return values['list-bugs'] ? listBugs() : run();
}

function listBugs(): number {
  for (const { bugs } of SCENARIOS) for (const { name } of bugs) console.log(name);
  return 0;
}

function chosenScenarios(bug: string | null): readonly Scenario[] {
  if (bug !== null) return SCENARIOS.filter(({ bugs }) => bugs.some(({ name }) => name === bug));
  return SCENARIOS.filter(({ name }) => values.scenario === name || values.scenario === 'all');
}

async function run(): Promise<number> {
  const bug = values.bug ?? null;
  const scenarios = chosenScenarios(bug);
  if (scenarios.length === 0) {
    if (bug === null)
      console.error(`no scenario ${values.scenario}; there are: ${SCENARIOS.map(({ name }) => name).join(', ')}, all`);
    else console.error(`unknown bug ${bug}; see --list-bugs`);
    return 64;
  }
  if (level !== undefined && !(Number.isInteger(level) && level >= FLOOR_LEVEL && level <= LATEST_LEVEL)) {
    console.error(`--level must be from ${FLOOR_LEVEL} to ${LATEST_LEVEL}`);
    return 64;
  }
  if (values.record) return await recordSeeds(scenarios, bug);
  return values.bases === undefined
    ? await runSeeds(scenarios, bug)
    : await measureBugs(scenarios, bug, Number(values.bases));
}

async function recordSeeds(scenarios: readonly Scenario[], only: string | null): Promise<number> {
  const outdated: string[] = [];
  for (const scenario of scenarios) {
    for (const bug of scenario.bugs) {
      if (only !== null && bug.name !== only) continue;
      if ((await checkRecord(scenario, bug)) === null) {
        console.log(`${bug.name}: seed ${bug.seed} is up to date`);
        continue;
      }
      outdated.push(bug.name);
      const { seed, others } = await searchSeed(
        scenario,
        bug,
        Number(values.seed ?? 1),
        Number(values.seeds ?? RECORD_SEEDS),
      );
      if (seed !== null) {
        console.log(`${bug.name}: record seed: ${seed}, caughtBy: '${bug.caughtBy}'`);
        continue;
      }
      console.log(
        `${bug.name}: not caught by '${bug.caughtBy}'. ` +
          'Search more --seeds, repair the hook, or record a detector that fits the mistake:',
      );
      for (const [detector, first] of others) {
        console.log(
          detector === null
            ? `  (seed ${first} crashes, which does not count)`
            : `  seed: ${first}, caughtBy: '${detector}'`,
        );
      }
    }
  }
  console.log(JSON.stringify({ outdated }));
  return outdated.length === 0 ? 0 : 1;
}

async function measureBugs(scenarios: readonly Scenario[], only: string | null, bases: number): Promise<number> {
  const rows: BugRow[] = [];
  console.log(TABLE_HEAD);
  for (const scenario of scenarios) {
    for (const { name } of scenario.bugs) {
      if (only !== null && name !== only) continue;
      const row = await measureBug(scenario, name, Number(values.seed ?? 1), bases);
      rows.push(row);
      console.log(lineOf(row));
    }
  }
  console.log(
    JSON.stringify({ bugs: rows.length, missed: rows.filter(({ passes }) => !passes).map(({ bug }) => bug) }),
  );
  return rows.every(({ passes }) => passes) ? 0 : 1;
}

async function runSeeds(scenarios: readonly Scenario[], bug: string | null): Promise<number> {
  const minutes = values.minutes ?? (bug === null ? undefined : '1');
  const endMs = minutes === undefined ? Number.POSITIVE_INFINITY : performance.now() + Number(minutes) * 60_000;
  const startedCpu = process.cpuUsage();
  const first = Number(values.seed ?? 1);
  let next = first;
  let failed: Outcome | null = null;
  await runSeries(
    {
      scenarios,
      first,
      count: Number(
        values.seeds ??
          (bug !== null || minutes !== undefined ? Number.POSITIVE_INFINITY : values.seed === undefined ? 1_000 : 1),
      ),
      bug,
      level,
      isEncrypted: values.encrypted,
      threads: Number(values.threads ?? (bug === null ? 1 : Math.min(2, availableParallelism()))),
      goesOn: () => performance.now() < endMs,
    },
    (outcome) => {
      totals.seeds++;
      next = Math.max(next, outcome.seed + 1);
      if (outcome.report !== null) add(outcome.report);
      else failed = outcome;
    },
  );
  const { user, system } = process.cpuUsage(startedCpu);
  const cpuSeconds = (user + system) / 1e6;
  const exit = failed === null ? 0 : await report(failed, bug);
  if (exit === 0) console.log(bug === null ? `continue with --seed ${next}` : `${bug} was not found`);
  console.log(`faults: ${JSON.stringify(counts)}`);
  console.log(
    `${totals.events} events in ${cpuSeconds.toFixed(1)} CPU seconds: ` +
      `${Math.round(totals.events / cpuSeconds)} per CPU second`,
  );
  console.log(JSON.stringify(totals));
  return exit;
}

function add(runReport: Report): void {
  for (const [name, number] of Object.entries(runReport.totals)) totals[name as keyof typeof NO_TOTALS] += number;
  for (const [name, number] of Object.entries(runReport.counts)) counts[name] = (counts[name] ?? 0) + number;
}

/** Prints a failure and its replay command. Returns the exit status. */
async function report({ scenario, seed, failure }: Outcome, bug: string | null): Promise<number> {
  if (failure === null) return 0;
  if (failure.exit === 1) totals.violations++;
  if (failure.exit === 2) totals.stuck++;
  console.log(failure.text);
  console.log(`replay: ${replayCommand(scenario, seed, bug, level)}`);
  if (bug === null) return failure.exit;
  const other = (await runSeed(scenarioOf(scenario), seed, null, level)).failure;
  if (other !== null) {
    console.log(`and the same seed without ${bug} fails too: ${other.text}`);
    console.log(`replay: ${replayCommand(scenario, seed, null, level)}`);
    return 3;
  }
  console.log(`the same seed without ${bug} is clean`);
  return failure.exit;
}
