/** Derives the state of the object index from the requests and checks that the index process serves. */
import type { IndexProbe } from '../../api/probes.ts';
import { ArchipelagoError, type Clock, INDEX_DAMAGE_LABEL, type Log, withTimeout } from '../../base/index.ts';
import { INDEX_PROBE } from '../../cluster/index-methods.ts';
import type { IndexCall } from '../../cluster/protocol.ts';
import { FailureHistory } from '../../daemon/failure-history.ts';
import type { IndexOwner, IndexReport } from '../../objects/index.ts';
import type { RegistryPort } from '../../volume/index.ts';

/** A request counts as stalled after this many samples. Its client has given up by then. */
const STALLED_SAMPLES = 20;
/** An owner that could not open the index tries again at every this many samples, so that the state clears. */
const REOPEN_SAMPLES = 5;
const LABEL_TIMEOUT_MS = 5000;
/** These take time in proportion to the data, or also read the maps of objects, which are no part of the index. */
const BULK_CALLS = new Set<IndexCall['name']>(['giveUpGraves', 'accountUsage', 'mapDisk', 'mapPieces', 'layOut']);
/** A failover, a drain and a repair cause these. */
const TRANSIENT_CODES: readonly string[] = ['stale-epoch', 'unavailable', 'timeout'];

export interface IndexMonitorOptions {
  readonly node: string;
  readonly owner: Pick<IndexOwner, 'record' | 'openError' | 'failingTasks' | 'handle'>;
  readonly registry: RegistryPort;
  readonly clock: Clock;
  readonly log: Log;
}

export class IndexMonitor {
  private readonly options: IndexMonitorOptions;
  private readonly storeFailures: FailureHistory;
  /** Only one request is timed at a time. If some kind of request stalls, one of them soon takes this place. */
  private timed: { samples: number } | null = null;
  private samples = 0;
  private hasStoreFailed = false;
  private labelling: Promise<void> | null = null;

  constructor(options: IndexMonitorOptions) {
    this.options = options;
    this.storeFailures = new FailureHistory(options.clock);
  }

  serve(call: IndexCall): Promise<unknown> {
    const result = this.options.owner.handle(call.name, call.request as never);
    if (BULK_CALLS.has(call.name)) return result;
    result.catch(this.failed);
    if (this.timed === null) {
      this.timed = { samples: 0 };
      result.then(this.endTiming, this.endTiming);
    }
    return result;
  }

  /** Records the result of a check or a repair, and returns it. */
  async checked(report: IndexReport): Promise<IndexReport> {
    const isSound = report.ok || report.repaired;
    await this.labelling;
    await this.label(isSound ? null : 'a check has found damage');
    return report;
  }

  /** Must be called every `SAMPLE_MS`. */
  sample(): IndexProbe {
    const { node } = this.options;
    const { record, openError, failingTasks } = this.options.owner;
    const owner = record?.owner?.node ?? null;
    // One failure of the store fails all requests in flight, so they count once.
    if (this.hasStoreFailed) this.storeFailures.add();
    this.hasStoreFailed = false;
    if (this.timed !== null && ++this.timed.samples > STALLED_SAMPLES)
      return { state: owner === null ? 'no-owner' : 'hung', error: 'a request does not complete' };
    if (owner === node && openError !== null && !TRANSIENT_CODES.includes(openError.code)) {
      const isDamaged = record?.labels[INDEX_DAMAGE_LABEL] !== undefined;
      if (!isDamaged && ++this.samples % REOPEN_SAMPLES === 0) void this.serve(INDEX_PROBE);
      return { state: 'failing', error: `it cannot be opened: ${openError.message}` };
    }
    if (this.storeFailures.isRecurring) return { state: 'failing', error: 'its requests to the store keep failing' };
    return { state: owner === node ? 'serving' : 'idle', ...(failingTasks.length > 0 && { failingTasks }) };
  }

  private readonly endTiming = (): void => {
    this.timed = null;
  };

  /** The errors of requests may name the objects of tenants, so no state repeats them. */
  private readonly failed = (cause: unknown): void => {
    const error = ArchipelagoError.from(cause, 'a request to the object index');
    const { code } = error;
    if (code === 'corrupt')
      this.labelling ??= this.label('a request has found damage').finally(() => {
        this.labelling = null;
      });
    // `IndexOwner` reports a failed journal write as a timeout with a cause.
    if (code === 'io-error' || (code === 'timeout' && error.cause !== undefined)) this.hasStoreFailed = true;
  };

  private async label(reason: string | null): Promise<void> {
    const { registry, clock, log } = this.options;
    const { record } = this.options.owner;
    if (record === null || (record.labels[INDEX_DAMAGE_LABEL] === undefined) === (reason === null)) return;
    const command = { type: 'label', id: record.id, labels: { [INDEX_DAMAGE_LABEL]: reason } } as const;
    await withTimeout(registry.propose<'label'>(command), LABEL_TIMEOUT_MS, clock).catch((error: unknown) =>
      log.warn({ error: String(error) }, 'the state of the object index is not recorded yet'),
    );
  }
}
