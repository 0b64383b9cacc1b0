/**
 * Takes logs over in a thread of its own, one after the other. While a disk syncs, a call for a directory may take seconds, in which the event loop has to
 * go on with the guests of other volumes. The thread runs `takeLogOver` and nothing else.
 */
import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import { ArchipelagoError, assert, type Epoch, type ErrorBody, type VolumeId } from '../../base/index.ts';
import type { LogParts } from './parts.ts';
import type { TakenLog } from './takeover.ts';

/** It keeps nothing from one log to the next. */
const YOUNG_GENERATION_MIB = 1;

export interface LogRequest {
  readonly place: Omit<LogParts, 'files' | 'isDead'>;
  readonly volume: VolumeId;
  readonly epoch: Epoch;
  readonly clean: boolean;
}

export type LogAnswer = { readonly taken: TakenLog } | { readonly error: ErrorBody };

export class LogThread {
  private readonly worker: Worker;
  /** Answers come in the order of the requests. */
  private readonly waiting: PromiseWithResolvers<TakenLog>[] = [];

  /** Nobody listens for its errors from here on: they are bugs, and end the process. */
  private constructor(worker: Worker) {
    this.worker = worker;
    worker.on('message', (answer: LogAnswer) => {
      const waiter = this.waiting.shift();
      assert(waiter !== undefined, 'the thread answers what it was asked');
      if ('error' in answer) waiter.reject(ArchipelagoError.fromBody(answer.error));
      else waiter.resolve(answer.taken);
    });
  }

  static async start(): Promise<LogThread> {
    const worker = new Worker(new URL('log-thread-main.ts', import.meta.url), {
      // The descriptors of a copy are closed here. The thread would close them again at its end, whoever has their numbers by then.
      trackUnmanagedFds: false,
      resourceLimits: { maxYoungGenerationSizeMb: YOUNG_GENERATION_MIB },
    });
    await once(worker, 'message');
    return new LogThread(worker);
  }

  takeLogOver({ directory, bootId, process, isShared, isAlone }: LogParts, volume: VolumeId, epoch: Epoch, clean: boolean): Promise<TakenLog> {
    const waiter = Promise.withResolvers<TakenLog>();
    this.waiting.push(waiter);
    this.worker.postMessage({ place: { directory, bootId, process, isShared, isAlone }, volume, epoch, clean } satisfies LogRequest);
    return waiter.promise;
  }

  async end(): Promise<void> {
    assert(this.waiting.length === 0, 'the thread ends when all is answered');
    await this.worker.terminate();
  }
}
