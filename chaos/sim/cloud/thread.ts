/** Runs the cloud simulation in a worker thread, because the registries and logs of 300 nodes exceed the default heap. */
import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import type { CloudSize, Phase } from './simulation.ts';

const HEAP_LIMITS = { maxOldGenerationSizeMb: 6144, maxYoungGenerationSizeMb: 192 };

/** Calls `report` after each phase. Rejects with the first violation. */
export async function runCloudInThread(seed: number, size: CloudSize, report: (phase: Phase) => void): Promise<void> {
  const options = { workerData: { seed, size }, resourceLimits: HEAP_LIMITS };
  const worker = new Worker(new URL('thread-main.ts', import.meta.url), options);
  const [status] = await once(worker.on('message', report), 'exit');
  if (status !== 0) throw new Error(`the cloud simulation exited with status ${status}`);
}
