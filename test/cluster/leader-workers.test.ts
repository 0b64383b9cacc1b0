import { expect, it } from 'vitest';
import { ManualClock } from '../../chaos/sim/manual-clock.ts';
import { ArchipelagoError, nextTurn } from '../../src/base/index.ts';
import { type LeaderWorker, LeaderWorkers, type Tenure } from '../../src/cluster/leader-workers.ts';
import { LATEST_LEVEL } from '../../src/registry/index.ts';
import { RegistryHarness } from '../registry/harness.ts';

const FAILURE = new ArchipelagoError('io-error', 'the disk has failed');

/** A leader whose worker starts a run after each pause of a second. The test ends the runs. */
function leader(traits: Partial<LeaderWorker> = {}, isStarted = true) {
  const [clock, harness] = [new ManualClock(), new RegistryHarness()];
  harness.do({ type: 'raiseLevel', level: LATEST_LEVEL });
  const tenures: Tenure[] = [];
  const runs: PromiseWithResolvers<void>[] = [];
  const lead = (tenure: Tenure) => {
    tenures.push(tenure);
    return tenure.repeat(1000, () => runs[runs.push(Promise.withResolvers()) - 1]!.promise);
  };
  const worker: LeaderWorker = { name: 'w', duringRecovery: 'continues', lead, ...traits };
  const workers = new LeaderWorkers({ registry: harness.registry, clock }, [worker]);
  workers.leaderChanged(true);
  if (isStarted) workers.start();
  /** Returns the total number of runs that were started. */
  const passSecond = async () => {
    await nextTurn();
    clock.advance(1000);
    await nextTurn();
    return runs.length;
  };
  return { clock, harness, workers, tenures, runs, passSecond, status: () => workers.status()![0]! };
}

it('starts no worker if the floor is reached during a stop', async () => {
  const { workers, passSecond } = leader({}, false);
  workers.beginStop();
  workers.start();
  expect(await passSecond()).toBe(0);
});

it('starts no worker before the node has started', async () => {
  const { workers, passSecond } = leader({}, false);
  expect(await passSecond()).toBe(0);
  workers.start();
  expect(await passSecond()).toBe(1);
});

it('a regained leadership waits for the run in flight, and ignores its outcome', async () => {
  const { workers, tenures, runs, passSecond, status } = leader();
  await passSecond();
  for (const isLeader of [false, true, false, true, true]) workers.leaderChanged(isLeader);
  expect(await passSecond()).toBe(1);
  runs[0]!.reject(FAILURE);
  expect(await passSecond()).toBe(2);
  expect(tenures.map(({ isActive }) => isActive)).toEqual([false, true]);
  expect(status().lastError).toBeNull();
});

it('a leadership that is lost again during that wait starts nothing', async () => {
  const { workers, runs, passSecond } = leader();
  await passSecond();
  for (const isLeader of [false, true, false]) workers.leaderChanged(isLeader);
  runs[0]!.resolve();
  expect([await passSecond(), workers.status()]).toEqual([1, null]);
});

it('counts the errors since the last success', async () => {
  const { tenures, runs, passSecond, status } = leader();
  await passSecond();
  runs[0]!.reject(FAILURE);
  await passSecond();
  tenures[0]!.failed(FAILURE);
  runs[1]!.resolve();
  await passSecond();
  const lastError = { code: 'io-error', message: FAILURE.message };
  expect(status()).toMatchObject({ lastSuccessAt: null, lastError, consecutiveErrors: 2 });
  runs[2]!.resolve();
  await passSecond();
  expect(status()).toMatchObject({ lastSuccessAt: expect.any(String), lastError, consecutiveErrors: 0 });
});

it('counts as failing after ten seconds of errors, until a success or a minute without work', () => {
  let tenure!: Tenure;
  const lead = (begun: Tenure) => {
    tenure = begun;
  };
  const { clock, status } = leader({ lead });
  const failAfter = (ms: number) => {
    clock.advance(ms);
    tenure.failed(FAILURE);
    return status().failing;
  };
  expect([0, 9999, 1].map(failAfter)).toEqual([false, false, true]);
  tenure.succeeded();
  expect([0, 10_000].map(failAfter)).toEqual([false, true]);
  clock.advance(60_000);
  expect(status().failing).toBe(false);
  void tenure.track(Promise.resolve());
  expect(failAfter(0)).toBe(false);
});

it('counts as stalled while a run makes no progress, even one of an earlier tenure', async () => {
  const { clock, workers, tenures, runs, passSecond, status } = leader();
  await passSecond();
  clock.advance(60_000);
  tenures[0]!.progressed();
  clock.advance(60_000);
  expect(status().stalled).toBe(false);
  for (const isLeader of [false, true]) workers.leaderChanged(isLeader);
  await passSecond();
  expect(status().stalled).toBe(true);
  runs[0]!.resolve();
  await passSecond();
  expect(status().stalled).toBe(false);
});

it.each([
  ['continues', 1, 0],
  ['pauses', 0, 0],
  [{ failsWith: () => FAILURE }, 0, 1],
] as const)('during a recovery, a worker %o', async (duringRecovery, runs, consecutiveErrors) => {
  const { harness, passSecond, status } = leader({ duringRecovery });
  harness.do({ type: 'recover', incarnation: 1 });
  expect(await passSecond()).toBe(runs);
  expect(status()).toMatchObject({ awaitsAdoption: runs === 0, consecutiveErrors });
  harness.do({ type: 'endAdoption' });
  expect(await passSecond()).toBe(1);
});

it('an election during the drain does not restart a worker', async () => {
  const { workers, passSecond } = leader();
  workers.beginStop();
  for (const isLeader of [false, true]) workers.leaderChanged(isLeader);
  expect(await passSecond()).toBe(0);
});

it('a worker that outlasts the drain stops after its flush, even if that fails', async () => {
  const flushed = Promise.withResolvers<void>();
  const { workers, tenures, passSecond } = leader({ outlastsDrain: true, flush: () => flushed.promise });
  workers.beginStop();
  const stopping = workers.stop();
  expect(await passSecond()).toBe(1);
  flushed.reject(FAILURE);
  await expect(stopping).rejects.toBe(FAILURE);
  expect(tenures.map(({ isActive }) => isActive)).toEqual([false]);
});
