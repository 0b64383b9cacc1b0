/**
 * Runs this node's space scans, one at a time. Requests share scans, and pauses limit the time spent scanning, because
 * any reader may send requests in a loop.
 */
import { type JobControl, onAbort } from '../../api/jobs/job.ts';
import { ArchipelagoError, type Clock, pause } from '../../base/index.ts';
import type { ScanProgress } from '../../mapper/index.ts';

/** The scanning time that needs no pause after an idle period. */
const BURST_MS = 10_000;
/** Beyond the burst, the pause is this multiple of the scan before it. */
const PAUSE_FACTOR = 2;
const MAX_PAUSE_MS = 60_000;
/** The cost of starting a process. It is fixed, because a busy host delays a start without gaining from a pause. */
const START_MS = 400;
const MAX_LABEL_KEYS = 16;
const MAX_REQUESTS = 256;
const KEPT_SCANS = 4;

type WaitingJob = Pick<JobControl, 'signal' | 'progress'>;

export interface ScanScope {
  readonly labelKeys: readonly string[];
  readonly coversStore: boolean;
}

export interface ScanRequest<Result> extends ScanScope {
  /** Accepts a scan that started this long before the request. */
  readonly maxAgeMs?: number | undefined;
  /** Rejects the result of such an earlier scan. */
  readonly accepts?: (result: Result) => boolean;
  /** Receives the progress of the running scan, also while it waits for the next one. */
  readonly job: WaitingJob;
}

export type RunScan<Result> = (
  scope: ScanScope,
  control: { readonly signal: AbortSignal; readonly report: (progress: ScanProgress) => void },
) => Promise<Result>;

class Scan<Result> {
  labelKeys: string[] = [];
  coversStore = false;
  startedMs = Number.NEGATIVE_INFINITY;
  /** The time of the first progress report. */
  readingMs: number | null = null;
  readonly jobs = new Set<WaitingJob>();
  readonly controller = new AbortController();
  readonly outcome = Promise.withResolvers<Result>();

  covers({ labelKeys, coversStore }: ScanScope): boolean {
    return (this.coversStore || !coversStore) && labelKeys.every((key) => this.labelKeys.includes(key));
  }
}

export class SpaceScans<Result> {
  private readonly clock: Clock;
  private readonly run: RunScan<Result>;
  /** Newest first. */
  private finished: Scan<Result>[] = [];
  private running: Scan<Result> | null = null;
  private queued: Scan<Result> | null = null;
  private isWorking = false;
  private readyMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock, run: RunScan<Result>) {
    this.clock = clock;
    this.run = run;
  }

  /** Without `maxAgeMs`, the result is from a scan that starts after this call. */
  async request(request: ScanRequest<Result>): Promise<Result> {
    const { maxAgeMs = 0, accepts = () => true, job } = request;
    const { running } = this;
    const isUsable = (scan: Scan<Result>) => scan.covers(request) && this.clock.nowMs() - scan.startedMs < maxAgeMs;
    const canJoin = running !== null && running.jobs.size > 0 && isUsable(running);
    const finished = this.finished.find(isUsable);
    const earlier = finished?.outcome.promise ?? (canJoin ? this.wait(running, job) : null);
    if (earlier !== null) {
      const result = await earlier;
      if (accepts(result)) return result;
    }
    return this.wait(this.enqueue(request), job);
  }

  private enqueue({ labelKeys, coversStore }: ScanScope): Scan<Result> {
    const scan = this.queued ?? new Scan<Result>();
    const keys = [...new Set([...scan.labelKeys, ...labelKeys])];
    if (keys.length > MAX_LABEL_KEYS) throw tooMany(`${MAX_LABEL_KEYS} label keys`);
    scan.labelKeys = keys;
    scan.coversStore ||= coversStore;
    this.queued = scan;
    if (!this.isWorking) void this.work();
    return scan;
  }

  /** A scan ends early when its last request is cancelled. */
  private async wait(scan: Scan<Result>, job: WaitingJob): Promise<Result> {
    if (scan.jobs.size >= MAX_REQUESTS) throw tooMany(`${MAX_REQUESTS} requests`);
    const { promise, resolve, reject } = Promise.withResolvers<Result>();
    scan.outcome.promise.then(resolve, reject);
    onAbort(job.signal, () => reject(job.signal.reason));
    scan.jobs.add(job);
    try {
      return await promise;
    } finally {
      scan.jobs.delete(job);
      if (scan.jobs.size === 0) {
        scan.controller.abort();
        if (this.queued === scan) this.queued = null;
      }
    }
  }

  private async work(): Promise<void> {
    const { clock } = this;
    this.isWorking = true;
    while (this.queued !== null) {
      await pause(clock, Math.max(0, this.readyMs - clock.nowMs()));
      const scan: Scan<Result> | null = this.queued;
      if (scan === null) break;
      [this.running, this.queued] = [scan, null];
      scan.startedMs = clock.nowMs();
      await this.perform(scan);
      this.running = null;
      const nowMs = clock.nowMs();
      const costMs = START_MS + nowMs - (scan.readingMs ?? nowMs);
      const paidMs = Math.max(this.readyMs, scan.startedMs - BURST_MS * PAUSE_FACTOR) + costMs * (1 + PAUSE_FACTOR);
      this.readyMs = Math.min(paidMs, nowMs + MAX_PAUSE_MS);
    }
    this.isWorking = false;
  }

  private async perform(scan: Scan<Result>): Promise<void> {
    const { labelKeys, coversStore, controller, outcome } = scan;
    const report = (progress: ScanProgress) => {
      scan.readingMs ??= this.clock.nowMs();
      for (const job of [...scan.jobs, ...(this.queued?.jobs ?? [])]) job.progress = progress;
    };
    try {
      const result = await this.run({ labelKeys, coversStore }, { signal: controller.signal, report });
      this.finished = [scan, ...this.finished].slice(0, KEPT_SCANS);
      outcome.resolve(result);
    } catch (error) {
      outcome.reject(error);
    }
  }
}

function tooMany(what: string): ArchipelagoError {
  return new ArchipelagoError('unavailable', `${what} are already waiting for a space scan on this node`, {
    hint: 'try again when the scan has finished',
  });
}
