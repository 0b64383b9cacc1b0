/** Runs a job in a process of its own. That process owns nothing, so the parent always ends it by killing it. */
import type { ForkOptions } from 'node:child_process';
import { ArchipelagoError, type Clock, type Timer } from '../../base/index.ts';
import { Channel, type Handlers, type MethodTable } from '../../rpc/index.ts';
import { forkJobProcess } from './fork.ts';
import { JOB_PROCESS_METHODS, type JobKind } from './protocol.ts';
import { Watchdog } from './watchdog.ts';

export interface JobOptions<Parent> {
  readonly handlers: Handlers<Parent>;
  readonly clock: Clock;
  readonly signal?: AbortSignal;
  /** How long the job may go without a call or a notice. Time that it waits for a handler does not count. */
  readonly stallMs: number;
  /** Replaces `stallMs` until the first call or notice. `SlowStart` extends it on a loaded host. */
  readonly startMs?: number;
  /** Returns the error of a stalled job. */
  readonly stalled: () => ArchipelagoError;
  /** Replaces the error of a process that ends without a response. The default is `timeout`: an unknown outcome. */
  readonly crashed?: (message: string) => ArchipelagoError;
  /** How long an aborted job may clean up. If it finishes in that time, its result counts. */
  readonly graceMs?: number;
  /** The default is `nodeJobOptions()`. */
  readonly forkOptions?: ForkOptions;
}

export type RunJob = <Request, Result, Parent extends MethodTable>(
  kind: JobKind<Request, Result, Parent>,
  request: NoInfer<Request>,
  options: NoInfer<JobOptions<Parent>>,
) => Promise<Result>;

/** Longer than the retries of a call to the object index, and than one block takes at the lowest scrub rate. */
const STORE_STALL_MS = 60_000;

/** The options of jobs that report each step of reading the store. */
export const STORE_WATCHDOG = {
  stallMs: STORE_STALL_MS,
  stalled: () =>
    new ArchipelagoError('timeout', `the store or the object index has not responded for ${STORE_STALL_MS / 1000} s`, {
      hint: 'run `archipelago doctor`',
    }),
};

export const runJob = jobRunner(forkJobProcess);

/** Simulations pass a `start` that runs the job within their own process. */
export function jobRunner(start: typeof forkJobProcess): RunJob {
  return async ({ name }, request, options) => {
    const { handlers, clock, signal, stallMs, startMs, stalled, crashed, graceMs, forkOptions } = options;
    if (signal?.aborted) throw abortError(name, signal);
    const child = start(name, forkOptions);
    const { promise: failure, reject } = Promise.withResolvers<never>();
    void child.ended.then((cause) => reject(crashed && cause.code === 'timeout' ? crashed(cause.message) : cause));
    const limits = { pid: child.pid, stallMs, startMs: startMs ?? stallMs };
    const watchdog = new Watchdog(clock, limits, () => reject(stalled()));
    const peer = { name: `the ${name} process`, methods: JOB_PROCESS_METHODS };
    const channel = new Channel(child.port, watchdog.watch(handlers), peer, clock);
    let grace: Timer | undefined;
    const abort = () => {
      if (graceMs === undefined) return reject();
      watchdog.stop();
      grace = clock.setTimer(graceMs, reject);
      channel.notify('abort', {});
    };
    signal?.addEventListener('abort', abort);
    try {
      return (await Promise.race([channel.request('run', request), failure])) as never;
    } catch (error) {
      throw signal?.aborted ? abortError(name, signal) : error;
    } finally {
      signal?.removeEventListener('abort', abort);
      grace?.cancel();
      watchdog.stop();
      child.kill();
    }
  };
}

/** A closed connection aborts without a coded reason. */
function abortError(name: string, { reason }: AbortSignal): ArchipelagoError {
  if (reason instanceof ArchipelagoError) return reason;
  return new ArchipelagoError('cancelled', `the ${name} process was stopped`);
}
