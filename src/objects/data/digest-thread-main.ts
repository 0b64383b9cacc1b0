/** A thread of `DigestThreads`. Imported by any other thread, this module does nothing. */
import { parentPort, receiveMessageOnPort, workerData } from 'node:worker_threads';
import { DigestQueue, type DigestRequest } from './digest-queue.ts';

/** The `workerData` of such a thread. */
export const DIGEST_THREAD = 'digest';

const queue = new DigestQueue((request, result) => {
  parentPort!.postMessage(result);
  // Detaching frees a copy at once. This thread allocates too little to collect garbage often.
  if ('bytes' in request && request.bytes.buffer instanceof ArrayBuffer) request.bytes.buffer.transfer(0);
});

/** Takes in the requests that arrive meanwhile, so that the queue can pair them. */
function serve(first: DigestRequest): void {
  queue.add(first);
  while (!queue.isEmpty) {
    const received = receiveMessageOnPort(parentPort!);
    if (received === undefined) queue.advance();
    else queue.add(received.message);
  }
}

if (workerData === DIGEST_THREAD) parentPort!.on('message', serve);
