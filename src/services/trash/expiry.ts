/** The leader advances the trash clock, and purges the records whose retention has ended. */
import { onAbort } from '../../api/jobs/job.ts';
import { ArchipelagoError, type Clock, type Log, type Timer } from '../../base/index.ts';
import type { LeaderWorker, Tenure } from '../../cluster/leader-workers.ts';
import type { Command, Registry, TrashedRecord } from '../../registry/index.ts';

const CHECK_MS = 1000;
/** The trash clock advances in steps of this length, so a removal reads a value that is up to one step behind. */
const STEP_MS = 60_000;
export const PURGED_AT_ONCE = 256;

export interface TrashExpiryOptions {
  readonly registry: Registry;
  readonly clock: Clock;
  readonly log: Log;
  readonly propose: (command: Extract<Command, { type: 'purgeTrash' | 'advanceTrashClock' }>) => Promise<unknown>;
}

export function purgeCommand(records: readonly TrashedRecord[], isExpiry: boolean) {
  const entries = records.map(({ id, trashed: { removedAt } }) => ({ id, removedAt }));
  return { type: 'purgeTrash', entries, isExpiry } as const;
}

/** Returns the wall-clock time at which a record expires if the cluster keeps running, to within a step or two. */
export function expiryOf(record: TrashedRecord, clockMs: number, wallMs: number): number | null {
  if (record.trashed.dueMs === null) return null;
  const dueWallMs = wallMs + record.trashed.dueMs - clockMs;
  return Math.min(Math.max(plannedExpiryOf(record), dueWallMs - STEP_MS), dueWallMs + STEP_MS);
}

function plannedExpiryOf({ trashed }: TrashedRecord): number {
  return Date.parse(trashed.removedAt) + trashed.retentionMs;
}

export class TrashExpiry implements LeaderWorker {
  readonly name = 'trash-expiry';
  /** The trash may have records that were restored later. `gc adopt` cancels their expiry. */
  readonly duringRecovery = 'pauses';
  private readonly options: TrashExpiryOptions;
  private tenure: Tenure | null = null;
  /** Stays set while its check runs. */
  private timer: Timer | null = null;
  /** The value of the trash clock, and the monotonic time since which this leader has seen it. */
  private reading: { readonly clockMs: number; readonly sinceMs: number } | null = null;

  constructor(options: TrashExpiryOptions) {
    this.options = options;
  }

  lead(tenure: Tenure): void {
    this.tenure = tenure;
    onAbort(tenure.signal, () => this.schedule());
    this.schedule();
  }

  registryChanged(): void {
    this.schedule();
  }

  private schedule(): void {
    const { registry, clock } = this.options;
    if (!this.tenure?.isActive || !registry.trashed.hasExpiries) {
      this.reading = null;
      return;
    }
    const { clockMs } = registry.trash();
    if (this.reading?.clockMs !== clockMs) this.reading = { clockMs, sinceMs: clock.nowMs() };
    const stepInMs = this.reading.sinceMs + STEP_MS - clock.nowMs();
    this.timer ??= clock.setTimer(stepInMs > 0 ? Math.min(CHECK_MS, stepInMs) : CHECK_MS, () => void this.check());
  }

  private async check(): Promise<void> {
    const { tenure } = this;
    try {
      await tenure?.track(this.expire());
      tenure?.succeeded();
    } catch (error) {
      if (!(error instanceof ArchipelagoError)) throw error;
      tenure?.failed(error);
      this.options.log.warn({ error: error.message }, 'could not expire the trash; retrying');
    }
    this.timer = null;
    this.schedule();
  }

  private async expire(): Promise<void> {
    const { registry, clock, propose } = this.options;
    if (this.reading === null) return;
    // A longer time, as after a pause of this process, would also count for a record that was just removed.
    const elapsedMs = Math.min(STEP_MS, clock.nowMs() - this.reading.sinceMs);
    const clockMs = this.reading.clockMs + elapsedMs;
    const expired: TrashedRecord[] = [];
    for (const record of registry.trashed.records()) {
      if (record.trashed.dueMs === null) continue;
      const overdueMs = clockMs - record.trashed.dueMs;
      // The wall clock only selects the moment within the step that is uncertain.
      const hasExpired = overdueMs >= STEP_MS || (overdueMs >= 0 && clock.wallMs() >= plannedExpiryOf(record));
      if (hasExpired && expired.push(record) === PURGED_AT_ONCE) break;
    }
    if (expired.length > 0) await propose(purgeCommand(expired, true));
    if (elapsedMs === STEP_MS) await propose({ type: 'advanceTrashClock', clockMs });
  }
}
