/**
 * Raises an older cluster to the floor before this node serves (ADR 73).
 *
 * The floor is the lowest feature level at which this program works. A member is *older* if the version of its last
 * start does not support the floor. The registry refuses the raise while there is one.
 *
 * 1. A node that is below the floor catches up with the leader, because it may only be behind.
 * 2. If its own record is that of an older version, it registers this start. It takes no lease, and so owns nothing.
 * 3. It waits until no member is older, and proposes the raise. Any number of nodes may do so.
 *
 * Invariant: below the floor, a node takes part in Raft, expires leases and changes the membership, and does nothing
 * else. It proposes no command that the cluster's level lacks, and does not touch a volume in the store.
 */
import { describeWait, type OlderMember, waitHint } from '../../api/floor.ts';
import { ArchipelagoError, type Clock, type Log, retryUntil } from '../../base/index.ts';
import { type Command, FLOOR_LEVEL, type Registry, supportsLevel } from '../../registry/index.ts';
import type { Propose } from '../proposing.ts';

const POLL_MS = 100;
const WARN_EVERY_MS = 60_000;
/** How long a request waits for a raise that no member blocks. */
const ADMIT_TIMEOUT_MS = 10_000;
/** The raise is refused with `conflict` if an older member has started since the check. */
const TRANSIENT_ERRORS: readonly string[] = ['unavailable', 'timeout', 'conflict'];

type StartNode = Extract<Command, { type: 'startNode' }>;

export interface FloorOptions {
  readonly node: string;
  readonly registry: Pick<Registry, 'level' | 'nodes' | 'onChange'>;
  readonly propose: Propose;
  /** Resolves when this node has applied everything that was committed before the call. */
  readonly barrier: () => Promise<void>;
  readonly clock: Clock;
  readonly log: Log;
}

export function isAtFloor({ level }: Pick<Registry, 'level'>): boolean {
  return level >= FLOOR_LEVEL;
}

/** A first member that has never started has no record in the registry, and so does not count. */
export function olderMembers(members: readonly OlderMember[]): OlderMember[] {
  return members
    .filter(({ version }) => !supportsLevel(version, FLOOR_LEVEL))
    .map(({ name, version }) => ({ name, version }))
    .sort((a, b) => (a.name < b.name ? -1 : 1));
}

export class Floor {
  private readonly options: FloorOptions;
  private raising: Promise<unknown> | null = null;
  private warning: { readonly message: string; readonly atMs: number } | null = null;

  constructor(options: FloorOptions) {
    this.options = options;
  }

  get isReached(): boolean {
    return isAtFloor(this.options.registry);
  }

  /** Says for which members this node waits, or is null. */
  get wait(): string | null {
    return this.isReached ? null : (this.warning?.message ?? null);
  }

  /** Resolves when this node has applied the raise, whichever node has proposed it. */
  whenReached(): Promise<void> {
    if (this.isReached) return Promise.resolve();
    const { promise, resolve } = Promise.withResolvers<void>();
    const unsubscribe = this.options.registry.onChange(() => {
      if (!this.isReached) return;
      unsubscribe();
      resolve();
    });
    return promise;
  }

  /** Resolves at the floor, however long that takes. The node's previous processes must be dead. */
  async raise(start: StartNode): Promise<void> {
    const retry = { clock: this.options.clock, timeoutMs: Number.POSITIVE_INFINITY, intervalMs: POLL_MS };
    const retryOn = ({ code }: ArchipelagoError) => TRANSIENT_ERRORS.includes(code);
    // A data process that is replaced meanwhile shares the wait, so that no registration can follow an activation.
    this.raising ??= retryUntil({ ...retry, retryOn }, () => this.step(start)).finally(() => {
      this.raising = null;
    });
    await this.raising;
  }

  /** Delays a request until the floor is reached. Throws `unavailable` if a member or a lost quorum prevents that. */
  async admit(): Promise<void> {
    const { node, clock, barrier } = this.options;
    await barrier();
    const retry = { clock, timeoutMs: ADMIT_TIMEOUT_MS, intervalMs: POLL_MS };
    await retryUntil(retry, () => this.isReached || this.otherOlderMembers().length > 0);
    if (this.isReached) return;
    const older = this.otherOlderMembers();
    if (older.length > 0)
      throw new ArchipelagoError('unavailable', `node ${node} ${describeWait(older)}`, { hint: waitHint(older) });
    throw new ArchipelagoError('unavailable', `node ${node} has not reached feature level ${FLOOR_LEVEL} yet`, {
      hint: 'it must open the store first: see `archipelago health`',
    });
  }

  private async step(start: StartNode): Promise<boolean> {
    const { node, registry, propose, barrier, log } = this.options;
    if (!this.isReached) await barrier();
    if (this.isReached) return true;
    if (olderMembers(registry.nodes()).some(({ name }) => name === node)) await propose<'startNode'>(start);
    const older = olderMembers(registry.nodes());
    if (older.length > 0) {
      this.warn(older);
      return false;
    }
    const from = registry.level;
    const isNew = registry.nodes().length === 0;
    await propose<'raiseLevel'>({ type: 'raiseLevel', level: FLOOR_LEVEL });
    if (!isNew && from < FLOOR_LEVEL)
      log.warn(
        { from, featureLevel: FLOOR_LEVEL },
        'raised the feature level, which cannot be undone: no version before 0.7.0 can run this cluster any more, ' +
          'scrubs start, and the quotas of buckets apply',
      );
    return true;
  }

  private otherOlderMembers(): OlderMember[] {
    const { node, registry } = this.options;
    return olderMembers(registry.nodes()).filter(({ name }) => name !== node);
  }

  private warn(older: readonly OlderMember[]): void {
    const { clock, log } = this.options;
    const message = describeWait(older);
    if (message === this.warning?.message && clock.nowMs() - this.warning.atMs < WARN_EVERY_MS) return;
    this.warning = { message, atMs: clock.nowMs() };
    log.warn({ hint: waitHint(older) }, `this node ${message}`);
  }
}
