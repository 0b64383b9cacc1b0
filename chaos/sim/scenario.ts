/** The interface of a scenario, and the outcome of a run in a form that can be passed between threads. */
import { ArchipelagoError, AssertionFailure } from '../../src/base/index.ts';
import { Violation } from '../checkers/checker.ts';
import { isEncryptedSeed } from './encryption.ts';

/** Totals over all runs, as printed in the last line of the output. */
export const NO_TOTALS = {
  events: 0,
  crashes: 0,
  partitions: 0,
  pauses: 0,
  elections: 0,
  failovers: 0,
  handovers: 0,
  acknowledgedWrites: 0,
};

export type Totals = Record<keyof typeof NO_TOTALS, number>;

export interface Report {
  /** A scenario omits the totals that do not apply to it. */
  readonly totals: Partial<Totals>;
  /** Counts of faults and other events, by kind. */
  readonly counts: Readonly<Record<string, number>>;
}

export interface PlantedBug {
  readonly name: string;
  /** A description of the programming mistake. */
  readonly mistake: string;
  /** The seed of a run that exposes the bug. `npm run sim -- --bug NAME --record` searches for one. */
  readonly seed: number;
  /** The detector that must report the bug in that run; see `Failure.detector`. */
  readonly caughtBy: string;
}

export interface Scenario {
  readonly name: string;
  readonly bugs: readonly PlantedBug[];
  /**
   * Executes one run, which depends only on its seed. A bug changes the code under test, but not the workload. Throws a
   * `Violation`, `Stuck`, or an error of the code under test. `level` replaces the feature level at which the run
   * would start, if the scenario draws one.
   */
  run(seed: number, bug: string | null, level?: number): Promise<Report>;
  /** Returns true if the run of this seed can expose the bug (default: always). Searches skip other seeds. */
  canHave?(seed: number, bug: string): boolean;
}

/** Returns the first seed at or after `from` that can expose the bug. The hooks of bugs expect a plain store. */
export function seedWith({ canHave }: Scenario, from: number, bug: string): number {
  let seed = from;
  while (isEncryptedSeed(seed) || canHave?.(seed, bug) === false) seed++;
  return seed;
}

/** Returns the command that replays a run. */
export function replayCommand(scenario: string, seed: number, bug: string | null, level?: number): string {
  const command = `npm run sim -- --scenario ${scenario} --seed ${seed}${level ? ` --level ${level}` : ''}`;
  return bug === null ? command : `${command} --seeds 1 --bug ${bug}`;
}

/** A run did not converge after all faults had ended. */
export class Stuck extends Error {
  override readonly name = 'Stuck';
}

export interface Failure {
  /** The exit status: 1 for a violation, 2 if the run did not converge, 3 for a crash. */
  readonly exit: 1 | 2 | 3;
  /**
   * The check that failed: the name of a checker, `liveness` for a run that did not converge, `assertion: MESSAGE` for
   * a production assertion, or `corrupt` for a production integrity check on stored data. Null for any other exception,
   * which a broken hook can cause as well as a bug.
   */
  readonly detector: string | null;
  readonly text: string;
}

export interface Outcome {
  readonly scenario: string;
  readonly seed: number;
  readonly report: Report | null;
  readonly failure: Failure | null;
}

export async function runSeed(
  { name: scenario, run }: Scenario,
  seed: number,
  bug: string | null,
  level?: number,
): Promise<Outcome> {
  try {
    return { scenario, seed, report: await run(seed, bug, level), failure: null };
  } catch (error) {
    return { scenario, seed, report: null, failure: failureOf(error, seed, bug !== null) };
  }
}

function failureOf(error: unknown, seed: number, planted: boolean): Failure {
  const detector = detectorOf(error);
  if (error instanceof Violation)
    return { exit: 1, detector, text: `violation found by ${error.checker}, seed ${seed}: ${error.message}` };
  if (error instanceof Stuck)
    return { exit: 2, detector, text: `stuck (found by liveness), seed ${seed}: ${error.message}` };
  const stack = error instanceof Error ? (error.stack ?? error.message) : String(error);
  if (planted && detector !== null)
    return { exit: 1, detector, text: `violation found by ${detector}, seed ${seed}: ${stack}` };
  return { exit: 3, detector, text: `crash, seed ${seed}: ${stack}` };
}

function detectorOf(error: unknown): string | null {
  // Numbers are masked, so that one assertion has one name in all runs.
  if (error instanceof AssertionFailure) return `assertion: ${error.message.replace(/\d+/g, 'N')}`;
  if (error instanceof Violation)
    return error.checker === 'assertions' ? detectorOf(new AssertionFailure(error.message)) : error.checker;
  if (error instanceof Stuck) return 'liveness';
  return error instanceof ArchipelagoError && error.code === 'corrupt' ? 'corrupt' : null;
}
