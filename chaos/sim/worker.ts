/** A worker thread that runs each seed it receives and returns the outcome. A run depends only on its seed. */
import { parentPort, workerData } from 'node:worker_threads';
import { runSeed } from './scenario.ts';
import { scenarioOf } from './scenarios.ts';

const { bug } = workerData as { bug: string | null };

parentPort?.on('message', ({ scenario, seed }: { scenario: string; seed: number }) => {
  void runSeed(scenarioOf(scenario), seed, bug).then((outcome) => parentPort?.postMessage(outcome));
});
