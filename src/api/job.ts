/** Long-running work of the control process: a GC cycle, a drain, a check, a repair, an import or an export. */
export interface Job<Result, Progress = unknown> {
  /** Identifies the job in the log of this process, for example `drain-3`. */
  readonly id: string;
  readonly result: Promise<Result>;
  /** Resolves to null if the job reports no progress. */
  progress(): Promise<Progress | null>;
  /** Aborts the signal of the work, which stops at its next safe point. `result` settles after that. */
  cancel(): void;
}

let jobCount = 0;

/** `work` starts after this function has returned, so the caller can store the job first. */
export function startJob<Result, Progress = never>(
  name: string,
  work: (signal: AbortSignal) => Promise<Result>,
  progress: () => Promise<Progress | null> = async () => null,
): Job<Result, Progress> {
  const controller = new AbortController();
  const result = Promise.resolve(controller.signal).then(work);
  return { id: `${name}-${++jobCount}`, result, progress, cancel: () => controller.abort() };
}

/** Calls `action` when `signal` aborts, or immediately if it has aborted. */
export function onAbort(signal: AbortSignal, action: () => void): void {
  if (signal.aborted) action();
  else signal.addEventListener('abort', action, { once: true });
}
