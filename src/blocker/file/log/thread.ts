/**
 * Runs the tasks of `tasks.ts` in a worker thread. While a disk is syncing, a directory operation can block for
 * seconds, and a file server can stall for minutes. The event loop must keep running meanwhile.
 */
import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import { ArchipelagoError, assert, type ErrorBody, type Pin, SerialQueue } from '../../../base/index.ts';
import { storeClosed } from '../../errors.ts';
import type { LogParts } from '../parts.ts';
import type { LogTask, RunLogTask } from './tasks.ts';

/** The thread retains nothing between logs, so a small heap suffices. */
const YOUNG_GENERATION_MIB = 1;

/** The tasks that a guest may be waiting for. */
const URGENT: readonly LogTask[] = ['takeLogOver', 'sealLogsSync', 'recordCache', 'recordOwner'];

export interface LogPlace extends Omit<LogParts, 'files' | 'isDead'> {
  readonly isNfs: boolean;
  readonly pin: Pin;
}

export interface LogRequest {
  readonly task: LogTask;
  readonly args: readonly unknown[];
}

export type LogResponse =
  | { readonly value: unknown }
  | { readonly error: ErrorBody }
  | { readonly systemError: Omit<NodeJS.ErrnoException, 'name'> };

export class LogThread {
  private readonly worker: Worker;
  /** Responses arrive in request order. */
  private readonly waiting: PromiseWithResolvers<unknown>[] = [];
  /** Serializes the other tasks, so that an urgent one waits for at most one of them. */
  private readonly background = new SerialQueue();
  private hasEnded = false;

  /** From here on the worker has no error listener: its errors are bugs and end the process. */
  private constructor(worker: Worker) {
    this.worker = worker;
    worker.on('message', (response: LogResponse) => {
      const waiter = this.waiting.shift();
      assert(waiter !== undefined, 'each response of the thread has a request');
      if (this.waiting.length === 0) worker.unref();
      if ('error' in response) waiter.reject(ArchipelagoError.fromBody(response.error));
      else if ('systemError' in response) waiter.reject(Object.assign(new Error(), response.systemError));
      else waiter.resolve(response.value);
    });
    // An idle thread must not keep a command from exiting.
    worker.unref();
  }

  static async start(place: LogPlace): Promise<LogThread> {
    const worker = new Worker(new URL('../log-thread-main.ts', import.meta.url), {
      workerData: place,
      // The main thread closes the descriptors of a copied log. With tracking, the worker would close them again on
      // exit, when their numbers may have been reused.
      trackUnmanagedFds: false,
      resourceLimits: { maxYoungGenerationSizeMb: YOUNG_GENERATION_MIB },
    });
    await once(worker, 'message');
    return new LogThread(worker);
  }

  readonly run: RunLogTask = (task, ...args) => {
    const send = () => this.send({ task, args }) as Promise<never>;
    return URGENT.includes(task) ? send() : this.background.run(send);
  };

  private send(request: LogRequest): Promise<unknown> {
    if (this.hasEnded) return Promise.reject(storeClosed('the store'));
    const waiter = Promise.withResolvers();
    this.waiting.push(waiter);
    this.worker.ref();
    this.worker.postMessage(request);
    return waiter.promise;
  }

  async end(): Promise<void> {
    this.hasEnded = true;
    await Promise.allSettled(this.waiting.map(({ promise }) => promise));
    await this.worker.terminate();
  }
}
