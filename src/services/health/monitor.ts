/**
 * Gathers the health facts on this node. It needs neither a quorum nor the store, and every call has a timeout. It
 * works only on request, and concurrent requests share the calls to other nodes.
 */

import type { ClusterView, HealthView } from '../../api/admin.ts';
import type { AssessedCluster } from '../../api/cluster.ts';
import type { HealthFacts } from '../../api/health/facts.ts';
import { votersOf } from '../../api/health/health.ts';
import type { ClockReading } from '../../api/health/rules/clock.ts';
import { CoalescedRuns } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { ClusterLinks } from '../../cluster/cluster-links.ts';
import { SMALL_CLUSTER_NODES } from '../../registry/index.ts';
import { assessWithMutes } from './mutes.ts';
import { type RegistryFacts, registryFacts } from './registry-facts.ts';

/** The time for the read barrier and the call to the leader together. The call gets at least the second value. */
const LEADER_TIMEOUT_MS = 3000;
const MIN_CALL_MS = 500;
/** A response of the leader replaces missing ones for this long. */
const LEADER_GRACE_MS = 30_000;
/** In a large cluster, scrapes reuse the responses of the nodes for this long. */
const SCRAPE_REUSE_MS = 5000;
/** Unlike the status, the clocks take a call to every node. A large cluster reuses them for this long. */
const CLOCK_REUSE_MS = 60_000;

export interface HealthMonitorOptions {
  readonly cluster: Pick<ClusterAccess, 'node' | 'clock' | 'registry' | 'tryNode' | 'members'>;
  readonly clusterId: string;
  readonly raft: Pick<ClusterAccess['raft'], 'readBarrier'> & {
    status(): { leader: string | null; voters: readonly string[] };
  };
  readonly links: Pick<ClusterLinks, 'isConnected'>;
  /** Returns the cluster status, without `health`. */
  readonly status: () => Promise<ClusterView>;
  readonly clocks: (nodes: readonly string[]) => Promise<ClockReading[]>;
}

/** The facts that need calls to other nodes. */
type Survey = Omit<HealthFacts, keyof RegistryFacts>;

export class HealthMonitor {
  private readonly options: HealthMonitorOptions;
  private readonly surveys = new CoalescedRuns(() => this.survey());
  private latest: { readonly survey: Survey; readonly atMs: number } | null = null;
  private lastResponse: { readonly node: string; readonly fact: Survey['leader']; readonly atMs: number } | null = null;
  private lastClocks: { readonly clocks: ClockReading[]; readonly atMs: number } | null = null;

  constructor(options: HealthMonitorOptions) {
    this.options = options;
  }

  /** All facts are newer than the call, so they include the effect of any command that has returned. */
  async facts(): Promise<HealthFacts> {
    await this.surveys.run();
    return this.latestFacts();
  }

  async status(): Promise<AssessedCluster> {
    const facts = await this.facts();
    return { ...facts.cluster, health: this.assess(facts) };
  }

  /** A learner takes a voter's assessment, so that scraping all nodes costs one call for each. */
  async forScrape(): Promise<HealthView> {
    const { cluster, raft, links } = this.options;
    const { leader, voters } = raft.status();
    if (voters.includes(cluster.node)) return this.recent();
    const voter = [leader, ...voters].find((node) => node !== null && links.isConnected(node));
    return (voter && (await cluster.tryNode(voter, 'health', {}, LEADER_TIMEOUT_MS + MIN_CALL_MS))) || this.recent();
  }

  /** Assesses the current registry, and responses of the nodes that may be a few seconds old. */
  async recent(): Promise<HealthView> {
    const { cluster } = this.options;
    const reuseMs = cluster.members().length > SMALL_CLUSTER_NODES ? SCRAPE_REUSE_MS : 0;
    if (this.latest === null || cluster.clock.nowMs() - this.latest.atMs >= reuseMs)
      await (this.surveys.inFlight ?? this.surveys.run());
    return this.assess(this.latestFacts());
  }

  private latestFacts(): HealthFacts {
    const { registry, clock } = this.options.cluster;
    return { ...this.latest!.survey, ...registryFacts(registry, this.options.clusterId, clock.wallMs()) };
  }

  private assess(facts: HealthFacts): HealthView {
    return assessWithMutes(facts, this.options.cluster.registry.mutes());
  }

  private async survey(): Promise<void> {
    const { node, clock } = this.options.cluster;
    const [cluster, { leader, hasTimedOut }, clocks] = await Promise.all([
      this.options.status(),
      this.queryLeader(),
      this.readClocks(),
    ]);
    // With a valid lease and a majority that is up, the leader was only slow.
    const hasLease = cluster.nodes.some(({ name, lease }) => name === node && lease);
    const isLagging = hasTimedOut && (!hasLease || votersOf(cluster).spare < 0);
    this.latest = { survey: { cluster, leader, isLagging, clocks }, atMs: clock.nowMs() };
  }

  private async readClocks(): Promise<ClockReading[]> {
    const { cluster, clocks } = this.options;
    const [members, atMs] = [cluster.members(), cluster.clock.nowMs()];
    const reuseMs = members.length > SMALL_CLUSTER_NODES ? CLOCK_REUSE_MS : 0;
    if (this.lastClocks === null || atMs - this.lastClocks.atMs >= reuseMs)
      this.lastClocks = { clocks: await clocks(members), atMs };
    return this.lastClocks.clocks;
  }

  private reachableLeader(): string | null {
    const { cluster, raft, links } = this.options;
    const { leader } = raft.status();
    return leader !== null && (leader === cluster.node || links.isConnected(leader)) ? leader : null;
  }

  /** Brings the registry up to date, and then calls the leader, which may have changed meanwhile. */
  private async queryLeader(): Promise<{ leader: Survey['leader']; hasTimedOut: boolean }> {
    const { cluster, raft } = this.options;
    const deadlineMs = cluster.clock.nowMs() + LEADER_TIMEOUT_MS;
    let hasTimedOut = false;
    if (this.reachableLeader() !== null)
      await raft.readBarrier({ timeoutMs: LEADER_TIMEOUT_MS }).catch(() => {
        hasTimedOut = true;
      });
    const timeoutMs = Math.max(MIN_CALL_MS, Math.round(deadlineMs - cluster.clock.nowMs()));
    return { leader: await this.measureLeader(timeoutMs), hasTimedOut };
  }

  private async measureLeader(timeoutMs: number): Promise<Survey['leader']> {
    const { cluster } = this.options;
    const node = this.reachableLeader();
    if (node === null) return 'failed';
    const fact = await cluster.tryNode(node, 'measure', {}, timeoutMs);
    const atMs = cluster.clock.nowMs();
    if (fact !== null) this.lastResponse = { node, fact, atMs };
    const last = this.lastResponse;
    return last?.node === node && atMs - last.atMs < LEADER_GRACE_MS ? last.fact : 'failed';
  }
}
