/** The ownership scenario: handovers and takeovers of one volume, in scripted histories and in randomized runs. */
import type { Report, Scenario } from '../scenario.ts';
import type { HistoryBug } from './bugs/bug.ts';
import { runHistory } from './histories/history.ts';
import { HISTORIES } from './histories/index.ts';
import type { BugHooks } from './randomized/bugs/bug.ts';
import { RANDOMIZED_BUGS, SCRIPTED_BUGS_IN_RANDOMIZED_RUNS } from './randomized/bugs/index.ts';
import { OwnershipSimulation } from './randomized/simulation.ts';

const SCRIPTED_BUGS: readonly HistoryBug[] = HISTORIES.map(({ bug }) => bug);

export const OWNERSHIP: Scenario = {
  name: 'ownership',
  bugs: [...SCRIPTED_BUGS.map((bug, position) => ({ ...bug, seed: 2 * position })), ...RANDOMIZED_BUGS],

  /** Even seeds cycle through the scripted histories. Odd seeds are randomized runs. */
  run(seed, bug, level) {
    return isScripted(seed)
      ? history(seed / 2, scriptedBug(bug))
      : runRandomized(new OwnershipSimulation(seed, randomizedBug(bug), { level }));
  },

  canHave: (seed, bug) => (isScripted(seed) ? scriptedBug(bug) : randomizedBug(bug)) !== null,
};

function isScripted(seed: number): boolean {
  return seed % 2 === 0;
}

function scriptedBug(bug: string | null): HistoryBug | null {
  return SCRIPTED_BUGS.find(({ name }) => name === bug) ?? null;
}

function randomizedBug(bug: string | null): BugHooks | null {
  return [...RANDOMIZED_BUGS, ...SCRIPTED_BUGS_IN_RANDOMIZED_RUNS].find(({ name }) => name === bug) ?? null;
}

async function history(number: number, bug: HistoryBug | null): Promise<Report> {
  const scripted = HISTORIES[number % HISTORIES.length];
  if (scripted === undefined) throw new Error('the list of histories is empty');
  const { cluster, ledger } = await runHistory(scripted, bug);
  return {
    totals: { events: cluster.disk.operations, acknowledgedWrites: ledger.acknowledgedWrites },
    counts: { histories: 1 },
  };
}

export async function runRandomized(simulation: OwnershipSimulation): Promise<Report> {
  const { events, faults, disk, network, elections, acknowledgedWrites, handovers, expirations, ...counts } =
    await simulation.run();
  const partitions = faults.partitions + faults.oneWayPartitions + faults.bridgePartitions;
  const crashes = faults.crashes + faults.dataDeaths + faults.powerFailures;
  const pauses = faults.pauses + faults.dataPauses + faults.controlPauses;
  return {
    totals: { events, crashes, partitions, pauses, elections, failovers: expirations, handovers, acknowledgedWrites },
    counts: { worlds: 1, ...disk, ...faults, ...network, ...counts },
  };
}
