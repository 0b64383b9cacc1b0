/** Parses long XML documents in another thread. The parser cannot yield, and needs about a second for the longest. */
import { flushCompileCache } from 'node:module';
import { parentPort, Worker, workerData } from 'node:worker_threads';
import { ArchipelagoError } from '../../base/index.ts';
import { parseTree } from './xml-parser.ts';

/** The `workerData` of that thread, which runs this module too. */
const XML_THREAD = 'xml';

interface ParseRequest {
  readonly document: Uint8Array;
  readonly maxElements: number;
}

/** The thread responds in order. The document memory bounds this queue. */
const waiting: PromiseWithResolvers<string>[] = [];
let worker: Worker | null = null;

/** Returns the result of `parseTree` as JSON, which the caller decodes in a turn of its account. */
export function parseInThread(request: ParseRequest): Promise<string> {
  const result = Promise.withResolvers<string>();
  worker ??= startThread();
  worker.ref();
  worker.postMessage(request);
  waiting.push(result);
  return result.promise;
}

function startThread(): Worker {
  // A thread that finds all its modules in the cache does not load the TypeScript compiler.
  flushCompileCache();
  const thread = new Worker(new URL(import.meta.url), { workerData: XML_THREAD });
  let cause: unknown;
  thread.on('message', (json: string) => {
    waiting.shift()!.resolve(json);
    if (waiting.length === 0) thread.unref();
  });
  thread.on('error', (error) => {
    cause = error;
  });
  return thread.on('exit', () => {
    worker = null;
    const error = new ArchipelagoError('unavailable', `the XML parser has failed: ${cause}`, { hint: 'try again' });
    for (const { reject } of waiting.splice(0)) reject(error);
  });
}

if (workerData === XML_THREAD)
  parentPort!.on('message', ({ document, maxElements }: ParseRequest) =>
    parentPort!.postMessage(JSON.stringify(parseTree(Buffer.from(document), maxElements))),
  );
