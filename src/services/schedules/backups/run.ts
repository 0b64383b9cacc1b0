/** The steps of a backup schedule, on the leader. Only the workers access the target. */
import { ArchipelagoError, type ErrorBody, plural, retryUntil, supports } from '../../../base/index.ts';
import type { Maintenance, Survey } from '../../../cluster/backup-worker-methods.ts';
import type { VolumeRecord } from '../../../registry/index.ts';
import { ranOutOfSpace } from '../repeat.ts';
import { isTransient, RETRY, type ScheduledRun } from '../run.ts';
import { groupsOf, refuseOversized, volumesOf } from '../selection.ts';
import { backupSnapshotsOf, reconcileBases } from './bases.ts';
import { WorkerPool } from './pool.ts';
import { shareOf } from './share.ts';

const USUAL_CHUNK_BYTES = 1024 ** 2;
/** The ways to free space. The second sacrifices what interrupted backups have sent. Each phase has both. */
const REMEDIES = [{ keepsInterrupted: true }, { keepsInterrupted: false }];

/** A single volume, or those that share a group snapshot. */
type Group = readonly VolumeRecord[];

export async function runBackups(run: ScheduledRun, term: number): Promise<void> {
  const backups = new BackupRun(run, term);
  await backups.perform().finally(() => backups.pool.close());
}

class BackupRun {
  readonly pool: WorkerPool;
  private readonly run: ScheduledRun;
  private readonly volumes: readonly VolumeRecord[];
  private readonly bases: readonly VolumeRecord[];
  /** By volume, as of its last backup. */
  private readonly mappedBytes: ReadonlyMap<VolumeRecord['originId'], number>;
  /** The groups without a complete backup, each with the errors of its last attempt. */
  private readonly pending: Map<Group, Map<VolumeRecord, ErrorBody>>;
  private readonly finished: Group[] = [];
  private phase = 'listing';
  private targetKey = '';

  constructor(run: ScheduledRun, term: number) {
    const { cluster, schedule, signal } = run;
    this.run = run;
    this.volumes = volumesOf(cluster.registry, schedule);
    this.bases = backupSnapshotsOf(cluster.registry, this.volumes);
    this.mappedBytes = new Map(
      this.bases.map((base) => [base.originId, (base.root?.blocks ?? 0) * base.blockSizeBytes]),
    );
    const groups = groupsOf(this.volumes, schedule.groupBy);
    this.pending = new Map(groups.map((group) => [group, new Map()]));
    // A repeat has few volumes, and needs neither many workers nor a listing of all chunks.
    const part = Math.max(0, 1 - (run.repeated?.succeeded ?? 0) / (this.volumes.length || 1));
    const chunks = (part * this.bytesOf(this.volumes)) / (schedule.chunkBytes ?? USUAL_CHUNK_BYTES);
    const onReport = (waiting: string | null) => {
      run.recordOutage(waiting);
      this.show();
    };
    const work = { owners: groups.map(ownerOf), tasks: Math.ceil(part * groups.length), chunks };
    this.pool = new WorkerPool({ cluster, schedule, term, work, signal, onReport });
  }

  async perform(): Promise<void> {
    const { run, pool } = this;
    const { outcome, repeated } = run;
    // These counts stand if the target is down.
    for (const count of ['succeeded', 'failed', 'pruned'] as const) outcome[count] = repeated?.[count] ?? 0;
    this.show();
    await this.survey();
    const surveyed = outcome.succeeded;
    const hasBegun = (await this.writeCatalog('beginCatalog')).length === 0;
    await this.backUp();
    pool.shrink();
    // A volume that keeps failing must not cost a pass over the whole target each hour.
    const hasOnlyVolumeErrors = repeated?.failures.every(({ volume }) => volume !== null) && repeated.failed > 0;
    const isUnchanged = surveyed === repeated?.succeeded && surveyed === outcome.succeeded;
    if (hasOnlyVolumeErrors && outcome.failed > 0 && isUnchanged) return;
    const failures = hasBegun ? [] : [...(await this.writeCatalog('beginCatalog'))];
    if (failures.every(({ volume }) => volume !== null)) failures.push(...(await this.writeCatalog('finishCatalog')));
    for (const { volume, error } of failures) run.recordFailure(volume, ArchipelagoError.fromBody(error));
    await this.maintain();
  }

  private bytesOf(volumes: Group): number {
    return volumes.reduce(
      (sum, { id, sizeBytes }) => sum + Math.min(this.mappedBytes.get(id) ?? Infinity, sizeBytes),
      0,
    );
  }

  private show(phase = this.phase): void {
    const { job, outcome, outage } = this.run;
    const done = outcome.succeeded + outcome.failed;
    this.phase = phase;
    job.progress = {
      done,
      total: this.volumes.length,
      unit: 'volumes',
      phase,
      ...(outage && { waiting: outage.error }),
    };
  }

  private async survey(): Promise<void> {
    const { run, pending } = this;
    const { registry } = run.cluster;
    const survey = await this.pool.perform('survey', {});
    const isFinished = finishedIn(survey);
    run.outcome.succeeded = run.outcome.failed = 0;
    for (const group of pending.keys()) if (isFinished(group)) this.finish(group, group);
    const bases = await run.retry(() => reconcileBases(run, this.bases, survey));
    this.targetKey = bases.key;
    if (supports(registry.level, 'scheduleOptions')) run.outcome.bases = bases;
  }

  private finish(group: Group, members: Group): void {
    this.pending.delete(group);
    this.finished.push(members);
    this.run.outcome.succeeded += members.length;
    this.show();
  }

  private async backUp(): Promise<void> {
    const { run, pending, pool } = this;
    const { signal, cluster } = run;
    const failedWith = (test: (error: ErrorBody) => boolean) =>
      pool.failure === null
        ? [...pending].flatMap(([group, errors]) => ([...errors.values()].some(test) ? [group] : []))
        : [];
    const wasFull = run.repeated !== null && ranOutOfSpace(run.repeated);
    // The largest start first, so that none of them is left alone at the end. But in a full target, a large volume
    // must not take the space of many small ones.
    const smallestFirst = (a: Group, b: Group) => this.bytesOf(a) - this.bytesOf(b);
    await this.attempt([...pending.keys()].sort(wasFull ? smallestFirst : (a, b) => smallestFirst(b, a)));
    await retryUntil({ ...RETRY, clock: cluster.clock, signal }, async () => {
      await this.attempt(failedWith(isTransient));
      return failedWith(isTransient).length === 0;
    });
    const remedies = [...REMEDIES];
    while (failedWith(isFull).length > 0) {
      const { pruned } = run.outcome;
      const isLast = remedies.length === 0;
      // What the last attempt has sent must not leave the target full for other backups.
      if (!(await this.freeSpace(isLast ? REMEDIES.slice(0, 1) : remedies)) || isLast) break;
      // A repeat that has pruned no backup has only freed what it has sent itself.
      if (wasFull && run.outcome.pruned === pruned) break;
      await this.attempt(failedWith(isFull).sort(smallestFirst));
    }
    for (const [group, errors] of pending) {
      run.outcome.failed += this.existing(group).length;
      for (const [{ name }, error] of errors) run.recordFailure(name, ArchipelagoError.fromBody(error));
    }
    if (pool.failure !== null) throw pool.failure;
  }

  private async attempt(groups: readonly Group[]): Promise<void> {
    this.show('backing up');
    await Promise.all(groups.map((group) => this.attemptGroup(group)));
    this.run.signal.throwIfAborted();
  }

  private async attemptGroup(group: Group): Promise<void> {
    const members = this.existing(group);
    if (members.length === 0) return this.finish(group, members);
    const outcomes = await this.assign(members).catch((error: unknown) => [
      ArchipelagoError.from(error, 'backing up').toBody(),
    ]);
    const errors = new Map(outcomes.flatMap((error, place) => (error ? [[members[place]!, error] as const] : [])));
    if (errors.size === 0) return this.finish(group, members);
    // The failure of the whole pool is recorded once.
    if (this.pool.failure === null) this.pending.set(group, errors);
    if (this.existing(group).length < members.length) await this.attemptGroup(group);
  }

  private async assign(group: Group) {
    refuseOversized(group, this.run.schedule.groupBy);
    return this.pool.perform('backUp', { ids: group.map(({ id }) => id), targetKey: this.targetKey }, ownerOf(group));
  }

  /** A volume that was removed meanwhile no longer belongs to the schedule. */
  private existing(group: Group): VolumeRecord[] {
    return group.flatMap(({ id }) => this.run.cluster.registry.byId(id) ?? []);
  }

  /** Consumes the remedies that it applies. Returns false if there is nothing more to free. */
  private async freeSpace(remedies: typeof REMEDIES): Promise<boolean> {
    const { run } = this;
    this.show('freeing space');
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
  private async writeCatalog(step: 'beginCatalog' | 'finishCatalog') {
    const { run, pool, targetKey } = this;
    if (!supports(run.cluster.registry.level, 'siteBackups')) return [];
    const remedies = [...REMEDIES];
    for (;;) {
      this.show(run.schedule.all && step === 'finishCatalog' ? 'backing up objects' : 'writing the catalog');
      const failures = await pool.perform(step, { targetKey }).catch((error: unknown) => {
        if (pool.failure !== null) throw error;
        return [{ volume: null, error: ArchipelagoError.from(error, 'writing the catalog').toBody() }];
      });
      if (!failures.some(({ error }) => isFull(error)) || !(await this.freeSpace(remedies))) return failures;
    }
  }

  private async maintain(): Promise<void> {
    const { run } = this;
    const { outcome, schedule, cluster } = run;
    const share = shareOf(schedule);
    this.show(share === null ? 'pruning' : 'verifying and pruning');
    const result = await this.pool.perform('maintain', { share });
    const { verification } = result;
    outcome.pruned += result.pruned;
    this.failUnrestorable(new Set(result.restorable));
    this.recordErrors(result);
    if (share === null || verification === null) delete outcome.verification;
    else if (supports(cluster.registry.level, 'scheduleOptions')) {
      const chunks = (share.from === share.to && outcome.verification?.chunks) || verification.chunks;
      const position = { targetId: schedule.target!.id, cursor: share.to % 1, at: run.id.startedAt };
      outcome.verification = { ...position, ...verification, chunks };
    } else if (verification.damagedBackups > 0) {
      const message = `${schedule.target!.location} has ${plural(verification.damagedBackups, 'damaged backup')}`;
      run.recordFailure(null, new ArchipelagoError('corrupt', message, { hint: 'run `archipelago backup verify`' }));
    }
  }

  /** A new backup can inherit damage that only the verification finds. The repeat of the run repairs it. */
  private failUnrestorable(restorable: ReadonlySet<string>): void {
    const { run } = this;
    const error = new ArchipelagoError('corrupt', 'the new backup is damaged or missing in the target', {
      hint: 'check the storage of the target; the next attempt sends the damaged chunks again',
    });
    for (const group of this.finished) {
      const lacking = this.existing(group).filter(({ id }) => !restorable.has(String(id)));
      if (lacking.length === 0) continue;
      run.outcome.succeeded -= group.length;
      run.outcome.failed += group.length;
      for (const { name } of lacking) run.recordFailure(name, error);
    }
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
