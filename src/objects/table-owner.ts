/**
 * The table of files at one node: owns it when somebody asks for something and nobody else does, and answers for as
 * long as it may. Ownership is that of a volume, by the same commands, leases and fences; there is nothing to hand
 * over, since the next owner reads the log.
 */
import {
  ArchipelagoError,
  assert,
  type Clock,
  type Epoch,
  type Log,
  nextTurn,
  type Timer,
  type VolumeId,
} from '../base/index.ts';
import { OpenTable } from '../mapper/index.ts';
import type { CommandValues, VolumeRecord } from '../registry/index.ts';
import { OwnershipLease, openOwnedLog, type VolumeContext } from '../volume/index.ts';
import { accountUsage } from './account-usage.ts';
import { type FileCalls, type ObjectCalls, objectCalls, RECEIPTS_LEVEL } from './calls.ts';
import { DiskMaps } from './disk-maps.ts';
import { IndexSpace } from './index-space.ts';
import { type KeptSnapshots, ObjectService } from './object-service.ts';
import type { ClosedIndex } from './repair/rewrite.ts';
import { UploadGenerations } from './upload-generations.ts';

/** Between looks at what is over: graves, objects that delete themselves, generations that nobody needs. */
const TIDY_MS = 10_000;
/** What the journal speaks of is not collected, so it is folded now and then, however little it has. */
const FOLD_MS = 10 * 60_000;
/** Of each kind, before others have their turn. */
const TIDIED_AT_ONCE = 100;

export type TableContext = Pick<
  VolumeContext,
  'node' | 'livenessEpoch' | 'registry' | 'blockStore' | 'pageCache' | 'lease' | 'level' | 'bootId' | 'clock' | 'log'
>;

/** The table under one ownership. */
interface Owned {
  readonly epoch: Epoch;
  readonly table: OpenTable;
  readonly lease: OwnershipLease;
  readonly generations: UploadGenerations;
  readonly service: ObjectService;
  readonly calls: FileCalls;
  foldedAtMs: number;
  /** What owners before have left undone is done. */
  isTidied: boolean;
  /** Answers that are under way. */
  readonly underWay: Set<Promise<unknown>>;
  /** Somebody else may own it by now. */
  isLost: boolean;
}

export class TableOwner {
  private readonly context: TableContext;
  private readonly clock: Clock;
  private readonly log: Log;
  private record: VolumeRecord | null = null;
  private present: Owned | null = null;
  private opening: Promise<Owned> | null = null;
  /** Of what was owned before. */
  private closed: Promise<void> = Promise.resolve();
  private timer: Timer | null = null;
  /** The node was drained: only `own` acquires the index. */
  private isDrained = false;
  private isRepairing = false;
  /** The ownership that a repair has used. */
  private spentEpoch: Epoch | null = null;

  constructor(context: TableContext) {
    this.context = context;
    this.clock = context.clock;
    this.log = context.log.child({ table: 'files' });
  }

  /** What the registry says; null before there is a table. */
  update(record: VolumeRecord | null): void {
    this.record = record;
    const owned = this.present;
    if (owned === null) return;
    if (record?.revoked) owned.lease.revoke();
    if (!this.owns(owned.epoch)) this.leave(owned);
  }

  isTable(id: VolumeId): boolean {
    return this.record?.id === id;
  }

  /**
   * From now on `answer` does not acquire the index. Resolves when an acquisition in flight has ended, so that `owned`
   * includes its result.
   */
  async stopAcquiring(): Promise<void> {
    this.isDrained = true;
    await Promise.allSettled([this.opening]);
  }

  /** Whether `answer` fails because the index has no owner and this node was drained. */
  get declines(): boolean {
    return this.isDrained && this.record?.owner === null;
  }

  /** As volumes are listed that a node gives away. */
  owned(): { id: VolumeId; clients: number }[] {
    return this.present === null ? [] : [{ id: this.present.table.store.volume, clients: 0 }];
  }

  /**
   * Becomes the owner if there is none. Fails with `stale-epoch` where another node is, and with `timeout` where the
   * request may have been carried out.
   */
  async answer<Name extends keyof FileCalls>(
    name: Name,
    request: Parameters<FileCalls[Name]>[0],
  ): Promise<Awaited<ReturnType<FileCalls[Name]>>> {
    if ((name === 'stamp' || name === 'once') && this.context.level() < RECEIPTS_LEVEL) {
      throw new ArchipelagoError(
        'unavailable',
        `node ${this.context.node} has not applied feature level ${RECEIPTS_LEVEL} yet`,
        {
          hint: 'try again',
        },
      );
    }
    const owned = await this.opened(false);
    const call = owned.calls[name] as (request: unknown) => ReturnType<FileCalls[Name]>;
    const answered = call(request);
    const ended = Promise.allSettled([answered]);
    owned.underWay.add(ended);
    try {
      await ended;
      // Another node may have become the owner since, so this counts for refusals as well.
      await this.expectLease(owned);
      return await answered;
    } catch (error) {
      if (owned.table.failed === null) throw error;
      await this.giveUp(owned);
      throw new ArchipelagoError(
        'timeout',
        'the store failed during the request, and the object index must be opened again',
        {
          cause: error,
          hint: 'try again',
        },
      );
    } finally {
      owned.underWay.delete(ended);
    }
  }

  private async expectLease(owned: Owned): Promise<void> {
    for (;;) {
      if (owned.lease.valid && !owned.isLost) return;
      const isExtended = !owned.isLost && (await new Promise<boolean>((resolve) => owned.lease.whenExtended(resolve)));
      if (!isExtended)
        throw new ArchipelagoError('timeout', 'this node lost the object index before it could respond', {
          hint: 'try again',
        });
    }
  }

  private owns(epoch: Epoch): boolean {
    return this.record?.owner?.node === this.context.node && this.record.owner.epoch === epoch;
  }

  /** Becomes the owner if there is none, even after a drain. */
  async own(): Promise<{ epoch: Epoch }> {
    const { epoch } = await this.opened(true);
    return { epoch };
  }

  private async opened(evenIfDrained: boolean): Promise<Owned> {
    if (this.isRepairing)
      throw new ArchipelagoError('unavailable', 'the object index is being repaired', { hint: 'try again' });
    if (this.present !== null) return this.present;
    this.opening ??= this.open(evenIfDrained).finally(() => {
      this.opening = null;
    });
    return this.opening;
  }

  /**
   * Runs a repair as the owner, while requests fail with `unavailable`. The ownership ends with it, so the next owner
   * reads the repaired log.
   */
  async whileClosed<Result>(repair: (index: ClosedIndex) => Promise<Result>): Promise<Result> {
    assert(!this.isRepairing, 'repairs run one at a time');
    this.isRepairing = true;
    try {
      await Promise.allSettled([this.opening]);
      const owned = this.present;
      if (owned !== null) await this.suspend(owned);
      await this.closed;
      const { record } = (await this.acquire()).acquired;
      const { id, epoch } = record;
      this.spentEpoch = epoch;
      try {
        const last = owned?.epoch === epoch ? owned : null;
        return await repair({
          record,
          memory: (await last?.table.state()) ?? null,
          idle: last?.generations.idle() ?? [],
        });
      } finally {
        await this.context.registry
          .propose<'releaseUnclean'>({ type: 'releaseUnclean', id, epoch })
          .catch((error: unknown) => {
            this.log.warn(
              { epoch, error: String(error) },
              'the object index was not released after a repair; the next request releases it',
            );
          });
      }
    } finally {
      this.isRepairing = false;
    }
  }

  /** Completes the requests in flight, and closes the index. */
  private async suspend(owned: Owned): Promise<void> {
    await Promise.all(owned.underWay);
    // Either may fail because of the damage. A change that is not durable was never acknowledged.
    await Promise.allSettled([owned.table.settled().finally(() => owned.table.noteEnd())]);
    if (this.present === owned) this.leave(owned);
  }

  private async acquire(): Promise<{ acquired: CommandValues['acquire']; lease: OwnershipLease }> {
    const { context } = this;
    let { record } = this;
    if (record === null)
      throw new ArchipelagoError('unavailable', 'this node has not heard of a table of files yet', {
        hint: 'try again',
      });
    if (record.owner?.epoch === this.spentEpoch) {
      record = await context.registry.propose<'releaseUnclean'>({
        type: 'releaseUnclean',
        id: record.id,
        epoch: record.epoch,
      });
    }
    const { id, owner } = record;
    if (owner !== null && owner.node !== context.node)
      throw new ArchipelagoError('stale-epoch', `the files are with node ${owner.node}`);
    // An owner by an entry whose answer did not arrive is answered the same again.
    const before = (owner === null ? record.epoch : record.epoch - 1) as Epoch;
    const [livenessEpoch, nodeLease] = [context.livenessEpoch(), context.lease()];
    const acquired = await context.registry.propose<'acquire'>({
      type: 'acquire',
      id,
      node: context.node,
      livenessEpoch,
      epoch: before,
    });
    return { acquired, lease: new OwnershipLease(nodeLease, this.clock, acquired.record.revoked) };
  }

  private async open(evenIfDrained: boolean): Promise<Owned> {
    // A log is not opened again before it was closed.
    await this.closed;
    const { context } = this;
    if (this.declines && !evenIfDrained)
      throw new ArchipelagoError('unavailable', `node ${context.node} is drained`, { hint: 'try again' });
    const { acquired, lease } = await this.acquire();
    const { id, epoch, openGenerations, uploads = [] } = acquired.record;
    const takeover = await context.blockStore.takeOver(id, epoch, acquired.clean);
    const { blockStore, pageCache: cache, bootId } = context;
    const naming = { generation: acquired.generation };
    const table = await openOwnedLog(context, acquired.record, OpenTable.open, {
      blockStore,
      cache,
      takeover,
      volume: id,
      epoch,
      initialRoot: null,
      naming,
      bootId,
      log: this.log,
    });
    const generations = new UploadGenerations(
      {
        clock: this.clock,
        open: (count) => context.registry.propose<'openUploads'>({ type: 'openUploads', id, epoch, count }),
        close: (closed) =>
          context.registry.propose<'closeGenerations'>({ type: 'closeGenerations', id, epoch, generations: closed }),
        // Garbage collection must notice if the records that name these generations' blocks get lost.
        settled: () => table.settled().then(() => table.noteEnd()),
      },
      uploads,
      openGenerations.filter((each) => each !== acquired.generation),
    );
    const requestCollection = () => context.registry.propose<'requestCollection'>({ type: 'requestCollection' });
    const space = new IndexSpace({
      table,
      store: blockStore,
      generations,
      requestCollection,
      clock: this.clock,
      log: this.log,
    });
    const service = new ObjectService({
      table: space.table,
      admit: space.admit,
      clock: this.clock,
      epoch,
      isOpen: (generation) => generations.isOpen(generation),
      snapshots: keptSnapshots(context.registry, this.clock, { id, epoch }),
    });
    const owned: Owned = {
      epoch,
      table,
      lease,
      generations,
      service,
      calls: callsOf(table, service, generations, new DiskMaps({ table, service, generations }), () =>
        this.giveUpGraves(space, service, generations),
      ),
      foldedAtMs: this.clock.nowMs(),
      isTidied: false,
      underWay: new Set(),
      isLost: false,
    };
    this.log.info({ epoch, clean: acquired.clean }, 'answering for files');
    this.present = owned;
    this.tidyLater(owned);
    // It may have got another owner while it was opened.
    if (!this.owns(epoch)) this.leave(owned);
    return owned;
  }

  private tidyLater(owned: Owned): void {
    this.timer = this.clock.setTimer(TIDY_MS, () => {
      this.tidy(owned)
        .catch((error: unknown) => this.log.info({ error: String(error) }, 'not tidied'))
        .finally(() => {
          if (this.present === owned) this.tidyLater(owned);
        });
    });
  }

  private async tidy(owned: Owned): Promise<void> {
    if (!owned.isTidied) await owned.service.dropUnnamedSnapshots();
    owned.isTidied = true;
    await owned.table.noteEnd();
    const beganMs = this.clock.nowMs();
    // First, since a volume can still be made of what is in a grave, with a map whose generation is open. One that is
    // older than the grave is closed then.
    await owned.generations.closeUnneeded();
    while (this.present === owned && (await owned.service.sweep(TIDIED_AT_ONCE, beganMs))) await nextTurn();
    if (this.clock.nowMs() - owned.foldedAtMs >= FOLD_MS) {
      owned.foldedAtMs = this.clock.nowMs();
      if (owned.table.hasChanges) await owned.table.fold();
    }
    if (this.present !== owned || this.context.level() < RECEIPTS_LEVEL) return;
    const recorded = owned.service.recordTime(beganMs);
    // A release must not mark the index clean before these changes are durable.
    const ended = Promise.allSettled([recorded]);
    owned.underWay.add(ended);
    await recorded.finally(() => owned.underWay.delete(ended));
  }

  private async giveUpGraves(space: IndexSpace, service: ObjectService, generations: UploadGenerations): Promise<null> {
    await space.endIdleGenerations();
    const beganMs = this.clock.nowMs();
    await generations.closeMaps();
    await service.emptyGraves(beganMs);
    // What the journal speaks of is not collected.
    await space.checkpoint();
    return null;
  }

  /** Nothing is answered under it from here on. */
  private leave(owned: Owned): void {
    assert(this.present === owned, 'only what is owned is left');
    this.present = null;
    owned.isLost = true;
    this.timer?.cancel();
    this.closed = owned.table.close().catch((error: unknown) => {
      // It is never used again, and the store has ended it as far as it could.
      this.log.warn({ epoch: owned.epoch, error: String(error) }, 'closing the table of files failed');
    });
  }

  /** Its store has failed in a way that only a takeover gets over. */
  private async giveUp(owned: Owned): Promise<void> {
    if (this.present !== owned) return;
    this.leave(owned);
    await this.context.registry.propose<'releaseUnclean'>({
      type: 'releaseUnclean',
      id: owned.table.store.volume,
      epoch: owned.epoch,
    });
  }

  /** Gives it up, so that the next owner finds little to do. */
  async release(): Promise<void> {
    const owned = this.present ?? (await this.opening);
    if (owned === null) return this.closed;
    await owned.table.prepareHandOver();
    if (this.present !== owned) return this.closed;
    this.present = null;
    this.timer?.cancel();
    const released = this.end(owned);
    // Whoever opens it again waits for the end, however that is.
    this.closed = Promise.allSettled([released]).then(() => undefined);
    await released;
  }

  private async end({ table, epoch, underWay }: Owned): Promise<void> {
    try {
      await Promise.all(underWay);
      await table.settled();
      await table.drain();
      await table.noteEnd();
      await this.context.registry.propose<'release'>({ type: 'release', id: table.store.volume, epoch });
    } finally {
      await table.close();
    }
  }
}

function keptSnapshots(
  { propose }: TableContext['registry'],
  clock: Clock,
  table: { id: VolumeId; epoch: Epoch },
): KeptSnapshots {
  return {
    keep: (snapshotId) =>
      propose<'keepSnapshot'>({
        type: 'keepSnapshot',
        ...table,
        snapshotId,
        createdAt: new Date(clock.wallMs()).toISOString(),
      }),
    drop: (snapshots) => propose<'dropSnapshots'>({ type: 'dropSnapshots', ...table, snapshots: [...snapshots] }),
    dropUnnamed: (from, to, named) =>
      propose<'dropUnnamed'>({ type: 'dropUnnamed', ...table, from, to, named: [...named] }),
  };
}

function callsOf(
  table: OpenTable,
  service: ObjectService,
  generations: UploadGenerations,
  disks: DiskMaps,
  giveUpGraves: FileCalls['giveUpGraves'],
): FileCalls {
  return {
    ...objectCalls((name, request) =>
      (service[name as keyof ObjectCalls] as (request: unknown) => ReturnType<FileCalls[typeof name]>).call(
        service,
        request,
      ),
    ),
    accountUsage: (request) => accountUsage(table, request),
    stamp: async () => service.stamp(),
    once: (request) => service.once(request),
    mapDisk: (request) => disks.map(request),
    layOut: (request) => service.layOut(request),
    openGeneration: () => generations.take(),
    giveUpGraves,
    keepGenerations: async ({ generations: needed, released }) => {
      generations.keep(needed, released);
      return null;
    },
  };
}
