/** Builds the bundle once and exits. Stripping types and compressing would block a node's event loop for too long. */
import { parentPort, workerData } from 'node:worker_threads';
import { buildBundle } from './bundle.ts';

parentPort!.postMessage(buildBundle(workerData));
