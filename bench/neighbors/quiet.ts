/** The quiet guest and tenant. They have their own thread, so that the noisy clients do not delay them. */
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads';
import type { AtEnd } from '../../chaos/process/ending.ts';
import type { S3Access } from '../../chaos/process/minio.ts';
import { NbdClient } from '../../src/nbd/client.ts';
import { S3Client } from '../support/objects/s3-client.ts';

const PAGE = Buffer.alloc(4096, 'q');
const PAUSE_MS = 2;
/** Every this many requests, one is a write. */
const WRITE_EVERY = 4;

interface QuietTargets {
  readonly s3: S3Access;
  /** Null for a system without volumes. */
  readonly uri: string | null;
}

export type Latencies = Record<'tenant' | 'guest', number[]>;

/** Returns a function that measures for some seconds. */
export async function startQuiet(targets: QuietTargets, atEnd: AtEnd) {
  const worker = new Worker(new URL(import.meta.url), { workerData: targets });
  atEnd(async () => void (await worker.terminate()));
  await once(worker, 'message');
  return async (seconds: number): Promise<Latencies> => {
    worker.postMessage(seconds);
    return (await once(worker, 'message'))[0];
  };
}

async function sample(seconds: number, request: (isWrite: boolean) => Promise<unknown>): Promise<number[]> {
  const latencies: number[] = [];
  for (const endMs = performance.now() + seconds * 1000; performance.now() < endMs; await sleep(PAUSE_MS)) {
    const beganMs = performance.now();
    await request(latencies.length % WRITE_EVERY === 0);
    latencies.push(performance.now() - beganMs);
  }
  return latencies;
}

if (!isMainThread) {
  const { s3, uri } = workerData as QuietTargets;
  const client = new S3Client(s3, new AbortController().signal);
  const disk = uri === null ? null : await NbdClient.connect(uri);
  await client.ask('PUT', 'quiet', new Uint8Array());
  parentPort!.on('message', async (seconds: number) => {
    const [tenant, guest] = await Promise.all([
      sample(seconds, (isWrite) => client.ask(isWrite ? 'PUT' : 'GET', 'quiet/object', isWrite ? PAGE : null)),
      disk === null ? [] : sample(seconds, (isWrite) => (isWrite ? disk.write(0, PAGE) : disk.read(0, PAGE.length))),
    ]);
    parentPort!.postMessage({ tenant, guest } satisfies Latencies);
  });
  parentPort!.postMessage('ready');
}
