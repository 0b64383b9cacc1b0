import { type LeaderWorker, LeaderWorkers, type LeaderWorkersOptions } from '../../src/cluster/leader-workers.ts';

/** Runs single workers without the rest of a node, which starts as a follower. */
export function startWorkers(options: LeaderWorkersOptions, ...workers: readonly LeaderWorker[]): LeaderWorkers {
  const runner = new LeaderWorkers(options, workers);
  runner.start();
  return runner;
}
