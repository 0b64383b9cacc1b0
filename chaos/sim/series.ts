/** Runs a series of seeds, in this thread or in workers, until one fails or none is left. */
import { Worker } from 'node:worker_threads';
import { encryptedSeedFrom } from './encryption.ts';
import { type Outcome, runSeed, type Scenario, seedWith } from './scenario.ts';

export interface Series {
  /** The seed alone selects the scenario. With a bug, there is only one. */
  readonly scenarios: readonly Scenario[];
  readonly first: number;
  readonly count: number;
  readonly bug: string | null;
  readonly level?: number | undefined;
  /** Skips the seeds that have a plain store. They do not count. */
  readonly isEncrypted?: boolean;
  readonly threads: number;
  /** Returns true if there is time for another run. */
  readonly goesOn: () => boolean;
}

interface Draw {
  readonly scenario: Scenario;
  readonly seed: number;
}

/**
 * Reports each clean run, with several threads in any order, and last the failure with the lowest seed, whichever
 * thread finished first.
 */
export async function runSeries(series: Series, tell: (outcome: Outcome) => void): Promise<void> {
  const { scenarios, first, count, bug, level, threads, goesOn } = series;
  let next = first;
  let end = first + count;
  const failures: Outcome[] = [];
  const draw = (): Draw | null => {
    const [only] = scenarios;
    if (bug !== null && only !== undefined) next = seedWith(only, next, bug);
    if (series.isEncrypted) {
      const skipped = encryptedSeedFrom(next) - next;
      next += skipped;
      end += skipped;
    }
    if (failures.length > 0 || next >= end || !goesOn()) return null;
    const seed = next++;
    return { scenario: scenarios[seed % scenarios.length] as Scenario, seed };
  };
  const note = (outcome: Outcome) => {
    if (outcome.failure === null) tell(outcome);
    else failures.push(outcome);
  };
  if (threads > 1) await Promise.all(Array.from({ length: threads }, () => inThread(series, draw, note)));
  else
    for (let drawn = draw(); drawn !== null; drawn = draw())
      note(await runSeed(drawn.scenario, drawn.seed, bug, level));
  const [lowest] = failures.sort((one, other) => one.seed - other.seed);
  if (lowest !== undefined) tell(lowest);
}

function inThread({ bug, level }: Series, draw: () => Draw | null, note: (outcome: Outcome) => void): Promise<void> {
  const worker = new Worker(new URL('worker.ts', import.meta.url), { workerData: { bug, level } });
  return new Promise((resolve, reject) => {
    const feed = () => {
      const drawn = draw();
      if (drawn !== null) worker.postMessage({ scenario: drawn.scenario.name, seed: drawn.seed });
      else worker.terminate().then(() => resolve(), reject);
    };
    worker.on('message', (outcome: Outcome) => {
      note(outcome);
      feed();
    });
    worker.on('error', reject);
    feed();
  });
}
