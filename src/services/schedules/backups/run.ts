/** Executes the runs of a backup schedule, on the leader. Only the workers access the target. */

import { refuseOriginalTarget } from '../../../backup/history/rollback.ts';
import {
  type CatalogStep,
  driveRun,
  failedWith,
  type GroupOutcome,
  pendingGroup,
  type RunExecutor,
} from '../../../backup/site/driver.ts';
import { ArchipelagoError, type Clock, type ErrorBody } from '../../../base/index.ts';
import type { Maintenance, Share, Survey, Sweep } from '../../../cluster/backup-worker-methods.ts';
import type { VolumeRecord } from '../../../registry/index.ts';
import { nextMatchMs } from '../cron.ts';
import { noticePromotions, supersededError } from '../promotions.ts';
import { hasOnlyVolumeErrors, ranOutOfSpace } from '../repeat.ts';
import type { ScheduledRun } from '../run.ts';
import { groupsOf, refuseOversized, volumesOf } from '../selection.ts';
import { firstUnconfirmedId } from '../unconfirmed-recovery.ts';
import type { Background } from './background.ts';
import { backupSnapshotsOf, reconcileBases } from './bases.ts';
import { detachSweep } from './detached-sweep.ts';
import { Detached, PATIENCE_MS, WorkerPool } from './pool.ts';
import { shareOf } from './share.ts';
import { SlowGroups } from './slow-groups.ts';
import { isFrequent, sweepOf, unfinishedSweepOf, verificationOf } from './sweeps.ts';

const USUAL_CHUNK_BYTES = 1024 ** 2;
/** The ways to free space. The second sacrifices what interrupted backups have sent. Each phase has both. */
const REMEDIES = [{ keepsInterrupted: true }, { keepsInterrupted: false }];

/** A single volume, or those that share a group snapshot. */
type Group = readonly VolumeRecord[];
type Outcome = GroupOutcome<VolumeRecord>;

export async function runBackups(run: ScheduledRun, background: Background, term: number): Promise<void> {
  const backups = new BackupRun(run, background, term);
  background.join(backups.pool, run.schedule.bytesPerSecond);
  try {
    await backups.perform();
  } finally {
    await background.leave(backups.pool);
  }
}

class BackupRun implements RunExecutor<VolumeRecord> {
  readonly clock: Clock;
  readonly signal: AbortSignal;
  /** The pool applies the schedule's limit. */
  readonly parallel = Infinity;
  readonly groups: readonly Outcome[];
  readonly pool: WorkerPool;
  private readonly run: ScheduledRun;
  private readonly background: Background;
  private readonly slow: SlowGroups;
  private readonly volumes: readonly VolumeRecord[];
  private readonly bases: readonly VolumeRecord[];
  /** By volume, as of its last backup. */
  private readonly mappedBytes: ReadonlyMap<VolumeRecord['originId'], number>;
  private readonly wasFull: boolean;
  private sweep: Sweep | undefined;
  /** The wall time from which the run does not wait for its sweep. */
  private sweepDeadlineMs = Infinity;
  private isFollowed = false;
  /** The volumes that earlier attempts have stored. */
  private surveyed = 0;
  /** For the progress only. */
  private done = 0;
  private phase = 'listing';
  private targetKey = '';

  constructor(run: ScheduledRun, background: Background, term: number) {
    const { cluster, schedule, signal } = run;
    this.run = run;
    this.background = background;
    this.clock = cluster.clock;
    this.signal = signal;
    this.wasFull = run.repeated !== null && ranOutOfSpace(run.repeated);
    this.sweep = sweepOf(schedule);
    if (unfinishedSweepOf(run.current) && !background.isSweeping) this.sweep &&= 'due';
    this.volumes = volumesOf(cluster.registry, schedule);
    this.bases = backupSnapshotsOf(cluster.registry, this.volumes);
    this.mappedBytes = new Map(
      this.bases.map((base) => [base.originId, (base.root?.blocks ?? 0) * base.blockSizeBytes]),
    );
    const groups = groupsOf(this.volumes, schedule.groupBy);
    this.slow = new SlowGroups(run, background, groups, this.bases);
    // The largest start first, so that none of them is left alone at the end. But in a full target, a large volume
    // must not take the space of many small ones.
    const sorted = groups.map(pendingGroup).sort((a, b) => (this.wasFull ? 1 : -1) * this.compareSizes(a, b));
    if (schedule.last?.busy && !this.wasFull) sorted.sort((a, b) => this.slow.compareAges(a.members, b.members));
    this.groups = sorted;
    // A repeat has few volumes, and needs neither many workers nor a listing of all chunks.
    const part = Math.max(0, 1 - (run.repeated?.succeeded ?? 0) / (this.volumes.length || 1));
    const checkedBytes = this.sweep === 'deferred' ? 0 : part * this.bytesOf(this.volumes);
    const chunks = checkedBytes / (schedule.chunkBytes ?? USUAL_CHUNK_BYTES);
    const onReport = (waiting: string | null) => {
      run.recordOutage(waiting);
      this.show();
      if (!this.pool.isReleased && (this.slow.delayNextRun(this.pool) || this.isSweepLate())) this.pool.detach();
    };
    const work = { owners: groups.map(ownerOf), tasks: Math.ceil(part * groups.length), chunks };
    const { bandwidthOfWorker } = background;
    this.pool = new WorkerPool({ cluster, schedule, term, work, signal, bandwidthOfWorker, onReport });
  }

  async perform(): Promise<void> {
    const { run } = this;
    const { outcome, repeated } = run;
    // These counts stand if the target is down.
    for (const count of ['succeeded', 'failed', 'pruned'] as const) outcome[count] = repeated?.[count] ?? 0;
    this.show();
    await this.survey();
    run.checkGroups(this.volumes);
    const failures = await driveRun<VolumeRecord>(this).finally(() => {
      this.record(this.groups);
      this.slow.record();
    });
    if (failures === null) return;
    for (const { volume, error } of failures) run.recordFailure(volume, ArchipelagoError.fromBody(error));
    await this.maintain();
  }

  /** Records the errors of those of these groups that have failed, and derives the counts from all groups. */
  private record(groups: readonly Outcome[]): void {
    const { run } = this;
    run.outcome.succeeded = this.count('stored');
    run.outcome.failed = this.count('failed');
    for (const { errors } of groups.filter(({ state }) => state === 'failed'))
      for (const [{ name }, error] of errors) run.recordFailure(name, ArchipelagoError.fromBody(error));
  }

  private count(state: Outcome['state']): number {
    return this.groups.reduce((sum, group) => sum + (group.state === state ? group.members.length : 0), 0);
  }

  private compareSizes(a: Outcome, b: Outcome): number {
    return this.bytesOf(a.members) - this.bytesOf(b.members);
  }

  private bytesOf(volumes: Group): number {
    return volumes.reduce(
      (sum, { id, sizeBytes }) => sum + Math.min(this.mappedBytes.get(id) ?? Infinity, sizeBytes),
      0,
    );
  }

  private show(phase = this.phase): void {
    const { job, outage } = this.run;
    this.phase = phase;
    job.progress = {
      done: this.done,
      total: this.volumes.length,
      unit: 'volumes',
      phase,
      ...(outage && { waiting: outage.error }),
    };
  }

  private async survey(): Promise<void> {
    const { run } = this;
    const survey = await this.pool.perform('survey', {});
    const current = await noticePromotions(run.cluster, run.schedule, survey.promotions);
    const superseded = supersededError(current, 'cancelled');
    if (superseded !== null) throw superseded;
    refuseOriginalTarget(run.schedule.target!.location, survey.lastId ?? 0, firstUnconfirmedId(run.cluster.registry));
    run.recordLostNames(survey.lostNames ?? []);
    this.isFollowed = survey.isFollowed;
    const state = survey.noncurrentVersions;
    if (state) run.outcome.noncurrentVersions = { targetId: run.schedule.target!.id, state };
    else delete run.outcome.noncurrentVersions;
    const isFinished = finishedIn(survey);
    for (const group of this.groups) if (isFinished(group.members)) group.state = 'stored';
    this.done = this.surveyed = this.count('stored');
    this.record([]);
    const bases = await run.retry(() => reconcileBases(run, this.bases, survey));
    this.targetKey = bases.key;
    run.outcome.bases = bases;
  }

  async backUp(members: Group) {
    const { pool, targetKey, background } = this;
    this.show('backing up');
    if (this.slow.omits(members, pool)) return this.slow.leaveOut(members);
    if (background.transferOf(members)) await this.slow.awaitTransfers(members);
    try {
      refuseOversized(members, this.run.schedule.groupBy);
      const input = {
        ids: members.map(({ id }) => id),
        targetKey,
        ...(this.sweep === 'deferred' && { trustsBase: true }),
      };
      const output = await pool.perform('backUp', input, ownerOf(this.existing(members)));
      if (!(output instanceof Detached)) {
        background.forgetErrors(members);
        return output;
      }
      const since = new Date(this.clock.wallMs() - output.elapsedMs).toISOString();
      if (output.result !== null) background.addTransfer(members, pool, since, output.result);
      return this.slow.leaveOut(members);
    } catch (error) {
      // The failure of the whole pool is recorded once.
      if (pool.failure !== null) throw pool.failure;
      return [ArchipelagoError.from(error, 'backing up').toBody()];
    }
  }

  onStored({ members }: Outcome): void {
    this.done += members.length;
    this.show();
  }

  async *remedy(): AsyncIterable<Outcome[]> {
    const { outcome } = this.run;
    const remedies = [...REMEDIES];
    while (failedWith(this.groups, isFull).length > 0) {
      const { pruned } = outcome;
      const isLast = remedies.length === 0;
      // What the last attempt has sent must not leave the target full for other backups.
      if (!(await this.freeSpace(isLast ? REMEDIES.slice(0, 1) : remedies)) || isLast) return;
      // A repeat that has pruned no backup has only freed what it has sent itself.
      if (this.wasFull && outcome.pruned === pruned) return;
      yield failedWith(this.groups, isFull).sort((a, b) => this.compareSizes(a, b));
    }
  }

  conclude(): boolean {
    const { pool, surveyed } = this;
    const { repeated } = this.run;
    if (pool.failure !== null) throw pool.failure;
    pool.shrink();
    this.done += this.count('failed');
    // A volume that keeps failing must not cost a pass over the whole target each hour.
    if (repeated === null || !hasOnlyVolumeErrors(repeated) || this.count('failed') === 0) return true;
    return surveyed !== repeated.succeeded || surveyed !== this.count('stored');
  }

  existing(group: Group): VolumeRecord[] {
    return group.flatMap(({ id }) => this.run.cluster.registry.byId(id) ?? []);
  }

  /** Consumes the remedies that it applies. Returns false if there is nothing more to free. */
  private async freeSpace(remedies: typeof REMEDIES): Promise<boolean> {
    const { run } = this;
    this.show('freeing space');
    this.sweep &&= 'due';
    for (let remedy = remedies.shift(); remedy !== undefined; remedy = remedies.shift()) {
      const result = await this.pool.perform('freeSpace', remedy).catch((error: unknown) => {
        run.signal.throwIfAborted();
        run.recordFailure(null, error);
      });
      if (!result) return false;
      run.outcome.pruned += result.pruned;
      if (result.pruned > 0 || result.freedBytes > 0) return true;
      if (remedies.length === 0) this.recordErrors(result);
    }
    return false;
  }

  /** Returns its failures. They must not prevent the backups of volumes, or the pruning. */
  async writeCatalog(step: CatalogStep) {
    const { run, pool, targetKey } = this;
    const remedies = [...REMEDIES];
    const busyIds = this.slow.busyIds();
    const input = { targetKey, ...(busyIds.length > 0 && { busyIds }) };
    for (;;) {
      this.show(run.schedule.all && step === 'finishCatalog' ? 'backing up objects' : 'writing the catalog');
      const failures = await pool.perform(step, input).catch((error: unknown) => {
        if (pool.failure !== null) throw error;
        return [{ volume: null, error: ArchipelagoError.from(error, 'writing the catalog').toBody() }];
      });
      if (!failures.some(({ error }) => isFull(error)) || !(await this.freeSpace(remedies))) return failures;
    }
  }

  private async maintain(): Promise<void> {
    const { run, background } = this;
    const { outcome, schedule } = run;
    const sweep = background.isSweeping ? 'deferred' : this.sweep;
    const share = sweep === 'deferred' ? this.deferredShare() : shareOf(run.current);
    this.show(share === null ? 'pruning' : 'verifying and pruning');
    if (sweep !== 'deferred')
      this.sweepDeadlineMs = this.hasStandby() ? 0 : nextMatchMs(schedule, Date.parse(run.id.startedAt));
    // The runs during an unfinished sweep have left their chunks, so it prunes even if nothing has expired.
    const mode = sweep ?? (unfinishedSweepOf(run.current) && 'due');
    const result = await this.pool.perform('maintain', { share, ...(mode && { sweep: mode }) });
    if (result instanceof Detached) await detachSweep(run, background, share, result.result!);
    else {
      outcome.pruned += result.pruned;
      this.failUnrestorable(new Set(result.restorable));
      this.recordErrors(result);
      if (sweep !== 'deferred') return this.recordSweep(share, result);
    }
    // They stand until a sweep succeeds.
    for (const error of unfinishedSweepOf(run.current)?.errors ?? [])
      run.recordFailure(null, ArchipelagoError.fromBody(error));
  }

  /** A frequent schedule counts, because its standby may not have pinned a run yet. */
  private hasStandby(): boolean {
    return this.isFollowed || isFrequent(this.run.schedule);
  }

  /** Beside a sweep, retention must still not let a backup with known damage displace an intact one. */
  private deferredShare(): Share | null {
    const { last, verifyDays } = this.run.current;
    const mustCheck = last?.verification?.damagedBackups || !this.hasStandby();
    return this.background.isSweeping && verifyDays !== 0 && mustCheck ? { from: 0, to: 0 } : null;
  }

  private isSweepLate(): boolean {
    return this.clock.wallMs() >= this.sweepDeadlineMs && this.pool.countIfAllSlow('maintain', PATIENCE_MS) > 0;
  }

  private async recordSweep(share: Share | null, result: Maintenance): Promise<void> {
    const { run } = this;
    const { outcome, schedule, cluster } = run;
    const verification = verificationOf(run, share, result);
    if (run.current.unfinishedSweep !== undefined) {
      const sweep = { run: run.id, targetId: schedule.target!.id, errors: null, pruned: 0, verification: null };
      await run.retry(() => cluster.propose({ type: 'recordSweep', ...sweep }));
    }
    if (verification === null) delete outcome.verification;
    else outcome.verification = verification;
  }

  /** A new backup can inherit damage that only the verification finds. The repeat of the run repairs it. */
  private failUnrestorable(restorable: ReadonlySet<string>): void {
    const error = new ArchipelagoError('corrupt', 'the new backup is damaged or missing in the target', {
      hint: 'check the storage of the target; the next attempt sends the damaged chunks again',
    });
    const stored = this.groups.filter(({ state }) => state === 'stored');
    for (const group of stored) {
      const lacking = this.existing(group.members).filter(({ id }) => !restorable.has(String(id)));
      group.errors = new Map(lacking.map((volume) => [volume, error.toBody()]));
      if (lacking.length > 0) group.state = 'failed';
    }
    this.record(stored);
  }

  private recordErrors({ isSuspended, errors }: Maintenance): void {
    if (isSuspended) this.run.skipPruning();
    for (const error of errors) this.run.recordFailure(null, ArchipelagoError.fromBody(error));
  }
}

const isFull = ({ code }: ErrorBody) => code === 'no-space';

const ownerOf = (group: Group) => group.find(({ owner }) => owner !== null)?.owner?.node ?? null;

/** Returns a test for the groups of which the run has a backup from one instant. */
function finishedIn({ finished }: Survey): (group: Group) => boolean {
  const newest = new Map(finished.flatMap((ids) => ids.map((id) => [id, ids] as const)));
  return (group) => group.every(({ id }) => newest.get(String(group[0]!.id))?.includes(String(id)));
}
