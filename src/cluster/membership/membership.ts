/**
 * Maintains this node's view of the membership. The leader reconciles Raft's configuration with the registry, and
 * replaces failed voters. A node without a leader searches for the voters.
 */
import { ArchipelagoError, type Clock, type Log, type Timer } from '../../base/index.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import type { Configuration, CoreStatus, RaftNode } from '../../raft/index.ts';
import type { Registry } from '../../registry/index.ts';
import type { ClusterLinks, Member } from '../cluster-links.ts';
import type { Standing } from '../joining.ts';
import { isAtFloor } from './floor.ts';
import type { LeaderNotice } from './leader-notice.ts';
import { MemberHealth } from './member-health.ts';
import { type MemberView, nextMembers } from './membership-plan.ts';
import { Placement } from './placement.ts';
import { VoterSearch } from './voter-search.ts';

const TICK_MS = 500;
/** The maximum lag behind the commit index at which a learner may become a voter. */
const MAX_LAG_ENTRIES = 128;
/** A healthy member receives a committed entry within this many election timeouts. */
const MAX_LAG_ELECTIONS = 3;

export interface MembershipOptions {
  readonly self: string;
  /** The host name. A simulated node has none. */
  readonly host?: string;
  readonly config: Pick<NodeConfig, 'clusterId' | 'zone' | 'voter' | 'replaceVoterAfterMs'> & {
    readonly raft: Pick<NodeConfig['raft'], 'electionTimeoutMs'>;
  };
  readonly raft: RaftNode;
  readonly registry: Registry;
  readonly links: ClusterLinks;
  /** The founding members, or the members when this node joined, with their last known addresses. */
  readonly firstMembers: readonly Member[];
  /** Resolves when no other process can be running as this node. Two such processes would take each other's links. */
  readonly alone: Promise<void>;
  /** True while this node's lease is valid. That proves contact with the current leader, and a current registry. */
  readonly hasLease: () => boolean;
  /** Absent where there is no store. */
  readonly leaderNotice?: Pick<LeaderNotice, 'read' | 'step'>;
  readonly clock: Clock;
  readonly log: Log;
  /** Called when a member reports that this node was removed. */
  readonly onRemoved: (reportedBy: string) => void;
}

export class Membership {
  readonly placement: Placement;
  private readonly options: MembershipOptions;
  private readonly health: MemberHealth;
  private readonly search: VoterSearch;
  private configuration: Configuration | null = null;
  private timer: Timer | null = null;
  private stepPlanned = false;
  private haveMembersChanged = false;
  private stopped = false;
  private mayDial = false;

  constructor(options: MembershipOptions) {
    this.options = options;
    const { config, leaderNotice } = options;
    this.placement = new Placement(options);
    this.health = new MemberHealth({
      replaceAfterMs: config.replaceVoterAfterMs,
      maxLagMs: MAX_LAG_ELECTIONS * config.raft.electionTimeoutMs,
    });
    this.search = new VoterSearch({
      ...options,
      clusterId: config.clusterId,
      candidates: () => this.searchOrder(),
      readLeader: async () => (await leaderNotice?.read()) ?? null,
      onHints: () => this.stopped || this.refreshLinks(),
      onRemoved: (reportedBy) => this.stopped || options.onRemoved(reportedBy),
    });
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

  /**
   * Must be called when a node's record changes. A refresh visits all members, so the changes of one event share it:
   * the leases of a whole zone expire in one batch of entries.
   */
  membersChanged(): void {
    this.haveMembersChanged = true;
    this.kick();
  }

  /** Passes the current members to the links at once. */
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
    return registry.wasRemoved(name) && !namesIn(raft.coreStatus().configuration).has(name);
  }

  hintedVoters(): string[] {
    return this.search.hints().map(({ name }) => name);
  }

  /** Responds to a node that has no leader. A removed node must keep running while Raft still needs its vote. */
  standingOf(name: string): Standing {
    if (this.hasLeft(name)) return { removed: true };
    const voting = votersIn(this.options.raft.coreStatus().configuration);
    const voters = this.members().filter((member) => voting.has(member.name));
    return { removed: false, voters };
  }

  /** Returns the other members, voters first. Each node starts at its own name, which spreads the queries. */
  private searchOrder(): Member[] {
    const { self, raft } = this.options;
    const voting = votersIn(raft.coreStatus().configuration);
    for (const name of this.hintedVoters()) voting.add(name);
    const rank = ({ name }: Member) => (voting.has(name) ? 0 : 2) + Number(name < self);
    const others = this.members().filter(({ name }) => name !== self);
    return others.sort((a, b) => rank(a) - rank(b) || (a.name < b.name ? -1 : 1));
  }

  /**
   * Merges the registry's members with the configured and the hinted ones. All their addresses are used: if all
   * nodes have moved, the registry's are stale, and cannot be updated before the nodes have connected. A removed node
   * keeps its links until it has left Raft's configuration, because that change may need its vote.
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
    for (const hint of this.search.hints()) {
      const known = members.get(hint.name) ?? hint;
      if (known.peerId !== hint.peerId) continue;
      const controlAddresses = [...new Set([...hint.controlAddresses, ...known.controlAddresses])];
      members.set(hint.name, { ...hint, controlAddresses });
    }
    for (const removed of registry.removedNodes()) {
      if (needed.has(removed.name)) members.set(removed.name, removed);
      else members.delete(removed.name);
    }
    // The configured members may include forgotten ones. No change needs their vote.
    return [...members.values()].filter(({ name }) => !registry.isRetired(name));
  }

  private schedule(): void {
    this.timer = this.options.clock.setTimer(TICK_MS, () => {
      this.schedule();
      this.observe();
      this.step();
    });
  }

  private observe(): void {
    const { self, raft, registry, links, clock, hasLease, leaderNotice } = this.options;
    const status = raft.coreStatus();
    const { leader, configuration } = status;
    const voting = votersIn(configuration);
    const linked = voting.has(self) ? namesIn(configuration) : voting;
    this.health.observe(clock.nowMs(), status, linked, (name) => links.isConnected(name));
    // A learner has no election timeout, so its `leader` may have lost the leadership long ago.
    const hasLeader = leader === self || (leader !== null && links.isConnected(leader) && hasLease());
    if (this.mayDial) this.search.step(hasLeader);
    if (!isAtFloor(registry)) return;
    if (leader !== null) this.placement.step();
    leaderNotice?.step(leader === self);
  }

  private step(): void {
    const status = this.options.raft.coreStatus();
    if (this.haveMembersChanged || status.configuration !== this.configuration) {
      this.haveMembersChanged = false;
      this.configuration = status.configuration;
      this.refreshLinks();
    }
    if (status.role === 'leader') this.lead(status);
  }

  private lead(status: CoreStatus): void {
    const { raft, registry, links, self, log } = this.options;
    if (!status.membershipSettled || status.transferTarget !== null) return;
    const { voters, learners } = status.configuration;
    // Raft's own members count too: a founding member that has never started is not in the registry, and recent commits
    // may not be applied yet. Only a removal drops a name, and permanently, so a stale view never makes a change that a
    // newer one must undo.
    const names = [...new Set([...voters, ...learners, ...registry.nodes().map(({ name }) => name)])].filter(
      (name) => !registry.wasRemoved(name),
    );
    const members = names.map((name): MemberView => {
      const progress = status.progress.get(name);
      const caughtUp = progress?.state === 'replicate' && progress.match + MAX_LAG_ENTRIES >= status.commitIndex;
      // A second `cluster join` may still recreate a node that has never started, so it must not have voted yet.
      const record = registry.node(name);
      const started = (record?.livenessEpoch ?? 0) > 0;
      return {
        name,
        zone: record?.zone ?? null,
        mayVote: record?.voter ?? true,
        isDrained: record?.drained !== undefined,
        up: name === self || links.isConnected(name),
        ready: caughtUp && started,
        health: this.health.of(name),
      };
    });
    const wanted = nextMembers({ self, members, voters, learners });
    if (wanted === null) return;
    try {
      raft.changeMembers(wanted);
      log.info(
        { voters: wanted.voters, learnerCount: wanted.learners.length },
        'changing the members of the Raft group',
      );
    } catch (error) {
      // The leader is too new, or a change is in progress. The next tick retries.
      if (!(error instanceof ArchipelagoError) || !['unavailable', 'in-use'].includes(error.code)) throw error;
    }
  }
}

function votersIn({ voters, outgoing }: Configuration): Set<string> {
  return new Set([...voters, ...outgoing]);
}

export function namesIn({ voters, outgoing, learners, learnersNext }: Configuration): Set<string> {
  return new Set([...voters, ...outgoing, ...learners, ...learnersNext]);
}
