/**
 * Maintains a registry backup in the store, for disaster recovery after the loss of all nodes. The leader writes a full
 * backup as part 0 of its set, and then writes changes to incremental parts within a fraction of a second. When it runs
 * out of parts, it writes a new full backup.
 *
 * - Each part is replaced atomically and names the full backup that it applies to. After a crash at any point, a reader
 *   therefore finds a consistent past state: the last full backup plus its consecutive incremental parts.
 * - A node writes only to its own set, and only as a leader that has applied all earlier commits. A deposed leader
 *   therefore cannot damage the current leader's backup, and a reader takes the newest. The sets of former leaders stay
 *   until those nodes lead again or are removed.
 * - Unwritten changes are buffered by key, so the buffer is never larger than the registry. Above `MAX_WAITING` keys it
 *   is dropped, and the next write is a full backup.
 * - GC waits for the backup before it deletes anything, so all data that the backup refers to is still in the store.
 */

import { gzipSync } from 'node:zlib';
import { onAbort } from '../../api/jobs/job.ts';
import { ArchipelagoError, assert, type Clock, type Log, type Timer } from '../../base/index.ts';
import type { PartName } from '../../blocker/index.ts';
import type { LeaderWorker, Tenure } from '../../cluster/leader-workers.ts';
import type { DataMethods } from '../../cluster/protocol.ts';
import type { RaftNode } from '../../raft/index.ts';
import type { Registry } from '../../registry/index.ts';
import type { Caller } from '../../rpc/index.ts';
import { packConcealedBackup, packConcealedChanges } from './concealed-size.ts';
import { type BackupOrigin, changesText } from './format.ts';
import { packBackup } from './full-backup.ts';
import { LAST_PART, setOf } from './sets.ts';

/** Changes within this time are batched into one write. */
const BATCH_MS = 300;
const RETRY_MS = 1_000;
const MAX_RETRY_MS = 30_000;
const BARRIER_TIMEOUT_MS = 10_000;
/** Size at which a part is closed and the next one starts. */
const PART_BYTES = 64 * 1024;
/** Maximum number of buffered keys. */
const MAX_WAITING = 2048;

/** The store operations that the data process provides. */
export interface BackupStore {
  writePart(name: PartName, bytes: Uint8Array): Promise<void>;
  hasPart(name: PartName): Promise<boolean>;
  listSets(): Promise<readonly number[]>;
  removeSets(sets: readonly number[]): Promise<void>;
  invalidateSets(sets: readonly number[]): Promise<void>;
}

export function backupStoreOf(request: Caller<DataMethods>): BackupStore {
  return {
    writePart: (name, bytes) => request('writeCopy', { ...name, bytes: Buffer.from(bytes).toString('base64') }),
    hasPart: (name) => request('hasCopy', name),
    listSets: () => request('listCopies', {}),
    removeSets: (sets) => request('removeCopies', { sets }),
    invalidateSets: (sets) => request('invalidateCopies', { sets }),
  };
}

export interface RegistryBackupWriterOptions {
  readonly node: string;
  readonly clusterId: string;
  readonly registry: Registry;
  readonly raft: () => Pick<RaftNode, 'readBarrier' | 'status'>;
  readonly store: BackupStore;
  readonly isEncrypted?: boolean;
  readonly clock: Clock;
  readonly log: Log;
}

/** The full backup that incremental parts currently apply to. */
interface BaseBackup {
  /** The term in which it was written. With `base`, this identifies the backup. */
  readonly term: number;
  readonly base: number;
  part: number;
}

export class RegistryBackupWriter implements LeaderWorker {
  readonly name = 'registry-backup';
  /** Each incarnation has its own sets, so no backup that `gc adopt` needs is overwritten. */
  readonly duringRecovery = 'continues';
  /** The drain changes the registry. */
  readonly outlastsDrain = true;
  private readonly options: RegistryBackupWriterOptions;
  private tenure: Tenure | null = null;
  /** Null if the next write must be a full backup. */
  private baseBackup: BaseBackup | null = null;
  /**
   * Changes since the last full backup that are not in a closed part, by key. Null while changes are not being tracked.
   */
  private changed: Map<string, Uint8Array | null> | null = null;
  /** Raft indexes of the last change and of the last change in the store. */
  private changedIndex = 0;
  private savedIndex = -1;
  /** The time since which the backup has been behind. Null if it is current. */
  private behindSinceMs: number | null = null;
  private timer: Timer | null = null;
  private writing: Promise<void> | null = null;
  private retryMs = RETRY_MS;
  /** True once the backups of earlier incarnations have been deleted. */
  private hasRemovedEarlier = false;

  constructor(options: RegistryBackupWriterOptions) {
    this.options = options;
    const { registry } = options;
    registry.onStored((changes, index) => {
      this.changedIndex = index;
      if (!this.tenure?.isActive) return;
      for (const { key, value } of changes) this.changed?.set(key, value);
      if (this.changed !== null && this.changed.size > MAX_WAITING) this.requireFullBackup();
      this.markBehind();
    });
  }

  /** How long the backup has been behind, or 0 if it is current. Null on a node that does not write the backup. */
  get behindMs(): number | null {
    if (!this.isActive) return null;
    return this.behindSinceMs === null ? 0 : this.options.clock.nowMs() - this.behindSinceMs;
  }

  lead(tenure: Tenure): void {
    this.tenure = tenure;
    onAbort(tenure.signal, () => {
      this.requireFullBackup();
      this.cancel();
    });
    // A write of the previous tenure may have ended since, and the changes after it were not tracked.
    this.requireFullBackup();
    this.behindSinceMs = null;
    this.retryMs = RETRY_MS;
    this.markBehind();
  }

  /**
   * Resolves once the backup includes everything committed before the call. If the store is full, the backup is deleted
   * instead, so that GC can free space for the next.
   */
  async settle(): Promise<void> {
    const wanted = await this.prepareSave();
    while (this.baseBackup === null || this.savedIndex < wanted) {
      if (!this.tenure?.isActive)
        throw new ArchipelagoError('unavailable', `node ${this.options.node} is no longer the leader`);
      try {
        await this.write();
      } catch (error) {
        if (ArchipelagoError.from(error, 'the registry backup').code !== 'no-space') throw error;
        this.options.log.warn(
          {},
          'the store has no free space for the registry backup; deleting it until space is available',
        );
        await this.removeAll();
        return;
      }
    }
    await this.removeEarlier();
  }

  /**
   * Like `settle`, but a full store is an error that leaves the earlier backup in place. Resolves to false if this node
   * does not write the backup.
   */
  async save(): Promise<boolean> {
    const wanted = await this.prepareSave();
    while (this.isActive && (this.baseBackup === null || this.savedIndex < wanted)) await this.write();
    return this.isActive;
  }

  /** Returns the index that the backup must reach to include everything committed before the call. */
  private async prepareSave(): Promise<number> {
    await this.options.raft().readBarrier({ timeoutMs: BARRIER_TIMEOUT_MS });
    const wanted = this.changedIndex;
    // A deposed leader may have deleted this backup because the store was full.
    if (this.baseBackup !== null && !(await this.options.store.hasPart({ set: this.ownSet, part: 0 })))
      this.requireFullBackup();
    return wanted;
  }

  /** Deletes the backups of earlier incarnations, once this one's backup includes the result of `gc adopt`. */
  private async removeEarlier(): Promise<void> {
    const { registry, store } = this.options;
    if (this.hasRemovedEarlier || registry.incarnation === 0 || registry.awaitsAdoption) return;
    const own = new Set(
      [...registry.nodes(), ...registry.removedNodes()].map(({ name }) => setOf(registry.incarnation, name)),
    );
    await store.removeSets([...new Set(await store.listSets())].filter((set) => !own.has(set)));
    this.hasRemovedEarlier = true;
  }

  /** Writes any remaining changes. The registry must not change afterwards. */
  async flush(): Promise<void> {
    this.cancel();
    if (this.isActive && !this.isCurrent) await this.write();
  }

  private get isActive(): boolean {
    return this.tenure?.isActive === true;
  }

  private markBehind(): void {
    this.behindSinceMs ??= this.options.clock.nowMs();
    if (this.isActive && this.writing === null) this.schedule(BATCH_MS);
  }

  private schedule(delayMs: number): void {
    this.timer ??= this.options.clock.setTimer(delayMs, () => {
      this.timer = null;
      this.run();
    });
  }

  private cancel(): void {
    this.timer?.cancel();
    this.timer = null;
  }

  private requireFullBackup(): void {
    this.baseBackup = null;
    this.changed = null;
  }

  private run(): void {
    if (!this.isActive) return;
    this.write().catch((error: unknown) => {
      this.options.log.warn(
        { error: String(error), behindMs: this.behindMs },
        'the registry backup in the store is behind; retrying',
      );
    });
  }

  /** Runs one write at a time. Changes that arrive meanwhile go into the next. */
  private write(): Promise<void> {
    this.writing ??= this.writeNext();
    return this.writing;
  }

  private async writeNext(): Promise<void> {
    const { tenure } = this;
    try {
      const writing = this.baseBackup === null ? this.writeFull() : this.writeChanges(this.baseBackup);
      await (tenure?.track(writing) ?? writing);
      tenure?.succeeded();
      this.retryMs = RETRY_MS;
      if (this.isCurrent) this.behindSinceMs = null;
      else if (this.isActive) this.schedule(BATCH_MS);
    } catch (error) {
      tenure?.failed(error);
      if (this.isActive) this.schedule(this.retryMs);
      this.retryMs = Math.min(2 * this.retryMs, MAX_RETRY_MS);
      throw error;
    } finally {
      this.writing = null;
    }
  }

  private get isCurrent(): boolean {
    return this.baseBackup !== null && this.savedIndex >= this.changedIndex;
  }

  private async writeFull(): Promise<void> {
    const { registry, raft, store, isEncrypted, log } = this.options;
    await raft().readBarrier({ timeoutMs: BARRIER_TIMEOUT_MS });
    // From here on, buffer all changes until an incremental part has them.
    this.changed = new Map();
    const { changed } = this;
    const origin = this.originAt(raft().status().appliedIndex);
    const { incarnation, index, term } = origin;
    const bytes = await (isEncrypted ? packConcealedBackup : packBackup)(origin, registry.entries());
    await store.writePart({ set: this.ownSet, part: 0 }, bytes);
    // An empty incremental part lets a recovery detect that a deposed leader has deleted the full backup.
    const noChanges = changesText({ ...origin, base: index, part: 1 }, []);
    await store.writePart({ set: this.ownSet, part: 1 }, gzipSync(noChanges));
    // A leader change or a buffer overflow has invalidated this backup meanwhile.
    if (this.changed !== changed) return;
    this.baseBackup = { term, base: index, part: 1 };
    this.savedIndex = index;
    log.debug({ index, bytes: bytes.byteLength }, 'wrote a full registry backup to the store');
    await store
      .removeSets(registry.removedNodes().map(({ name }) => setOf(incarnation, name)))
      .catch((error: unknown) => {
        // Harmless: they are older, so a reader ignores them.
        log.debug({ error: String(error) }, 'cannot delete the registry backups of removed nodes');
      });
  }

  private async writeChanges(following: BaseBackup): Promise<void> {
    const { changed } = this;
    assert(changed !== null, 'changes since the full backup are tracked');
    if (this.isCurrent) return;
    const { term, base, part } = following;
    const written = [...changed];
    const origin = this.originAt(this.changedIndex);
    const entries = written.map(([key, value]) => ({ key, value }));
    const text = changesText({ ...origin, term, base, part }, entries);
    const bytes = this.options.isEncrypted ? packConcealedChanges(text) : gzipSync(text);
    await this.options.store.writePart({ set: this.ownSet, part }, bytes);
    if (this.baseBackup !== following) return;
    this.savedIndex = origin.index;
    if (text.length < PART_BYTES) return;
    following.part++;
    for (const [key, value] of written) if (changed.get(key) === value) changed.delete(key);
    if (following.part > LAST_PART) this.requireFullBackup();
  }

  private originAt(index: number): BackupOrigin {
    const { clusterId, registry, raft, clock } = this.options;
    return {
      clusterId,
      incarnation: registry.incarnation,
      index,
      term: raft().status().term,
      savedAt: new Date(clock.wallMs()).toISOString(),
    };
  }

  private get ownSet(): number {
    return setOf(this.options.registry.incarnation, this.options.node);
  }

  /** Deletes all backups, including those of former leaders, which would refer to data that GC is about to delete. */
  private async removeAll(): Promise<void> {
    const { raft, store } = this.options;
    this.requireFullBackup();
    await raft().readBarrier({ timeoutMs: BARRIER_TIMEOUT_MS });
    await store.invalidateSets([...new Set(await store.listSets())]);
  }
}
