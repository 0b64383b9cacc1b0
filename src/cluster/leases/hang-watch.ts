/**
 * Ends the waits for a data process that has cost its node the lease, and still does not respond. A process that is
 * only slow responds or shows activity, so its calls continue. See docs/design/requests.md.
 */
import { ArchipelagoError, type Clock, type Log, pause } from '../../base/index.ts';
import type { Caller, MethodTable } from '../../rpc/index.ts';

const SAMPLE_MS = 250;
/** The limits count samples instead of time, so that a pause of the whole node is not held against the process. */
const IDLE_SAMPLES = 8;
/** A process that runs or waits for a CPU gets 30 s. It may be spinning. */
const MAX_SAMPLES = 120;

const REMEDY = 'use another node, or restart this one; `archipelago health` has the details';

export interface HangWatchOptions {
  readonly node: string;
  readonly clock: Clock;
  readonly log: Log;
  readonly onHang: () => void;
}

export class HangWatch {
  private readonly options: HangWatchOptions;
  private readonly listeners = new Set<() => void>();
  private hasHung = false;

  constructor(options: HangWatchOptions) {
    this.options = options;
  }

  get isHung(): boolean {
    return this.hasHung;
  }

  /**
   * Must be called when the registry has ended the lease. `ping` settles when the process responds or exits.
   * `wasWorking` returns true if the process has been active in the interval that has just ended.
   */
  async watch(ping: Promise<unknown>, wasWorking: (intervalMs: number) => boolean): Promise<void> {
    const { clock, log, onHang } = this.options;
    const responded = new AbortController();
    void Promise.allSettled([ping]).then(() => {
      responded.abort();
      this.hasHung = false;
    });
    for (let samples = 0, idle = 0; samples < MAX_SAMPLES && idle < IDLE_SAMPLES; samples++) {
      await pause(clock, SAMPLE_MS, responded.signal);
      if (responded.signal.aborted) return;
      idle = wasWorking(SAMPLE_MS) ? 0 : idle + 1;
    }
    log.error({}, 'the data process is hung: requests that need it fail or go to other nodes');
    this.hasHung = true;
    for (const listener of [...this.listeners]) listener();
    this.listeners.clear();
    onHang();
  }

  /** Returns the error for work that has had no effect. */
  refusal(): ArchipelagoError {
    return new ArchipelagoError('unavailable', this.cause, { hint: REMEDY, reason: 'hung' });
  }

  /** Calls `listener` once the process is hung, unless `work` has settled before. */
  during(work: Promise<unknown>, listener: () => void): void {
    const forget = () => this.listeners.delete(listener);
    work.then(forget, forget);
    if (this.hasHung) listener();
    else this.listeners.add(listener);
  }

  /**
   * Starts `work` unless the process is hung, and stops waiting for it when it hangs. The process may still complete
   * that work later. Idempotent work always fails with `timeout`, as it would without this method: the in-use check
   * takes any other code for a dead node, which has no clients.
   */
  guard<Result>(work: () => Promise<Result>, isIdempotent = false): Promise<Result> {
    if (this.hasHung) return Promise.reject(isIdempotent ? this.abandonment(true) : this.refusal());
    return new Promise((resolve, reject) => {
      const result = work();
      result.then(resolve, reject);
      this.during(result, () => reject(this.abandonment(isIdempotent)));
    });
  }

  /** Applies `guard` to each call. */
  guardCalls<Table extends MethodTable>(request: Caller<Table>, methods: Table): Caller<Table> {
    return (name, ...rest) => this.guard(() => request(name, ...rest), methods[name]!.idempotent);
  }

  private abandonment(isIdempotent: boolean): ArchipelagoError {
    if (isIdempotent) return new ArchipelagoError('timeout', this.cause, { hint: REMEDY, reason: 'hung' });
    const hint = `the outcome is unknown, so check whether the request took effect; ${REMEDY}`;
    return new ArchipelagoError('timeout', this.cause, { hint, reason: 'hung-in-flight' });
  }

  private get cause(): string {
    return `the data process of node ${this.options.node} is hung, and the node has lost its lease`;
  }
}
