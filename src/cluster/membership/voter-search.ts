/**
 * Finds the cluster for a node that has no contact with a leader. The node may have been removed, and members no longer
 * connect to it. Or the votes may have moved while it was away, even to nodes that joined since, and whose connections
 * it refuses. So it queries a few members, and the store's leader record, ever more rarely.
 *
 * A response is only a hint: it opens a link, and Raft decides the rest.
 */
import type { Clock, Log } from '../../base/index.ts';
import type { ClusterLinks, Member } from '../cluster-links.ts';
import { queryStanding, type Standing } from '../joining.ts';

/** An election usually completes within this time. */
const FIRST_QUERY_MS = 2_000;
/** The interval between rounds doubles from the first value up to the second. */
const MIN_INTERVAL_MS = 2_000;
const MAX_INTERVAL_MS = 30_000;
const QUERY_TIMEOUT_MS = 2_000;
const MEMBERS_PER_ROUND = 3;
/** Enough for several configurations. The oldest hints are dropped. */
const MAX_HINTS = 32;

export interface VoterSearchOptions {
  readonly self: string;
  readonly clusterId: string;
  readonly links: Pick<ClusterLinks, 'isConnected' | 'call' | 'requestOnce'>;
  /** Returns the other members, the most promising first. */
  readonly candidates: () => readonly Member[];
  /** Resolves to the leader that the store names, if any. */
  readonly readLeader: () => Promise<Member | null>;
  readonly clock: Clock;
  readonly log: Log;
  readonly onHints: () => void;
  /** Called when a member reports that this node was removed. */
  readonly onRemoved: (reportedBy: string) => void;
}

export class VoterSearch {
  private readonly options: VoterSearchOptions;
  private readonly hinted = new Map<string, Member>();
  /** The members that were queried since all last had their turn. */
  private readonly queried = new Set<string>();
  /** Null while the node has a leader. */
  private nextRoundMs: number | null = null;
  private rounds = 0;
  private isReadingStore = false;

  constructor(options: VoterSearchOptions) {
    this.options = options;
  }

  /** Returns the nodes that are said to vote. They need standing links. */
  hints(): Member[] {
    return [...this.hinted.values()];
  }

  /** Must be called periodically. `hasLeader` must imply that the local registry is current. */
  step(hasLeader: boolean): void {
    const nowMs = this.options.clock.nowMs();
    if (hasLeader) {
      this.end();
      return;
    }
    this.nextRoundMs ??= nowMs + FIRST_QUERY_MS;
    if (nowMs < this.nextRoundMs) return;
    this.nextRoundMs = nowMs + Math.min(MIN_INTERVAL_MS * 2 ** this.rounds, MAX_INTERVAL_MS);
    for (const member of this.nextMembers()) void this.query(member);
    if (++this.rounds > 1) void this.readStore();
  }

  private end(): void {
    this.nextRoundMs = null;
    this.rounds = 0;
    this.queried.clear();
    if (this.hinted.size === 0) return;
    this.hinted.clear();
    this.options.onHints();
  }

  /**
   * Prefers connected members, which cost no handshake. From the second round on, one place is for the others, because
   * the connected ones may have been away too.
   */
  private nextMembers(): Member[] {
    const { links, candidates } = this.options;
    const all = candidates();
    const connected = all.filter(({ name }) => links.isConnected(name));
    const others = all.filter(({ name }) => !links.isConnected(name));
    const reserved = this.rounds > 0 && others.length > 0 ? 1 : 0;
    const chosen = this.takeTurns(connected, MEMBERS_PER_ROUND - reserved);
    return [...chosen, ...this.takeTurns(others, MEMBERS_PER_ROUND - chosen.length)];
  }

  private takeTurns(members: readonly Member[], count: number): Member[] {
    const waiting = members.filter(({ name }) => !this.queried.has(name));
    const chosen = [...waiting, ...members.filter(({ name }) => this.queried.has(name))].slice(0, count);
    if (waiting.length <= count) for (const { name } of members) this.queried.delete(name);
    else for (const { name } of chosen) this.queried.add(name);
    return chosen;
  }

  private async query(member: Member): Promise<void> {
    const { onRemoved, log } = this.options;
    try {
      const { removed, voters = [] } = await this.requestStanding(member);
      if (removed) onRemoved(member.name);
      else this.addHints(voters);
    } catch (error) {
      // The member is down, this node is partitioned from it, or it runs a version without the method.
      log.debug({ node: member.name, error: String(error) }, 'cannot query a member');
    }
  }

  private requestStanding({ name, peerId, controlAddresses }: Member): Promise<Standing> {
    const { self, clusterId, links } = this.options;
    if (links.isConnected(name)) return links.call(name, 'findVoters', { node: self }, QUERY_TIMEOUT_MS);
    const request = { peerId, addresses: controlAddresses, timeoutMs: QUERY_TIMEOUT_MS };
    return queryStanding((body) => links.requestOnce({ ...request, body }), clusterId);
  }

  private async readStore(): Promise<void> {
    if (this.isReadingStore) return;
    this.isReadingStore = true;
    try {
      const leader = await this.options.readLeader();
      if (leader !== null) this.addHints([leader]);
    } catch (error) {
      // The next round retries, and the members may respond before that.
      this.options.log.debug({ error: String(error) }, 'cannot read the leader record');
    } finally {
      this.isReadingStore = false;
    }
  }

  private addHints(voters: readonly Member[]): void {
    // A response may arrive after the search has ended.
    if (this.nextRoundMs === null) return;
    const before = JSON.stringify(this.hints());
    for (const voter of voters) if (voter.name !== this.options.self) this.hinted.set(voter.name, voter);
    for (const name of this.hinted.keys()) if (this.hinted.size > MAX_HINTS) this.hinted.delete(name);
    if (JSON.stringify(this.hints()) !== before) this.options.onHints();
  }
}
