/**
 * The part of a job that another process performs. The job's call names a task, and a second method reports the task's
 * progress and stops it.
 */
import { randomUUID } from 'node:crypto';
import { type Job, type JobControl, onAbort, startJob } from '../api/jobs/job.ts';
import type { JobProgress } from '../api/jobs/jobs.ts';
import { ArchipelagoError, type Clock, pause } from '../base/index.ts';

const POLL_MS = 250;
/** How long a cancelled job waits for a task that can safely be left behind. */
const STOP_WAIT_MS = 2000;

/** The parameter of a call that runs as a task. */
export interface TaskName {
  readonly task?: string | undefined;
}

export interface TaskQuery {
  readonly task: string;
  readonly stop: boolean;
}

export interface TaskStatus {
  readonly progress: JobProgress | null;
  /** The task has passed its last safe point, and ignores `stop`. */
  readonly isCommitted: boolean;
}

/** The tasks in flight in this process. The limit on pending calls bounds them. */
export class Tasks {
  private readonly running = new Map<string, Job<unknown>>();

  run<Result>({ task }: TaskName, work: (task: JobControl) => Promise<Result>): Promise<Result> {
    const job = startJob('task', null, work);
    if (task === undefined) return job.result;
    this.running.set(task, job);
    return job.result.finally(() => this.running.delete(task));
  }

  /** Returns null if the task has not started here, or has ended. */
  status({ task, stop }: TaskQuery): TaskStatus | null {
    const job = this.running.get(task);
    if (job === undefined) return null;
    if (stop) job.cancel(new ArchipelagoError('cancelled', 'the task was cancelled'));
    return { progress: job.progress, isCommitted: !job.isCancellable && !job.signal.aborted };
  }
}

export interface RemoteTask<Result> {
  readonly clock: Clock;
  readonly start: (name: TaskName) => Promise<Result>;
  readonly status: (query: TaskQuery) => Promise<TaskStatus | null>;
  /** The task changes nothing visible, so a cancelled job need not wait for a node that does not stop it. */
  readonly isHarmless?: true;
  /** Converts the task's progress to that of the job. */
  readonly toJobProgress?: (progress: JobProgress) => JobProgress;
}

/** Runs a task for a job: the job shows its progress, and a cancellation stops it. */
export async function runTask<Result>(job: JobControl, remote: RemoteTask<Result>): Promise<Result> {
  const { clock, start, status, isHarmless, toJobProgress = (progress) => progress } = remote;
  const { signal } = job;
  signal.throwIfAborted();
  const task = randomUUID();
  const result = start({ task });
  const ended = new AbortController();
  void Promise.allSettled([result]).then(() => ended.abort());
  const poll = async () => {
    // The node may be busy or down. The task's own call reports a failure.
    const current = await (async () => status({ task, stop: signal.aborted }))().catch(() => null);
    if (current === null || ended.signal.aborted) return;
    if (current.progress !== null) job.progress = toJobProgress(current.progress);
    if (current.isCommitted && !signal.aborted) job.commit();
  };
  // A stop may overtake the start, so each later poll repeats it, even after the job has left the task behind.
  void repeatUntil(ended.signal, clock, poll);
  const { promise: abandoned, reject } = Promise.withResolvers<never>();
  const stop = () => {
    void poll();
    if (isHarmless) void pause(clock, STOP_WAIT_MS, ended.signal).then(() => reject(signal.reason));
  };
  onAbort(signal, stop);
  try {
    return await Promise.race([result, abandoned]);
  } catch (error) {
    const wasStopped = isHarmless || (error instanceof ArchipelagoError && error.code === 'cancelled');
    throw signal.aborted && wasStopped ? signal.reason : error;
  } finally {
    signal.removeEventListener('abort', stop);
  }
}

/** Calls `poll` at intervals, one call at a time. */
export async function repeatUntil(end: AbortSignal, clock: Clock, poll: () => Promise<void>): Promise<void> {
  for (await pause(clock, POLL_MS, end); !end.aborted; await pause(clock, POLL_MS, end)) await poll();
}
