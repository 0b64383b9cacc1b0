/** A thread of `DigestThreads`. Imported by any other thread, this module does nothing. */
import { createHash, type Hash } from 'node:crypto';
import { parentPort, workerData } from 'node:worker_threads';
import { digestOf } from '../core/hashes.ts';

export type DigestRequest =
  | { readonly kind: 'block'; readonly bytes: Uint8Array; readonly isHashed: boolean }
  | { readonly kind: 'md5'; readonly bytes: Uint8Array; readonly body: number }
  | { readonly kind: 'close'; readonly body: number };

/** The `workerData` of such a thread. */
export const DIGEST_THREAD = 'digest';

const bodies = new Map<number, Hash>();

function serve(request: DigestRequest): unknown {
  if (request.kind === 'block') return digestOf(request.bytes, request.isHashed);
  if (request.kind === 'close') return bodies.delete(request.body);
  const hash = bodies.get(request.body) ?? createHash('md5');
  bodies.set(request.body, hash.update(request.bytes));
  return hash.copy().digest('hex');
}

function respond(request: DigestRequest): void {
  parentPort!.postMessage(serve(request));
  // Detaching frees a copy at once. This thread allocates too little to collect garbage often.
  if ('bytes' in request && request.bytes.buffer instanceof ArrayBuffer) request.bytes.buffer.transfer(0);
}

if (workerData === DIGEST_THREAD) parentPort!.on('message', respond);
