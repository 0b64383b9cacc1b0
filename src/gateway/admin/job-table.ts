/**
 * The running and recent jobs of this node. They exist only in memory: a job ends with its control process, and the
 * work of each kind is safe against that.
 */
import type { Input } from '../../api/handlers.ts';
import type { Job } from '../../api/jobs/job.ts';
import type { JobView } from '../../api/jobs/jobs.ts';
import type { Role } from '../../api/roles.ts';
import { ArchipelagoError, abbreviate, type Clock, type Log } from '../../base/index.ts';
import { estimateJsonLength } from './long-list.ts';
import { redactTokens } from './token-format.ts';

export const JOB_LIMITS = {
  running: 1000,
  /** A lower role must leave room for the jobs of an admin. */
  runningBelowAdmin: { reader: 100, operator: 900 },
  /** Finished jobs are counted per kind, so that frequent ones do not displace the others. */
  finished: 1000,
  /** The same for the jobs that the leader schedules. */
  finishedScheduled: 10,
  /** The JSON of all results. The jobs with the largest ones are dropped first, but never the newest job. */
  resultBytes: 32 << 20,
  retentionMs: 24 * 3_600_000,
};
/** How long a cancellation waits for the end of the job. */
const CANCEL_WAIT_MS = 3000;
/** The kinds of jobs whose work a client performs. */
const CLIENT_KINDS = ['import', 'export', 'backup', 'restore', 'site-backup', 'site-restore'];
/** Targets and errors quote the request. */
const MAX_TARGET_CHARACTERS = 300;
const MAX_ERROR_CHARACTERS = 1000;

export interface JobTableOptions {
  readonly node: string;
  /** Eight hexadecimal digits that differ for each start of the node, so that ids are never reused. */
  readonly runId: string;
  readonly clock: Clock;
  readonly log: Log;
}

/** Who has started a job, and the least role that may do so. */
export interface JobOrigin {
  readonly caller: string | null;
  readonly role: Role;
}

interface Entry {
  /** Null once the job has ended, which frees everything that its work refers to. */
  job: Job<unknown> | null;
  view: JobView;
  result: unknown;
  resultBytes: number;
  expiresMs: number;
  readonly waiters: Set<() => void>;
}

/** Returns the node that a job id names, or null if the id is malformed. */
export function nodeOfJob(id: string): string | null {
  return /^(.+)-[0-9a-f]{8}-\d+$/.exec(id)?.[1] ?? null;
}

export class JobTable {
  private readonly options: JobTableOptions;
  private readonly running = new Map<string, Entry>();
  /** In the order of their ends. */
  private readonly finished = new Map<string, Entry>();
  private resultBytes = 0;
  private count = 0;

  constructor(options: JobTableOptions) {
    this.options = options;
  }

  /** Throws `unavailable` if a request must not start another job. */
  checkCapacity(role: Role): void {
    if (this.running.size < (role === 'admin' ? JOB_LIMITS.running : JOB_LIMITS.runningBelowAdmin[role])) return;
    throw new ArchipelagoError('unavailable', `node ${this.options.node} already runs ${this.running.size} jobs`, {
      hint: 'try again when some have finished; `archipelago job ls` lists them',
    });
  }

  /** Lists a job that has just started, and returns its id. */
  add(job: Job<unknown>, { caller, role }: JobOrigin): string {
    const { node, runId } = this.options;
    const id = `${node}-${runId}-${++this.count}`;
    const view: JobView = {
      id,
      kind: job.kind,
      target: null,
      node,
      caller,
      role,
      state: 'running',
      startedAt: this.now(),
      finishedAt: null,
      progress: null,
      cancellable: false,
      cancelledBy: null,
      ok: null,
      result: null,
      error: null,
    };
    const entry: Entry = { job, view, result: null, resultBytes: 0, expiresMs: Infinity, waiters: new Set() };
    this.running.set(id, entry);
    job.result.then(
      (result) => this.finish(entry, result ?? null, null),
      (error: unknown) => this.finish(entry, null, ArchipelagoError.from(error, 'internal error')),
    );
    return id;
  }

  /** Returns up to `limit` jobs without their results: the running ones, then the others, each newest first. */
  list(limit: number): JobView[] {
    this.evict();
    const entries = [...this.finished.values(), ...this.running.values()];
    return entries.slice(-limit).reverse().map(viewOf);
  }

  /** Returns a job without its result. Throws `not-found`. */
  view(id: string): JobView {
    return viewOf(this.find(id));
  }

  result(id: string): unknown {
    return this.find(id).result;
  }

  /** Returns the view at the end of the job, or after `waitMs`. */
  private async wait(entry: Entry, waitMs: number): Promise<JobView> {
    if (entry.job !== null) {
      const { promise, resolve } = Promise.withResolvers<void>();
      const timer = this.options.clock.setTimer(waitMs, resolve);
      entry.waiters.add(resolve);
      await promise;
      entry.waiters.delete(resolve);
      timer.cancel();
    }
    return viewOf(entry);
  }

  /** Throws `conflict` if the job cannot be stopped any more, and does not finish soon either. */
  async cancel(id: string, caller: string): Promise<JobView> {
    const entry = this.find(id);
    const { job } = entry;
    if (job === null) return entry.view;
    const { isCancellable } = job;
    if (isCancellable) {
      entry.view.cancelledBy ??= caller;
      job.cancel(new ArchipelagoError('cancelled', `job ${id} (${job.kind}) was cancelled by ${caller}`));
    }
    const view = await this.wait(entry, CANCEL_WAIT_MS);
    if (isCancellable || view.state !== 'running' || job.signal.aborted) return view;
    throw new ArchipelagoError('conflict', `job ${id} (${job.kind}) is in a step that cannot be interrupted safely`, {
      hint: `wait for its end with \`archipelago job wait ${id}\``,
    });
  }

  /** Records the progress that the client of a transfer reports. Throws `cancelled` if the job was. */
  report(id: string, caller: string, { done, total, waiting, complete }: Input<'reportProgress'>['body']): JobView {
    const entry = this.find(id);
    const { job, view } = entry;
    if (view.caller !== caller || !CLIENT_KINDS.includes(view.kind))
      throw new ArchipelagoError('conflict', `job ${id} is not an import or an export that '${caller}' has started`);
    if (view.state === 'cancelled') throw ArchipelagoError.fromBody(view.error!);
    if (job === null) return view;
    job.signal.throwIfAborted();
    job.progress = { done: Math.min(done, total ?? done), total, unit: 'bytes', ...(waiting && { waiting }) };
    // An import must stay cancellable, because that removes its volume when the client disconnects.
    if (complete && (view.kind === 'export' || view.kind === 'backup')) job.commit();
    return viewOf(entry);
  }

  /** Stops all jobs, because the node is stopping. */
  stopAll(): void {
    const reason = new ArchipelagoError('unavailable', `node ${this.options.node} is stopping`);
    for (const { job } of this.running.values()) job?.cancel(reason);
  }

  private find(id: string): Entry {
    this.evict();
    const entry = this.running.get(id) ?? this.finished.get(id);
    if (entry !== undefined) return entry;
    const { node, runId } = this.options;
    if (nodeOfJob(id) === node && !id.startsWith(`${node}-${runId}-`))
      throw new ArchipelagoError('not-found', `job ${id} is unknown: node ${node} has restarted, which ends its jobs`, {
        hint: 'check whether the job took effect, and start it again if not',
      });
    throw new ArchipelagoError('not-found', `there is no job '${id}'`, {
      hint: 'finished jobs are kept for a day at most; list them with `archipelago job ls`',
    });
  }

  private finish(entry: Entry, result: unknown, error: ArchipelagoError | null): void {
    const { clock, log } = this.options;
    const { id, kind, caller, progress } = viewOf(entry);
    const state = error === null ? 'done' : error.code === 'cancelled' ? 'cancelled' : 'failed';
    const ok = (result as { ok?: unknown } | null)?.ok;
    entry.view = {
      ...viewOf(entry),
      state,
      finishedAt: this.now(),
      // The last report precedes the end of the work.
      progress: state === 'done' && progress?.total != null ? { ...progress, done: progress.total } : progress,
      cancellable: false,
      ok: typeof ok === 'boolean' ? ok : null,
      error: error && {
        code: error.code,
        message: quotable(error.message, MAX_ERROR_CHARACTERS),
        hint: error.hint && quotable(error.hint, MAX_ERROR_CHARACTERS),
      },
    };
    entry.job = null;
    entry.result = result;
    entry.resultBytes = estimateJsonLength(result);
    entry.expiresMs = clock.nowMs() + JOB_LIMITS.retentionMs;
    this.resultBytes += entry.resultBytes;
    this.running.delete(id);
    this.finished.set(id, entry);
    const sameKind = [...this.finished.values()].filter(({ view }) => view.kind === kind);
    if (sameKind.length > (caller === null ? JOB_LIMITS.finishedScheduled : JOB_LIMITS.finished))
      this.forget(sameKind[0]!);
    while (this.resultBytes > JOB_LIMITS.resultBytes && this.resultBytes > entry.resultBytes) {
      const older = [...this.finished.values()].slice(0, -1);
      this.forget(older.reduce((largest, each) => (each.resultBytes > largest.resultBytes ? each : largest)));
    }
    this.evict();
    log.debug({ job: id, kind, state, error: error?.message }, 'a job has ended');
    for (const wake of entry.waiters) wake();
  }

  private evict(): void {
    const nowMs = this.options.clock.nowMs();
    for (const entry of this.finished.values()) {
      if (entry.expiresMs > nowMs) return;
      this.forget(entry);
    }
  }

  private forget({ view, resultBytes }: Entry): void {
    this.finished.delete(view.id);
    this.resultBytes -= resultBytes;
  }

  private now(): string {
    return new Date(this.options.clock.wallMs()).toISOString();
  }
}

/** Every role can list the jobs, and a caller may have given a token in place of a name. */
function quotable(text: string, maxLength: number): string {
  return abbreviate(redactTokens(text), maxLength);
}

function viewOf({ job, view }: Entry): JobView {
  if (job === null) return view;
  const target = job.target && quotable(job.target, MAX_TARGET_CHARACTERS);
  return { ...view, target, progress: job.progress, cancellable: job.isCancellable };
}
