/**
 * The tasks of the index maintenance. Each runs whether or not others fail, skips the records that it cannot process,
 * and keeps its failures for `health`. A skipped record stays in the index, so GC keeps its blocks.
 */
import { ArchipelagoError, type Clock, EMPTY, type ErrorCode, type Log, settleAll } from '../../base/index.ts';
import { type ByteString, type Table, toByteString, toText } from '../../mapper/index.ts';
import { accountOfKey } from '../core/keys.ts';
import { isItemError, isolate } from '../isolation.ts';

/** Further records of a task are skipped without a log line. */
const MAX_FAILURES = 100;
/** Tasks retry within ten minutes, so a record without an attempt for this long no longer exists. */
const FAILURE_EXPIRY_MS = 30 * 60_000;
/** Errors of the store or the cluster within a shorter time are normal, as during an election. */
const FAILING_AFTER_MS = 60_000;
/** Stands for a failure of the whole task. No record has the empty key. */
const WHOLE_TASK = '';

export interface FailingTask {
  readonly name: string;
  /** The code of the oldest error. Messages may name the objects of tenants, so only the log has them. */
  readonly code: ErrorCode;
  /** The number of skipped records and pages, up to `MAX_FAILURES`. It is 0 if only the task as a whole fails. */
  readonly skipped: number;
  readonly accounts: string[];
}

interface Failure {
  readonly error: ArchipelagoError;
  readonly firstMs: number;
  readonly lastMs: number;
}

interface Keyed {
  readonly key: Uint8Array;
}

export interface MaintenanceOptions {
  readonly table: Table;
  readonly clock: Clock;
  /** Without it, a failure could go unnoticed, and is therefore thrown. */
  readonly log?: Log;
}

export class Maintenance {
  private readonly options: MaintenanceOptions;
  private readonly tasks = new Map<string, MaintenanceTask>();

  constructor(options: MaintenanceOptions) {
    this.options = options;
  }

  task(name: string): MaintenanceTask {
    if (!this.tasks.has(name)) this.tasks.set(name, new MaintenanceTask(name, this.options));
    return this.tasks.get(name)!;
  }

  failing(): FailingTask[] {
    return [...this.tasks.values()].flatMap((task) => task.status() ?? []);
  }
}

export class MaintenanceTask {
  /** The number of errors so far. */
  errors = 0;
  private readonly name: string;
  private readonly options: MaintenanceOptions;
  private readonly failures = new Map<ByteString, Failure>();

  constructor(name: string, options: MaintenanceOptions) {
    this.name = name;
    this.options = options;
  }

  /** Runs the task, or the part of it that belongs to the record `key`. Returns undefined after any error. */
  async run<Result>(work: () => Promise<Result>, key: Uint8Array = EMPTY): Promise<Result | undefined> {
    try {
      const result = await work();
      this.succeeded(key);
      return result;
    } catch (error) {
      this.record(toByteString(key), ArchipelagoError.from(error, 'unexpected error'));
      return undefined;
    }
  }

  /** Skips damaged pages. The result may only select candidates: it does not prove that a record is absent. */
  readonly scan: Table['scan'] = (query) =>
    this.options.table.scan({ ...query, onDamage: (key, error) => this.record(toByteString(key), error) });

  /** Processes one record. Returns undefined if it was skipped. */
  attempt<Result>(key: Uint8Array, work: () => Result | Promise<Result>): Promise<Result | undefined> {
    return isolate<Result | undefined>(
      async () => {
        const result = await work();
        this.succeeded(key);
        return result;
      },
      (error) => void this.record(toByteString(key), error),
    );
  }

  /** Processes the records concurrently. */
  each<Entry extends Keyed>(entries: readonly Entry[], work: (entry: Entry) => unknown): Promise<void> {
    return settleAll(entries.map((entry) => this.attempt(entry.key, () => work(entry))));
  }

  /** Processes the records together, or else one by one. `work` must be idempotent. */
  batch<Entry extends Keyed>(entries: readonly Entry[], work: (some: readonly Entry[]) => Promise<void>) {
    return isolate(
      async () => {
        await work(entries);
        for (const { key } of entries) this.succeeded(key);
      },
      () => this.each(entries, (entry) => work([entry])),
    );
  }

  status(): FailingTask | null {
    const nowMs = this.options.clock.nowMs();
    for (const [key, { lastMs }] of this.failures) if (nowMs - lastMs >= FAILURE_EXPIRY_MS) this.failures.delete(key);
    const first = [...this.failures.values()].find(
      ({ error, firstMs, lastMs }) => isItemError(error) || lastMs - firstMs >= FAILING_AFTER_MS,
    );
    if (first === undefined) return null;
    const keys = [...this.failures.keys()].filter((key) => key !== WHOLE_TASK);
    const accounts = new Set(keys.flatMap((key) => accountOfKey(toText(key)) ?? []));
    return { name: this.name, code: first.error.code, skipped: keys.length, accounts: [...accounts] };
  }

  private succeeded(key: Uint8Array): void {
    if (this.failures.size > 0) this.failures.delete(toByteString(key));
  }

  private record(key: ByteString, error: ArchipelagoError): void {
    const { clock, log } = this.options;
    if (log === undefined) throw error;
    this.errors++;
    const previous = this.failures.get(key);
    if (previous === undefined && key !== WHOLE_TASK && this.failures.size >= MAX_FAILURES) return;
    this.failures.set(key, { error, firstMs: previous?.firstMs ?? clock.nowMs(), lastMs: clock.nowMs() });
    if (previous?.error.code === error.code) return;
    const fields = { task: this.name, error: error.message, ...(error.code === 'internal' && { err: error.cause }) };
    const level = isItemError(error) ? 'error' : 'warn';
    if (key === WHOLE_TASK) log[level](fields, 'index maintenance failed');
    else
      log[level]({ ...fields, record: toText(key.slice(1)).replaceAll('\0', '/') }, 'index maintenance skips a record');
  }
}
