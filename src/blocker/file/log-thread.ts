/**
 * Takes logs over, and removes them, in a thread of its own. While a disk syncs, a call for a directory may take
 * seconds, in which the event loop has to go on with the guests of other volumes.
 */
import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import { ArchipelagoError, assert, type Epoch, type ErrorBody, OneAtATime, type VolumeId } from '../../base/index.ts';
import { storeClosed } from '../answers.ts';
import type { LogParts } from './parts.ts';
import type { TakenLog } from './takeover.ts';

/** It keeps nothing from one log to the next. */
const YOUNG_GENERATION_MIB = 1;

export type LogRequest =
  | {
      readonly place: Omit<LogParts, 'files' | 'isDead'>;
      readonly volume: VolumeId;
      readonly epoch: Epoch;
      readonly clean: boolean;
    }
  | { readonly remove: string };

export type LogAnswer = { readonly value: unknown } | { readonly error: ErrorBody };

export class LogThread {
  private readonly worker: Worker;
  /** Answers come in the order of the requests. */
  private readonly waiting: PromiseWithResolvers<unknown>[] = [];
  /** So that a takeover waits for one of them at most. */
  private readonly removals = new OneAtATime();
  private hasEnded = false;

  /** Nobody listens for its errors from here on: they are bugs, and end the process. */
  private constructor(worker: Worker) {
    this.worker = worker;
    worker.on('message', (answer: LogAnswer) => {
      const waiter = this.waiting.shift();
      assert(waiter !== undefined, 'the thread answers what it was asked');
      if ('error' in answer) waiter.reject(ArchipelagoError.fromBody(answer.error));
      else waiter.resolve(answer.value);
    });
  }

  static async start(): Promise<LogThread> {
    const worker = new Worker(new URL('log-thread-main.ts', import.meta.url), {
      // The descriptors of a copy are closed here. The thread would close them again at its end, whoever has their
      // numbers by then.
      trackUnmanagedFds: false,
      resourceLimits: { maxYoungGenerationSizeMb: YOUNG_GENERATION_MIB },
    });
    await once(worker, 'message');
    return new LogThread(worker);
  }

  takeLogOver(
    { directory, bootId, process, isShared, isAlone }: LogParts,
    volume: VolumeId,
    epoch: Epoch,
    clean: boolean,
  ): Promise<TakenLog> {
    return this.ask({
      place: { directory, bootId, process, isShared, isAlone },
      volume,
      epoch,
      clean,
    }) as Promise<TakenLog>;
  }

  /** A directory with all that is in it, which through libuv's pool is thirty calls for a log. */
  async remove(path: string): Promise<void> {
    await this.removals.run(() => this.ask({ remove: path }));
  }

  private ask(request: LogRequest): Promise<unknown> {
    if (this.hasEnded) return Promise.reject(storeClosed('the store'));
    const waiter = Promise.withResolvers();
    this.waiting.push(waiter);
    this.worker.postMessage(request);
    return waiter.promise;
  }

  async end(): Promise<void> {
    this.hasEnded = true;
    await Promise.allSettled(this.waiting.map(({ promise }) => promise));
    await this.worker.terminate();
  }
}
