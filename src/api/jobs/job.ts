/** Long-running work of the control process, such as a GC cycle, a drain, a check, an import or an export. */
import { ArchipelagoError } from '../../base/index.ts';
import type { Role } from '../roles.ts';
import type { JobProgress } from './jobs.ts';

/** The side of a job that its work sees. */
export interface JobControl {
  /** Aborts when the job is cancelled. The work must then stop at its next safe point, and throw the reason. */
  readonly signal: AbortSignal;
  /** The work may replace an id by the name that it has looked up. */
  target: string | null;
  progress: JobProgress | null;
  /** Throws if the job was cancelled. Otherwise it runs to its end from here on. */
  commit(): void;
}

export interface Job<Result> extends JobControl {
  readonly kind: string;
  /** The least role that may cancel the job and see its result. The default is the role of its route. */
  readonly role?: Role;
  readonly result: Promise<Result>;
  readonly isCancellable: boolean;
  /** Does nothing after `commit`. The job counts as cancelled if it fails with the code `cancelled`. */
  cancel(reason?: ArchipelagoError): void;
}

/** `work` starts after this function has returned, so the caller can store the job first. */
export function startJob<Result>(
  kind: string,
  target: string | null,
  work: (job: JobControl) => Promise<Result>,
): Job<Result> {
  const controller = new AbortController();
  const job = {
    kind,
    target,
    signal: controller.signal,
    progress: null,
    isCancellable: true,
    result: Promise.resolve().then((): Promise<Result> => work(job)),
    commit() {
      job.signal.throwIfAborted();
      job.isCancellable = false;
    },
    cancel(reason = new ArchipelagoError('unavailable', `the ${kind} job was stopped`)) {
      if (!job.isCancellable) return;
      job.isCancellable = false;
      controller.abort(reason);
    },
  };
  return job;
}

/** Calls `action` when `signal` aborts, or immediately if it has aborted. */
export function onAbort(signal: AbortSignal, action: () => void): void {
  if (signal.aborted) action();
  else signal.addEventListener('abort', action, { once: true });
}
