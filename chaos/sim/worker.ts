/** A worker thread that runs each seed it receives and returns the outcome. A run depends only on its seed. */
import { parentPort, workerData } from 'node:worker_threads';
import { runSeed } from './scenario.ts';
import { scenarioOf } from './scenarios.ts';
import type { Series } from './series.ts';

const { bug, level } = workerData as Pick<Series, 'bug' | 'level'>;

parentPort?.on('message', ({ scenario, seed }: { scenario: string; seed: number }) => {
  void runSeed(scenarioOf(scenario), seed, bug, level).then((outcome) => parentPort?.postMessage(outcome));
});
