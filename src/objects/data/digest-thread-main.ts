/** The thread of `DigestThread`. */
import { parentPort, workerData } from 'node:worker_threads';
import { digestOf } from '../core/hashes.ts';
import type { DigestRequest } from './digest-thread.ts';

const memory = workerData as Uint8Array;

parentPort!.on('message', ({ offset, length, isHashed }: DigestRequest) =>
  parentPort!.postMessage(digestOf(memory.subarray(offset, offset + length), isHashed)),
);
