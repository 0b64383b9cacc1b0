/**
 * Maintains this node's view of the membership. The leader reconciles Raft's configuration with the registry. A node
 * without a leader queries whether it was removed, because members no longer connect to a removed node.
 */
import { ArchipelagoError, type Clock, type Log, type Timer } from '../../../base/index.ts';
import type { Configuration, CoreStatus, RaftNode } from '../../../raft/index.ts';
import type { Registry } from '../../../registry/index.ts';
import { queryStanding } from '../../joining.ts';
import type { ClusterLinks, Member } from '../cluster-links.ts';
import { type MemberView, nextMembers } from './membership-plan.ts';

const TICK_MS = 500;
/** The maximum lag behind the commit index at which a learner may become a voter. */
const MAX_LAG_ENTRIES = 128;
/** An election usually completes within this time. */
const LEADERLESS_MS = 2_000;
const QUERY_INTERVAL_MS = 3_000;
const QUERY_TIMEOUT_MS = 2_000;

export interface MembershipOptions {
  readonly self: string;
  readonly clusterId: string;
  readonly raft: RaftNode;
  readonly registry: Registry;
  readonly links: ClusterLinks;
  /** The founding members, or the members when this node joined, with their last known addresses. */
  readonly firstMembers: readonly Member[];
  /** Resolves when no other process can be running as this node. Two such processes would take each other's links. */
  readonly alone: Promise<void>;
  readonly clock: Clock;
  readonly log: Log;
  /** Called when a member reports that this node was removed. */
  readonly onRemoved: (reportedBy: string) => void;
}

export class Membership {
  private readonly options: MembershipOptions;
  private configuration: Configuration | null = null;
  private timer: Timer | null = null;
  private stepPlanned = false;
  private stopped = false;
  private mayDial = false;
  private leaderlessSinceMs: number | null = null;
  private queriedAtMs = 0;

  constructor(options: MembershipOptions) {
    this.options = options;
    this.refreshLinks();
    void options.alone.then(() => {
      this.mayDial = true;
      if (!this.stopped) this.refreshLinks();
    });
    this.schedule();
  }

  /** Schedules a reconciliation step. */
  kick(): void {
    if (this.stepPlanned) return;
    this.stepPlanned = true;
    // The step must not run inside the Raft callback that reported the change.
    queueMicrotask(() => {
      this.stepPlanned = false;
      if (!this.stopped) this.step();
    });
  }

  /** Must be called when the members in the registry or in Raft's configuration change. */
  refreshLinks(): void {
    const members = this.members();
    this.options.links.setMembers(
      this.mayDial ? members : members.map((member) => ({ ...member, controlAddresses: [] })),
    );
  }

  stop(): void {
    this.stopped = true;
    this.timer?.cancel();
  }

  /** Returns true if the node was removed and is no longer in the local view of Raft's configuration. */
  hasLeft(name: string): boolean {
    const { registry, raft } = this.options;
    return (
      registry.removedNodes().some((removed) => removed.name === name) &&
      !namesIn(raft.coreStatus().configuration).has(name)
    );
  }

  /**
   * Merges the registry's members with the configured ones. The addresses of both are used: if all nodes have moved,
   * the registry's are stale, and cannot be updated before the nodes have connected. A removed node keeps its links
   * until it has left Raft's configuration, because that change may need its vote.
   */
  private members(): Member[] {
    const { registry, raft, firstMembers } = this.options;
    const needed = namesIn(raft.coreStatus().configuration);
    const members = new Map(firstMembers.map((member) => [member.name, member]));
    for (const { name, peerId, controlAddresses } of registry.nodes()) {
      const given = members.get(name);
      const others =
        given?.peerId === peerId ? given.controlAddresses.filter((address) => !controlAddresses.includes(address)) : [];
      members.set(name, { name, peerId, controlAddresses: [...controlAddresses, ...others] });
    }
    for (const removed of registry.removedNodes()) {
      if (needed.has(removed.name)) members.set(removed.name, removed);
      else members.delete(removed.name);
    }
    return [...members.values()];
  }

  private schedule(): void {
    this.timer = this.options.clock.setTimer(TICK_MS, () => {
      this.schedule();
      this.step();
    });
  }

  private step(): void {
    const status = this.options.raft.coreStatus();
    if (status.configuration !== this.configuration) {
      this.configuration = status.configuration;
      this.refreshLinks();
    }
    if (status.role === 'leader') this.lead(status);
    if (this.mayDial) this.checkForRemoval(status);
  }

  private lead(status: CoreStatus): void {
    const { raft, registry, links, self, log } = this.options;
    if (!status.membershipSettled || status.transferTarget !== null) return;
    const removed = new Set(registry.removedNodes().map(({ name }) => name));
    const { voters, learners } = status.configuration;
    // Raft's own members count too: a founding member that has never started is not in the registry, and recent commits
    // may not be applied yet. Only a removal drops a name, and permanently, so a stale view never makes a change that a
    // newer one must undo.
    const names = [...new Set([...voters, ...learners, ...registry.nodes().map(({ name }) => name)])].filter(
      (name) => !removed.has(name),
    );
    const members = names.map((name): MemberView => {
      const progress = status.progress.get(name);
      const caughtUp = progress?.state === 'replicate' && progress.match + MAX_LAG_ENTRIES >= status.commitIndex;
      // A second `cluster join` may still recreate a node that has never started, so it must not have voted yet.
      const started = (registry.node(name)?.livenessEpoch ?? 0) > 0;
      return { name, up: name === self || links.isConnected(name), ready: caughtUp && started };
    });
    const wanted = nextMembers({ self, members, voters, learners });
    if (wanted === null) return;
    try {
      raft.changeMembers(wanted);
      log.info({ ...wanted }, 'changing the members of the Raft group');
    } catch (error) {
      // The leader is too new, or a change is in progress. The next tick retries.
      if (!(error instanceof ArchipelagoError) || !['unavailable', 'in-use'].includes(error.code)) throw error;
    }
  }

  /**
   * Queries the members if there has been no leader for a while. A learner detects that only by the state of its link.
   */
  private checkForRemoval({ leader }: CoreStatus): void {
    const { self, links, clock } = this.options;
    const now = clock.nowMs();
    if (leader !== null && (leader === self || links.isConnected(leader))) {
      this.leaderlessSinceMs = null;
      return;
    }
    this.leaderlessSinceMs ??= now;
    if (now - this.leaderlessSinceMs < LEADERLESS_MS || now - this.queriedAtMs < QUERY_INTERVAL_MS) return;
    this.queriedAtMs = now;
    for (const member of this.members()) if (member.name !== self) void this.queryMember(member);
  }

  private async queryMember(member: Member): Promise<void> {
    const { clusterId, links, onRemoved, log } = this.options;
    try {
      const asked = { peerId: member.peerId, addresses: member.controlAddresses, timeoutMs: QUERY_TIMEOUT_MS };
      const { removed } = await queryStanding((request) => links.requestOnce({ ...asked, body: request }), clusterId);
      if (removed && !this.stopped) onRemoved(member.name);
    } catch (error) {
      // The member is down, or this node is partitioned from it.
      log.debug({ node: member.name, error: String(error) }, 'cannot query a member');
    }
  }
}

export function namesIn({ voters, outgoing, learners, learnersNext }: Configuration): Set<string> {
  return new Set([...voters, ...outgoing, ...learners, ...learnersNext]);
}
