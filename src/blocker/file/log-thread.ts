/**
 * Takes over and removes logs in a worker thread. While a disk is syncing, a directory operation can block for seconds,
 * and the event loop must keep serving other volumes.
 */
import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import { ArchipelagoError, assert, type Epoch, type ErrorBody, SerialQueue, type VolumeId } from '../../base/index.ts';
import { storeClosed } from '../errors.ts';
import type { LogParts } from './parts.ts';
import type { TakenLog } from './takeover.ts';

/** The thread retains nothing between logs, so a small heap suffices. */
const YOUNG_GENERATION_MIB = 1;

export type LogRequest =
  | {
      readonly place: Omit<LogParts, 'files' | 'isDead'>;
      readonly volume: VolumeId;
      readonly epoch: Epoch;
      readonly clean: boolean;
    }
  | { readonly remove: string };

export type LogResponse = { readonly value: unknown } | { readonly error: ErrorBody };

export class LogThread {
  private readonly worker: Worker;
  /** Responses arrive in request order. */
  private readonly waiting: PromiseWithResolvers<unknown>[] = [];
  /** Serializes removals, so that a takeover waits for at most one. */
  private readonly removals = new SerialQueue();
  private hasEnded = false;

  /** From here on the worker has no error listener: its errors are bugs and end the process. */
  private constructor(worker: Worker) {
    this.worker = worker;
    worker.on('message', (response: LogResponse) => {
      const waiter = this.waiting.shift();
      assert(waiter !== undefined, 'each response of the thread has a request');
      if ('error' in response) waiter.reject(ArchipelagoError.fromBody(response.error));
      else waiter.resolve(response.value);
    });
  }

  static async start(): Promise<LogThread> {
    const worker = new Worker(new URL('log-thread-main.ts', import.meta.url), {
      // The main thread closes the descriptors of a copied log. With tracking, the worker would close them again on
      // exit, when their numbers may have been reused.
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
    return this.send({
      place: { directory, bootId, process, isShared, isAlone },
      volume,
      epoch,
      clean,
    }) as Promise<TakenLog>;
  }

  /** Removes a directory recursively. Through libuv's thread pool that would take thirty calls for a log. */
  async remove(path: string): Promise<void> {
    await this.removals.run(() => this.send({ remove: path }));
  }

  private send(request: LogRequest): Promise<unknown> {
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
