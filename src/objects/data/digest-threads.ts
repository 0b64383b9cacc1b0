/**
 * Hashes the blocks of uploads while the main thread receives the next ones. One thread computes SHA-256 and checksums,
 * and another the MD5 of whole bodies, two at a time. Blocks in shared memory reach them without a copy.
 *
 * On a CPU without SHA instructions, SHA-256 takes twice as long as MD5. The second thread therefore also takes a block
 * if its queue is shorter.
 */
import { flushCompileCache } from 'node:module';
import { Worker } from 'node:worker_threads';
import { type BlockDigest, digestOf } from '../core/hashes.ts';
import type { DigestRequest } from './digest-queue.ts';
// This import also puts the threads' entry point into the compile cache.
import { DIGEST_THREAD } from './digest-thread-main.ts';

/** A smaller block costs less than the message to a thread. */
const MIN_BYTES = 256 << 10;

/** The MD5 of one body. */
export interface BodyHash {
  /**
   * Returns the MD5 of all blocks so far, in hex. The bytes must not change before that. The length of each block but
   * the last must be a multiple of 64.
   */
  add(bytes: Uint8Array): Promise<string>;
  close(): void;
}

export class DigestThreads {
  private readonly blocks = new DigestThread();
  private readonly bodies = new DigestThread();
  private lastBody = 0;

  /** The bytes must not change before the result. */
  readonly digest = (bytes: Uint8Array, isHashed: boolean): BlockDigest | Promise<BlockDigest> => {
    if (bytes.byteLength < MIN_BYTES) return digestOf(bytes, isHashed);
    const thread = this.bodies.queued < this.blocks.queued ? this.bodies : this.blocks;
    return thread.send({ kind: 'block', bytes, isHashed });
  };

  openBody(): BodyHash {
    const body = ++this.lastBody;
    return {
      add: (bytes) => this.bodies.send({ kind: 'md5', bytes, body }),
      close: () => void this.bodies.send({ kind: 'close', body }),
    };
  }
}

/** The upload memory bounds its queue. The thread starts with the first request, and responds in order. */
class DigestThread {
  private readonly waiting: ((result: never) => void)[] = [];
  private worker: Worker | null = null;

  get queued(): number {
    return this.waiting.length;
  }

  send<Result>(request: DigestRequest): Promise<Result> {
    this.worker ??= this.start();
    if (request.kind === 'close' || request.bytes.buffer instanceof SharedArrayBuffer) this.worker.postMessage(request);
    else {
      const bytes = new Uint8Array(request.bytes);
      this.worker.postMessage({ ...request, bytes }, [bytes.buffer]);
    }
    return new Promise((resolve) => this.waiting.push(resolve));
  }

  /** An error in the thread has no listener, and therefore ends the process. */
  private start(): Worker {
    // A thread that finds all its modules in the cache does not load the TypeScript compiler, which takes 24 MiB.
    flushCompileCache();
    const worker = new Worker(new URL('digest-thread-main.ts', import.meta.url), { workerData: DIGEST_THREAD });
    return worker.on('message', (result) => this.waiting.shift()!(result as never));
  }
}
