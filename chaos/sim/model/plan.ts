/**
 * The steps of a run, drawn from its seed; their execution; and the reduction of a failing plan to the steps that
 * matter.
 */

import { broken, Prng } from '../../../src/base/index.ts';
import { drawLevel } from '../levels.ts';
import { checkEverything, checkRegistry } from './checks.ts';
import { Cluster } from './cluster/cluster.ts';
import type { Settings } from './cluster/config.ts';
import { watchMaps } from './map-watch.ts';
import { addOldVolume } from './old-volume.ts';
import { checkBackgroundWork } from './operations/background.ts';
import { OPERATIONS } from './operations/index.ts';
import { backUp, collect, raiseLevel, SCOPED_CYCLE } from './operations/maintenance.ts';
import { endStoreFaults } from './operations/store-faults.ts';
import { restoreAll } from './operations/trash.ts';
import { type Operation, Run } from './run.ts';
import { watchScopedCycles } from './scoped-cycles.ts';

const STEPS = 100;
/** Gives the other operations data to act on. */
const OPENING = ['create', 'write', 'write', 'snapshot'];

interface Step {
  readonly operation: Operation;
  readonly seed: number;
}

export interface Plan extends Settings {
  readonly level: number;
  /** The first volume has the record, the map and the log of an old release. */
  readonly isOld?: boolean;
  readonly nodes: number;
  readonly isStoreExact: boolean;
  readonly steps: readonly Step[];
  /** Precedes each execution, and returns the function that follows it. */
  setUp?(): () => void;
}

export interface Execution {
  readonly run: Run;
  /** Null for a clean run. */
  readonly error: Error | null;
}

export function planOf(seed: number, mix = OPERATIONS, opening = OPENING): Plan {
  // A prelude may name an operation that the mix lacks.
  const operationNamed = (name: string) =>
    [...mix, ...OPERATIONS].find((operation) => operation.name === name) ?? broken(`there is no operation '${name}'`);
  const random = new Prng(seed).fork();
  // Each run favours other operations, which reaches states that an even mix rarely does.
  const weights = mix.map(({ weight }) => weight * [0.3, 1, 1, 3][random.below(4)]!);
  const operations = opening.map(operationNamed);
  while (operations.length < STEPS) {
    const operation = mix[drawWeighted(random, weights)]!;
    const prelude = (operation.prelude ?? []).filter(() => random.chance(0.5));
    operations.push(...prelude.map(operationNamed), operation);
  }
  return {
    level: drawLevel(random),
    nodes: 2 + random.below(2),
    collectsByItself: random.chance(0.3),
    steps: operations.flatMap((operation) => withScopedCycle({ operation, seed: random.next32() })),
    isStoreExact: random.chance(0.5),
    lagSeed: random.next32(),
  };
}

/** A quarter of the removals stay pending, for a later batch, a full scan or a disaster. */
function withScopedCycle(step: Step): Step[] {
  const isCollected =
    ['remove', 'revert', 'trash rm', 'trash empty'].includes(step.operation.name) && step.seed % 4 !== 0;
  return isCollected ? [step, { operation: SCOPED_CYCLE, seed: step.seed }] : [step];
}

function drawWeighted(random: Prng, weights: readonly number[]): number {
  let rest = random.unit() * weights.reduce((sum, weight) => sum + weight);
  for (const [place, weight] of weights.entries()) {
    rest -= weight;
    if (rest < 0) return place;
  }
  return weights.length - 1;
}

export async function execute(plan: Plan): Promise<Execution> {
  const tearDown = plan.setUp?.();
  const cluster = new Cluster(plan);
  cluster.faults.isExact = plan.isStoreExact;
  const run = new Run(cluster);
  const scopedCycles = watchScopedCycles(run);
  const maps = watchMaps(run);
  try {
    run.note(
      'start',
      `${plan.nodes} nodes over ${plan.isEncrypted ? 'an encrypted' : 'a'} store like ` +
        `${plan.isStoreExact ? 'rados' : 'file'}${plan.collectsByItself ? ', with automatic garbage collection' : ''}`,
    );
    if (plan.isOld) maps.oldGenerations = await run.succeed(addOldVolume(run));
    for (let count = 0; count < plan.nodes; count++) await run.succeed(cluster.start(cluster.newName()));
    await raiseLevel(run, plan.level);
    run.joinedAt = run.position;
    await backUp(run);
    for (const { operation, seed } of plan.steps) {
      run.random = new Prng(seed);
      await operation.perform(run);
      scopedCycles.check();
      checkRegistry(run);
    }
    run.random = new Prng(0);
    await endStoreFaults(run);
    await collect(run);
    scopedCycles.check();
    await restoreAll(run);
    await checkEverything(run);
    run.random = new Prng(plan.lagSeed ?? 0);
    await checkBackgroundWork(run);
    checkRegistry(run);
    if (plan.isAged) Object.assign(run.counts, maps.counts);
    Object.assign(run.counts, cluster.logBudgets?.counts);
    return { run, error: null };
  } catch (error) {
    return { run, error: error as Error };
  } finally {
    scopedCycles.stop();
    for (const name of cluster.names) cluster.kill(name);
    tearDown?.();
  }
}

/** Leaves out steps for as long as the run fails in the same way. */
export async function reduce(plan: Plan, failed: Execution, executePlan = execute): Promise<Execution> {
  const kindOf = ({ error }: Execution) => error?.message.replace(/\d+/g, 'N');
  let [steps, smallest] = [plan.steps, failed];
  for (let length = steps.length >> 1; length > 0; length >>= 1) {
    for (let at = steps.length - length; at >= 0; at -= length) {
      const fewer = steps.toSpliced(at, length);
      const execution = await executePlan({ ...plan, steps: fewer });
      if (kindOf(execution) === kindOf(failed)) [steps, smallest] = [fewer, execution];
    }
  }
  return smallest;
}
