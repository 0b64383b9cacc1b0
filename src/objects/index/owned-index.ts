/** The open object index during one ownership: the calls that it serves, and its periodic maintenance. */

import { type Epoch, nextTurn, type Timer } from '../../base/index.ts';
import type { OpenTable } from '../../mapper/index.ts';
import type { CommandValues } from '../../registry/index.ts';
import { type IndexCaller, type IndexCalls, type ObjectCalls, objectCalls } from '../calls.ts';
import { accountUsage } from './account-usage.ts';
import { DiskMaps } from './disk-maps.ts';
import type { IndexContext } from './index-owner.ts';
import { IndexSpace } from './index-space.ts';
import { dropUnnamedSnapshots, keptSnapshots } from './kept-snapshots.ts';
import { LifecycleWalk } from './lifecycle/walk.ts';
import type { FailingTask } from './maintenance.ts';
import { NameCleanup } from './name-cleanup.ts';
import { ObjectService } from './object-service.ts';
import { PieceMaps } from './piece-maps.ts';
import { backupCalls } from './restore/backup-calls.ts';
import { findDisk, storeDisk } from './stored-disks.ts';
import { UploadGenerations } from './upload-generations.ts';

/** The interval at which expired tombstones and objects are removed, and unneeded generations closed. */
const MAINTENANCE_MS = 10_000;
/** GC keeps all blocks that the journal refers to, so even a short journal is checkpointed at this interval. */
const CHECKPOINT_MS = 10 * 60_000;
/** The records of each kind that maintenance handles before it yields to requests. */
const SWEEP_BATCH = 100;

export class OwnedIndex {
  readonly epoch: Epoch;
  readonly table: OpenTable;
  readonly generations: UploadGenerations;
  readonly calls: IndexCalls;
  /** The requests in flight. These promises never reject. */
  readonly inFlight = new Set<Promise<unknown>>();
  private readonly context: IndexContext;
  private readonly space: IndexSpace;
  private readonly service: ObjectService;
  private readonly pieceMaps: PieceMaps;
  private readonly lifecycle: LifecycleWalk;
  /** Ends this ownership after a store failure from which only a takeover recovers. */
  private readonly onLogFailure: () => Promise<void>;
  private checkpointedAtMs: number;
  private hasDroppedUnnamed = false;
  private timer: Timer | null = null;
  private isStopped = false;

  constructor(
    context: IndexContext,
    table: OpenTable,
    { record, generation }: CommandValues['acquire'],
    onLogFailure: () => Promise<void>,
  ) {
    const { clock, log, registry, blockStore: store } = context;
    const { id, epoch, openGenerations, uploads = [] } = record;
    const generations = new UploadGenerations(
      {
        clock,
        open: (count) => registry.propose<'openUploads'>({ type: 'openUploads', id, epoch, count }),
        close: (generations) =>
          registry.propose<'closeGenerations'>({ type: 'closeGenerations', id, epoch, generations }),
        // Garbage collection must notice if the records that name these generations' blocks get lost.
        settled: () => table.settled().then(() => table.recordEnd()),
      },
      uploads,
      openGenerations.filter((each) => each !== generation),
    );
    const requestCollection = () => registry.propose<'requestCollection'>({ type: 'requestCollection' });
    const space = new IndexSpace({ table, store, generations, requestCollection, clock, log });
    const isOpen = generations.isOpen.bind(generations);
    const snapshots = keptSnapshots(registry, clock, { id, epoch });
    const service = new ObjectService({
      table: space.table,
      admit: space.admit,
      limits: context.limits,
      level: () => context.level?.() ?? 0,
      log,
      clock,
      epoch,
      isOpen,
      snapshots,
    });
    const maps = new DiskMaps({ table, generations, findDisk: (query) => findDisk(service, query) });
    const cleanup = new NameCleanup(service, (name) =>
      registry.propose<'isNameVacant'>({ type: 'isNameVacant', ...name }),
    );
    this.pieceMaps = new PieceMaps({ table, generations, index: service, clock });
    this.lifecycle = new LifecycleWalk(service, log);
    [this.context, this.epoch, this.table] = [context, epoch, table];
    [this.generations, this.space, this.service] = [generations, space, service];
    this.onLogFailure = onLogFailure;
    this.checkpointedAtMs = clock.nowMs();
    this.calls = {
      ...objectCalls(((name: keyof ObjectCalls, request: never) => service[name](request)) as IndexCaller),
      ...backupCalls(service),
      accountUsage: (request) => accountUsage(table, request),
      stamp: async () => service.stamp(),
      once: (request) => service.once(request),
      whileVacant: (request) => cleanup.run(request),
      mapDisk: (request) => maps.map(request),
      mapPieces: (request) => this.pieceMaps.add(request),
      layOut: (request) => storeDisk(service, request),
      openGeneration: () => generations.take(),
      giveUpGraves: ({ reportedEpoch }) => this.releaseTombstones(reportedEpoch === epoch),
      keepGenerations: async ({ generations: needed, released }) => {
        // A gateway that has stalled may have written blocks after their generation was closed.
        if (![...needed, ...released].every(isOpen)) context.onGarbageEvent?.();
        generations.keep(needed, released);
        return null;
      },
    };
    this.scheduleMaintenance();
  }

  failingTasks(): FailingTask[] {
    return this.service.maintenance.failing();
  }

  stopMaintenance(): void {
    this.isStopped = true;
    this.timer?.cancel();
  }

  private scheduleMaintenance(): void {
    this.timer = this.context.clock.setTimer(MAINTENANCE_MS, () => {
      void this.maintainOrRecover().finally(() => this.isStopped || this.scheduleMaintenance());
    });
  }

  private async maintainOrRecover(): Promise<void> {
    await this.maintain();
    if (this.table.failed !== null) await this.service.maintenance.task('log').run(this.onLogFailure);
  }

  /** Returns true if the task has succeeded. */
  private async run(task: string, work: () => Promise<unknown>): Promise<boolean> {
    // After a failure of the log, every further task would fail too.
    if (this.table.failed !== null) return false;
    return (await this.service.maintenance.task(task).run(() => work().then(() => true))) ?? false;
  }

  private async maintain(): Promise<void> {
    const { table, service, context } = this;
    this.hasDroppedUnnamed ||= await this.run('hidden-snapshots', () => dropUnnamedSnapshots(service.options));
    await this.run('log', () => table.recordEnd());
    const startedMs = context.clock.nowMs();
    // This must precede the sweep: while the generation of a disk map is open, a volume can still be cloned from the
    // data of a tombstone. Afterwards, every map that is older than an expired tombstone is closed.
    const hasClosed = await this.run('generations', () => this.generations.closeUnneeded());
    this.pieceMaps.dropAbandoned();
    const sweep = () => (hasClosed ? service.sweep(SWEEP_BATCH, startedMs) : service.expire(SWEEP_BATCH));
    while (!this.isStopped && table.failed === null && (await sweep())) await nextTurn();
    if (context.clock.nowMs() - this.checkpointedAtMs >= CHECKPOINT_MS) {
      this.checkpointedAtMs = context.clock.nowMs();
      if (table.hasChanges) await this.run('checkpoint', () => table.checkpoint());
      await this.run('hashmaps', () => this.removeOrphanedHashmaps());
    }
    if (this.isStopped) return;
    const timed = hasClosed ? this.run('index-clock', () => service.recordTime(startedMs)) : Promise.resolve();
    const ended = timed.then(() => this.run('lifecycle', () => this.lifecycle.run(() => this.isStopped)));
    // A release must not mark the index clean before these changes are durable.
    this.inFlight.add(ended);
    await ended;
    this.inFlight.delete(ended);
  }

  private async removeOrphanedHashmaps(): Promise<void> {
    const { records } = this.context;
    if (records !== undefined) await this.service.hashmaps.removeOrphans(records);
  }

  private async releaseTombstones(haveGatewaysReported: boolean): Promise<null> {
    await this.space.endIdleGenerations();
    this.generations.endUnreported(haveGatewaysReported);
    const startedMs = this.context.clock.nowMs();
    await this.generations.closeMaps();
    await this.service.tombstones.releaseData(startedMs);
    await this.service.uploadCleanup.clearEnded();
    await this.service.lists.dismantleUnheld();
    await this.service.posted.dropTaken();
    await this.removeOrphanedHashmaps();
    // GC keeps all blocks that the journal refers to.
    await this.space.checkpoint();
    return null;
  }
}
