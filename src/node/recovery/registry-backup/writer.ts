/**
 * Keeps a copy of the registry in the store, for the day on which all nodes are lost. The leader writes it: first the
 * whole, as part 0 of its set, then what has changed since, a fraction of a second later, into the parts behind. When
 * these are used up it begins anew.
 *
 * - Each part is replaced as a whole, and says which copy it follows. So whatever ends in between, a reader finds the
 *   registry as it was at some moment: the last whole one, and the changes behind it as far as they follow on one
 *   another.
 * - A node writes to its own set alone, and only as a leader that has applied all that was committed before. So of two
 *   that believe to lead, neither spoils the other's copy; a reader takes the newest. What earlier leaders have left
 *   stays until they lead again, or were removed.
 * - What a store does not take waits here, by key, so there is never more of it than the registry itself has; beyond
 *   `MAX_WAITING` it is forgotten, and the next copy is a whole one.
 * - Collection waits for the copy before it removes anything. So all that the copy speaks of is still in the store.
 */
import { gzipSync } from 'node:zlib';
import { ArchipelagoError, assert, type Clock, type Log, type Timer } from '../../../base/index.ts';
import type { PartName } from '../../../blocker/index.ts';
import type { RaftNode } from '../../../raft/index.ts';
import type { Registry } from '../../../registry/index.ts';
import { type CopyOrigin, changesText } from './format.ts';
import { LAST_PART, setOf } from './sets.ts';
import { packCopy } from './whole.ts';

/** The first level at which all nodes have collection wait for the copy. */
const LEVEL = 3;
/** Changes that follow within this time go along. */
const GATHER_MS = 300;
const RETRY_MS = 1_000;
const MAX_RETRY_MS = 30_000;
const BARRIER_TIMEOUT_MS = 10_000;
/** What a part has, when the next one is begun. */
const PART_BYTES = 64 * 1024;
/** Keys. */
const MAX_WAITING = 2048;

/** The store, as the data process has it. */
export interface CopyStore {
  writePart(name: PartName, bytes: Uint8Array): Promise<void>;
  hasPart(name: PartName): Promise<boolean>;
  listSets(): Promise<readonly number[]>;
  removeSets(sets: readonly number[]): Promise<void>;
}

export interface CopyWriterOptions {
  readonly node: string;
  readonly clusterId: string;
  readonly registry: Registry;
  readonly raft: () => Pick<RaftNode, 'readBarrier' | 'status'>;
  readonly store: CopyStore;
  readonly clock: Clock;
  readonly log: Log;
}

/** The copy that changes follow. */
interface Following {
  /** In which it was written: with `base`, it tells one copy from another. */
  readonly term: number;
  readonly base: number;
  part: number;
}

export class CopyWriter {
  private readonly options: CopyWriterOptions;
  private leading = false;
  /** Null when the next thing to write is a whole copy. */
  private following: Following | null = null;
  /**
   * What has changed since the last whole copy and is in no earlier part than the one at hand, by key. Null: nobody
   * needs to know.
   */
  private changed: Map<string, Uint8Array | null> | null = null;
  /** In Raft's log: the last change, and up to where the store has all. */
  private changedIndex = 0;
  private savedIndex = -1;
  /** Since when the copy lacks something; null when it does not. */
  private lacksSinceMs: number | null = null;
  private timer: Timer | null = null;
  private writing: Promise<void> | null = null;
  private retryMs = RETRY_MS;
  /** The backups of earlier incarnations are gone. */
  private isAlone = false;

  constructor(options: CopyWriterOptions) {
    this.options = options;
    const { registry } = options;
    registry.onStored((changes, index) => {
      this.changedIndex = index;
      if (!this.leading) return;
      for (const { key, value } of changes) this.changed?.set(key, value);
      if (this.changed !== null && this.changed.size > MAX_WAITING) this.beginAnew();
      this.lack();
    });
    registry.onChange(({ kind }) => {
      if (kind === 'level' && this.leading) this.lack();
    });
  }

  /** How long the copy has lacked something, in ms; 0 when it has all. Null at a node that does not keep it. */
  get behindMs(): number | null {
    if (!this.keeps) return null;
    return this.lacksSinceMs === null ? 0 : this.options.clock.nowMs() - this.lacksSinceMs;
  }

  leaderChanged(isLeader: boolean): void {
    if (isLeader === this.leading) return;
    this.leading = isLeader;
    this.beginAnew();
    this.lacksSinceMs = null;
    this.retryMs = RETRY_MS;
    if (isLeader) this.lack();
    else this.cancel();
  }

  /**
   * Resolves when the copy has all that was committed at the call; at once below the level from which there is one. A
   * store that has no room for it loses it first: what is collected then makes room for the next.
   */
  async settle(): Promise<void> {
    if (this.options.registry.level < LEVEL) return;
    await this.options.raft().readBarrier({ timeoutMs: BARRIER_TIMEOUT_MS });
    const wanted = this.changedIndex;
    // Another leader may have made room by it, which did not know yet that it had lost the lead.
    if (this.following !== null && !(await this.options.store.hasPart({ set: this.ownSet, part: 0 }))) this.beginAnew();
    while (this.following === null || this.savedIndex < wanted) {
      if (!this.leading) throw new ArchipelagoError('unavailable', `node ${this.options.node} does not lead any more`);
      try {
        await this.write();
      } catch (error) {
        if (ArchipelagoError.from(error, 'the copy of the registry').code !== 'no-space') throw error;
        this.options.log.warn(
          {},
          'the store has no room for the copy of the registry: it is removed, and made anew when there is room',
        );
        await this.removeAll();
        return;
      }
    }
    await this.removeEarlier();
  }

  /** Only now has a backup in the store all that `gc adopt` took from them. */
  private async removeEarlier(): Promise<void> {
    const { registry, store } = this.options;
    if (this.isAlone || registry.incarnation === 0 || registry.collection().suspended) return;
    const own = new Set(
      [...registry.nodes(), ...registry.removedNodes()].map(({ name }) => setOf(registry.incarnation, name)),
    );
    await store.removeSets([...new Set(await store.listSets())].filter((set) => !own.has(set)));
    this.isAlone = true;
  }

  /** Nothing more changes here. */
  async end(): Promise<void> {
    this.cancel();
    if (this.keeps && !this.hasAll) await this.write();
    this.leading = false;
  }

  private get keeps(): boolean {
    return this.leading && this.options.registry.level >= LEVEL;
  }

  private lack(): void {
    this.lacksSinceMs ??= this.options.clock.nowMs();
    if (this.keeps && this.writing === null) this.schedule(GATHER_MS);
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

  private beginAnew(): void {
    this.following = null;
    this.changed = null;
  }

  private run(): void {
    if (!this.keeps) return;
    this.write().catch((error: unknown) => {
      this.options.log.warn(
        { error: String(error), behindMs: this.behindMs },
        'the copy of the registry in the store is behind; it is tried again',
      );
    });
  }

  /** One at a time; what came meanwhile is in the next. */
  private write(): Promise<void> {
    this.writing ??= this.writeNext();
    return this.writing;
  }

  private async writeNext(): Promise<void> {
    try {
      await (this.following === null ? this.writeWhole() : this.writeChanges(this.following));
      this.retryMs = RETRY_MS;
      if (this.hasAll) this.lacksSinceMs = null;
      else if (this.keeps) this.schedule(GATHER_MS);
    } catch (error) {
      if (this.keeps) this.schedule(this.retryMs);
      this.retryMs = Math.min(2 * this.retryMs, MAX_RETRY_MS);
      throw error;
    } finally {
      this.writing = null;
    }
  }

  private get hasAll(): boolean {
    return this.following !== null && this.savedIndex >= this.changedIndex;
  }

  private async writeWhole(): Promise<void> {
    const { registry, raft, store, log } = this.options;
    await raft().readBarrier({ timeoutMs: BARRIER_TIMEOUT_MS });
    // From here on all changes are kept, until the parts behind have them.
    this.changed = new Map();
    const { changed } = this;
    const origin = this.originAt(raft().status().appliedIndex);
    const { incarnation, index, term } = origin;
    const bytes = await packCopy(origin, registry.entries());
    await store.writePart({ set: this.ownSet, part: 0 }, bytes);
    // Another leader, or too many changes, have ended this one meanwhile.
    if (this.changed !== changed) return;
    this.following = { term, base: index, part: 1 };
    this.savedIndex = index;
    log.debug({ index, bytes: bytes.byteLength }, 'the store has a whole copy of the registry');
    await store
      .removeSets(registry.removedNodes().map(({ name }) => setOf(incarnation, name)))
      .catch((error: unknown) => {
        // They are older, which a reader sees.
        log.debug({ error: String(error) }, 'copies of removed nodes are left');
      });
  }

  private async writeChanges(following: Following): Promise<void> {
    const { changed } = this;
    assert(changed !== null, 'what changes behind a copy is kept');
    if (this.hasAll) return;
    const { term, base, part } = following;
    const written = [...changed];
    const origin = this.originAt(this.changedIndex);
    const entries = written.map(([key, value]) => ({ key, value }));
    const text = changesText({ ...origin, term, base, part }, entries);
    await this.options.store.writePart({ set: this.ownSet, part }, gzipSync(text));
    if (this.following !== following) return;
    this.savedIndex = origin.index;
    if (text.length < PART_BYTES) return;
    following.part++;
    for (const [key, value] of written) if (changed.get(key) === value) changed.delete(key);
    if (following.part > LAST_PART) this.beginAnew();
  }

  private originAt(index: number): CopyOrigin {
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

  /** Also what earlier leaders have left: it would speak of what is collected then. */
  private async removeAll(): Promise<void> {
    const { raft, store } = this.options;
    this.beginAnew();
    await raft().readBarrier({ timeoutMs: BARRIER_TIMEOUT_MS });
    await store.removeSets([...new Set(await store.listSets())]);
  }
}
