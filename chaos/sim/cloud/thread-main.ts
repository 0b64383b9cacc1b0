/** The worker thread of `runCloudInThread`. */
import { parentPort, workerData } from 'node:worker_threads';
import { Cloud, type CloudSize } from './simulation.ts';

const { seed, size } = workerData as { seed: number; size: CloudSize };
await new Cloud(seed, size).run((phase) => parentPort?.postMessage(phase));
