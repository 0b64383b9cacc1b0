/**
 * Ownership of the object index at one node. The node acquires the index when a request arrives and there is no owner,
 * and serves it while its lease is valid. Ownership uses the same commands, leases and fences as that of a volume.
 * There is no handover, because the next owner reads the log.
 */

import {
  ArchipelagoError,
  assert,
  type Epoch,
  type Generation,
  type Log,
  supports,
  type VolumeId,
} from '../../base/index.ts';
import { OpenTable, type TableState } from '../../mapper/index.ts';
import type { CommandValues, VolumeRecord } from '../../registry/index.ts';
import { OwnershipLease, openOwnedLog, type VolumeContext } from '../../volume/index.ts';
import type { IndexCalls } from '../calls.ts';
import type { AccountLimits } from '../core/limits.ts';
import type { FailingTask } from './maintenance.ts';
import { OwnedIndex } from './owned-index.ts';

export type IndexContext = Pick<
  VolumeContext,
  | 'node'
  | 'livenessEpoch'
  | 'registry'
  | 'blockStore'
  | 'pageCache'
  | 'lease'
  | 'bootId'
  | 'clock'
  | 'log'
  | 'onGarbageEvent'
  | 'level'
> & {
  /** Returns the registry's records, with all changes from before the call. Without it, no hashmap is removed. */
  readonly records?: () => Promise<readonly VolumeRecord[]>;
  readonly limits?: AccountLimits;
};

interface Ownership extends OwnedIndex {
  readonly lease: OwnershipLease;
  /** Another node may be the owner by now. */
  isLost: boolean;
  /** The responses that wait for a valid lease. That of an ended liveness epoch is never extended. */
  readonly held: Set<(isExtended: boolean) => void>;
}

export class IndexOwner {
  /** Only `update` changes it. */
  record: VolumeRecord | null = null;
  /** Why this node could not open the index under the current epoch. */
  openError: ArchipelagoError | null = null;
  private readonly context: IndexContext;
  private readonly log: Log;
  private present: Ownership | null = null;
  private opening: Promise<Ownership> | null = null;
  /** Resolves when the previous ownership has closed the index. */
  private closed: Promise<void> = Promise.resolve();
  /** The node was drained: only `own` acquires the index. */
  private isDrained = false;
  private isRepairing = false;
  /** The epoch of a repair or of a failed log. The index must not be opened under it again. */
  private spentEpoch: Epoch | null = null;

  constructor(context: IndexContext) {
    this.context = context;
    this.log = context.log.child({ table: 'files' });
  }

  /** Applies the registry's record of the index, which is null before the index is created. */
  update(record: VolumeRecord | null): void {
    if (record?.epoch !== this.record?.epoch) this.openError = null;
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
   * Stops `handle` from acquiring the index. Resolves when an acquisition in flight has ended, so that `owned` includes
   * its result.
   */
  async stopAcquiring(): Promise<void> {
    this.isDrained = true;
    await Promise.allSettled([this.opening]);
  }

  resumeAcquiring(): void {
    this.isDrained = false;
  }

  /** Whether `handle` fails because the index has no owner and this node was drained. */
  get declines(): boolean {
    return this.isDrained && this.record?.owner === null;
  }

  get failingTasks(): FailingTask[] {
    return this.present?.failingTasks() ?? [];
  }

  /** Lists the index in the form in which a drain lists volumes. */
  owned(): { id: VolumeId; clients: number }[] {
    return this.present === null ? [] : [{ id: this.present.table.store.volume, clients: 0 }];
  }

  /**
   * Serves a call, and first becomes the owner if there is none. Fails with `stale-epoch` if another node is the owner,
   * and with `timeout` if the request may have been applied.
   */
  async handle<Name extends keyof IndexCalls>(
    name: Name,
    request: Parameters<IndexCalls[Name]>[0],
  ): Promise<Awaited<ReturnType<IndexCalls[Name]>>> {
    const owned = await this.ensureOpen(false);
    const call = owned.calls[name] as (request: unknown) => ReturnType<IndexCalls[Name]>;
    const result = call(request);
    const ended = Promise.allSettled([result]);
    owned.inFlight.add(ended);
    try {
      await ended;
      // Another node may have become the owner meanwhile, so even a refusal needs a valid lease.
      await this.expectLease(owned);
      return await result;
    } catch (error) {
      if (owned.table.failed === null) throw error;
      await this.releaseUnclean(owned);
      throw new ArchipelagoError(
        'timeout',
        'the store failed during the request, and the object index must be opened again',
        {
          cause: error,
          hint: 'try again',
        },
      );
    } finally {
      owned.inFlight.delete(ended);
    }
  }

  private async expectLease(owned: Ownership): Promise<void> {
    for (;;) {
      if (owned.lease.valid && !owned.isLost) return;
      const isExtended = !owned.isLost && (await whenExtended(owned));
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
    const { epoch } = await this.ensureOpen(true);
    return { epoch };
  }

  private async ensureOpen(evenIfDrained: boolean): Promise<Ownership> {
    if (this.isRepairing)
      throw new ArchipelagoError('unavailable', 'the object index is being repaired', { hint: 'try again' });
    if (this.present !== null) return this.present;
    if (this.opening !== null) return this.opening;
    this.opening = this.open(evenIfDrained).finally(() => {
      this.opening = null;
    });
    this.opening.catch((error: unknown) => {
      this.openError = ArchipelagoError.from(error, 'opening the object index');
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
  private async suspend(owned: Ownership): Promise<void> {
    await Promise.all(owned.inFlight);
    // Either may fail because of the damage. A change that is not durable was never acknowledged.
    await Promise.allSettled([owned.table.settled().finally(() => owned.table.recordEnd())]);
    if (this.present === owned) this.leave(owned);
  }

  private async acquire(): Promise<{ acquired: CommandValues['acquire']; lease: OwnershipLease }> {
    const { context } = this;
    let { record } = this;
    if (record === null)
      throw new ArchipelagoError('unavailable', 'this node has no record of the object index yet', {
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
      throw new ArchipelagoError('stale-epoch', `node ${owner.node} owns the object index`);
    // If this node is the owner but lost the response, repeating the same command returns the same result.
    const before = (owner === null ? record.epoch : record.epoch - 1) as Epoch;
    const [livenessEpoch, nodeLease] = [context.livenessEpoch(), context.lease()];
    const acquired = await context.registry.propose<'acquire'>({
      type: 'acquire',
      id,
      node: context.node,
      livenessEpoch,
      epoch: before,
    });
    return { acquired, lease: new OwnershipLease(nodeLease, context.clock, acquired.record.revoked) };
  }

  private async open(evenIfDrained: boolean): Promise<Ownership> {
    // The log must be closed before it is opened again.
    await this.closed;
    const { context } = this;
    // The sender may be ahead of this node. A refusal would make a drained sender acquire the index itself.
    if (this.record === null) {
      await context.records?.().catch((error: unknown) => {
        // The record stays unknown, which `acquire` reports as a refusal that the sender may retry.
        this.log.warn({ error: String(error) }, 'cannot read the record of the object index from the registry');
      });
    }
    if (this.declines && !evenIfDrained)
      throw new ArchipelagoError('unavailable', `node ${context.node} is drained`, { hint: 'try again' });
    const { acquired, lease } = await this.acquire();
    const { id, epoch } = acquired.record;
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
      saltsPages: () => blockStore.cipher !== undefined && supports(context.level?.() ?? 0, 'saltedIndexPages'),
      naming,
      bootId,
      log: this.log,
    });
    const index = new OwnedIndex({ ...context, log: this.log }, table, acquired, () => this.reopen(owned));
    const owned: Ownership = Object.assign(index, { lease, isLost: false, held: new Set<never>() });
    // Tools find the owner by this message.
    this.log.info({ epoch, clean: acquired.clean }, 'answering for files');
    this.present = owned;
    this.openError = null;
    // The owner may have changed while the index was being opened.
    if (!this.owns(epoch)) this.leave(owned);
    return owned;
  }

  /** Ends the ownership locally. No request gets a result under it from now on. */
  private leave(owned: Ownership): void {
    assert(this.present === owned, 'only the current ownership is left');
    this.present = null;
    owned.isLost = true;
    for (const release of owned.held) release(false);
    owned.stopMaintenance();
    this.closed = owned.table.close().catch((error: unknown) => {
      // This instance is never used again, and the store has closed it as far as possible.
      this.log.warn({ epoch: owned.epoch, error: String(error) }, 'closing the object index failed');
    });
  }

  /** Releases the index as unclean after a store failure from which only a takeover recovers. */
  private async releaseUnclean(owned: Ownership): Promise<void> {
    if (this.present !== owned) return;
    this.leave(owned);
    await this.context.registry.propose<'releaseUnclean'>({
      type: 'releaseUnclean',
      id: owned.table.store.volume,
      epoch: owned.epoch,
    });
  }

  /** Takes a failed log over under a new epoch, because the maintenance must continue even if no request arrives. */
  private async reopen(owned: Ownership): Promise<void> {
    if (this.present !== owned || this.isRepairing) return;
    this.spentEpoch = owned.epoch;
    if (this.isDrained) return this.releaseUnclean(owned);
    this.leave(owned);
    await this.ensureOpen(false);
  }

  /** Releases the index. Unless its log has failed, the release is clean, and the next owner has little to recover. */
  async release(): Promise<void> {
    const owned = this.present ?? (await this.opening);
    if (owned === null) return this.closed;
    await unlessFailed(owned.table, () => owned.table.prepareHandOver());
    if (this.present !== owned) return this.closed;
    this.present = null;
    owned.stopMaintenance();
    const released = this.end(owned);
    // The next `open` waits for the release, whether it succeeds or fails.
    this.closed = Promise.allSettled([released]).then(() => undefined);
    await released;
  }

  private async end({ table, epoch, inFlight }: Ownership): Promise<void> {
    try {
      await Promise.all(inFlight);
      await unlessFailed(table, () => table.settled());
      await table.drain();
      await table.recordEnd();
      const type = table.failed === null ? 'release' : 'releaseUnclean';
      await this.context.registry.propose<typeof type>({ type, id: table.store.volume, epoch });
    } finally {
      await table.close();
    }
  }
}

/** Resolves to false if the ownership is lost first, or the wait times out. */
function whenExtended({ lease, held }: Ownership): Promise<boolean> {
  return new Promise((resolve) => {
    const release = (isExtended: boolean) => {
      held.delete(release);
      resolve(isExtended);
    };
    held.add(release);
    lease.whenExtended(release);
  });
}

/** Runs a step that only a clean release needs. */
async function unlessFailed(table: OpenTable, step: () => Promise<void>): Promise<void> {
  try {
    await step();
  } catch (error) {
    // The journal has logged its failure, and every acknowledged change was durable before it.
    if (table.failed === null) throw error;
  }
}

/** An index that this node owns and does not serve. */
export interface ClosedIndex {
  /**
   * The record of this ownership. The log must not be opened again under its epoch, because the new header does not
   * record which page names the repair has used.
   */
  readonly record: VolumeRecord;
  /** The state of the index, if it was open until now. */
  readonly memory: TableState | null;
  /** Open generations that no upload uses. */
  readonly idle: readonly Generation[];
}
