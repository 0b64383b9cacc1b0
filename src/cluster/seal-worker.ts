/**
 * Executes the registry's seal requests on the Raft leader, because the node of a command may die between its commit
 * and its seal. Sealing is idempotent, so a new leader repeats all requests.
 */
import { onAbort } from '../api/jobs/job.ts';
import { type Clock, forEachBounded, type Log, type Timer, type VolumeId } from '../base/index.ts';
import type { Registry, RegistryChange, VolumeRecord } from '../registry/index.ts';
import { requestedSeal, type Seal } from '../volume/index.ts';
import type { LeaderWorker, Tenure } from './leader-workers.ts';

const PARALLEL_SEALS = 8;
const RETRY_MS = 1000;

export interface SealWorkerOptions {
  readonly registry: Registry;
  readonly clock: Clock;
  readonly log: Log;
  readonly sealLogs: (seals: readonly Seal[]) => Promise<void>;
}

export class SealWorker implements LeaderWorker {
  readonly name = 'seals';
  readonly duringRecovery = 'continues';
  /** A disconnect during the drain must still fence the previous owner. */
  readonly outlastsDrain = true;
  private readonly options: SealWorkerOptions;
  private readonly pending = new Set<VolumeId>();
  private tenure: Tenure | null = null;
  /** Stays set while its round runs. */
  private timer: Timer | null = null;
  private isFailing = false;

  constructor(options: SealWorkerOptions) {
    this.options = options;
  }

  lead(tenure: Tenure): void {
    this.tenure = tenure;
    onAbort(tenure.signal, () => this.pending.clear());
    this.enqueueAll();
  }

  registryChanged(change: RegistryChange): void {
    if (change.kind === 'reset') this.enqueueAll();
    else if (change.kind === 'volume' && dueEpoch(change.volume) > dueEpoch(change.previous))
      this.enqueue([change.volume.id]);
  }

  private enqueueAll(): void {
    this.pending.clear();
    this.enqueue(this.options.registry.indexes.byTrait.ids('sealRequested'));
  }

  private enqueue(ids: readonly VolumeId[], delayMs = 0): void {
    if (!this.tenure?.isActive) return;
    for (const id of ids) this.pending.add(id);
    if (this.pending.size > 0) this.timer ??= this.options.clock.setTimer(delayMs, () => void this.run());
  }

  private async run(): Promise<void> {
    const { registry, log, sealLogs } = this.options;
    const { tenure } = this;
    if (tenure === null) return;
    const records = registry.byIds([...this.pending]);
    this.pending.clear();
    const failed: VolumeId[] = [];
    // Each log has its own call, so that a damaged one does not keep the others unsealed.
    await forEachBounded(records, PARALLEL_SEALS, (record) =>
      tenure.track(sealLogs(requestedSeal(record))).catch((error: unknown) => {
        if (failed.push(record.id) > 1) return;
        tenure.failed(error);
        if (!this.isFailing)
          log.warn({ volume: record.id, error: String(error) }, 'cannot seal the log of a volume yet; retrying');
      }),
    );
    this.isFailing = failed.length > 0;
    if (!this.isFailing) tenure.succeeded();
    this.timer = null;
    this.enqueue(failed, this.isFailing ? RETRY_MS : 0);
  }
}

function dueEpoch(record: VolumeRecord | null): number {
  return (record && requestedSeal(record)[0]?.below) ?? 0;
}
