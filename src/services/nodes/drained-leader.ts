/**
 * Makes a drained node give up the Raft leadership, and one whose data process is hung: the leader's workers need that
 * process. The node still votes and stands for election, because it may be the only voter that can win.
 */
import { type Clock, type Log, retryUntil, type Timer } from '../../base/index.ts';
import type { ClusterLinks } from '../../cluster/cluster-links.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import type { RaftNode } from '../../raft/index.ts';
import type { Registry } from '../../registry/index.ts';

const TICK_MS = 1000;
const POLL_MS = 25;
/** A transfer holds back all proposals, so the pause between two doubles within these limits. */
const MIN_REST_MS = 5000;
const MAX_REST_MS = 300_000;
/** A new leader waits for one lease before it fails over any volume. A transfer would start that wait again. */
const MIN_TENURE_LEASES = 2;

export interface DrainedLeaderOptions {
  readonly node: string;
  readonly config: {
    readonly raft: Pick<NodeConfig['raft'], 'electionTimeoutMs'>;
    readonly lease: Pick<NodeConfig['lease'], 'durationMs'>;
  };
  readonly registry: Pick<Registry, 'node'>;
  readonly raft: () => Pick<RaftNode, 'coreStatus' | 'status' | 'transferLeadership'>;
  readonly links: () => Pick<ClusterLinks, 'call' | 'isConnected'>;
  readonly isDrained: () => boolean;
  readonly isHung: () => boolean;
  readonly clock: Clock;
  readonly log: Log;
}

export class DrainedLeader {
  private readonly options: DrainedLeaderOptions;
  private timer: Timer | null = null;
  private attempt: Promise<void> | null = null;
  private recentTransfers = 0;
  private restUntilMs = 0;

  constructor(options: DrainedLeaderOptions) {
    this.options = options;
  }

  leaderChanged(isLeader: boolean): void {
    this.stop();
    if (isLeader) this.schedule(MIN_TENURE_LEASES * this.options.config.lease.durationMs);
  }

  stop(): void {
    this.timer?.cancel();
  }

  /** Tries once, at once. Resolves when another node leads, or when none can. */
  resign(): Promise<void> {
    this.attempt ??= this.transfer()
      .catch((error: unknown) => this.options.log.warn({ error: String(error) }, 'could not give up the leadership'))
      .finally(() => {
        this.attempt = null;
      });
    return this.attempt;
  }

  private schedule(delayMs: number): void {
    const { clock } = this.options;
    this.timer = clock.setTimer(delayMs, () => {
      this.schedule(TICK_MS);
      if (clock.nowMs() >= this.restUntilMs) void this.resign();
    });
  }

  private get mustResign(): boolean {
    const { isDrained, isHung, raft, node } = this.options;
    return (isDrained() || isHung()) && raft().status().leader === node;
  }

  private async transfer(): Promise<void> {
    if (!this.mustResign) return;
    const { node, raft, config, clock, log } = this.options;
    const successors = await this.successors();
    if (successors.length === 0 || !this.mustResign) return;
    if (clock.nowMs() > this.restUntilMs + MAX_REST_MS) this.recentTransfers = 0;
    const to = successors[this.recentTransfers % successors.length]!;
    this.restUntilMs = clock.nowMs() + Math.min(MAX_REST_MS, MIN_REST_MS * 2 ** this.recentTransfers++);
    log.info({ to }, `this node is ${this.options.isHung() ? 'hung' : 'drained'}: transferring the leadership`);
    raft().transferLeadership(to);
    const wait = { clock, timeoutMs: 2 * config.raft.electionTimeoutMs, intervalMs: POLL_MS };
    await retryUntil(wait, () => (raft().status().leader ?? node) !== node);
  }

  /** Returns the voters that have caught up, are not drained, and reach every voter that this node reaches. */
  private async successors(): Promise<string[]> {
    const { node, raft, links, registry, config, clock } = this.options;
    const { configuration, commitIndex } = raft().coreStatus();
    const others = configuration.voters.filter((name) => name !== node && links().isConnected(name));
    const isFit = async (name: string) => {
      const record = registry.node(name);
      if (!record?.alive || record.drained || record.voter === false) return false;
      if ((await links().call(name, 'drainState', {})) !== 'serving') return false;
      const rest = others.filter((other) => other !== name);
      const reached = await Promise.all(rest.map((other) => links().call(name, 'reaches', { node: other })));
      const hasCaughtUp = () => (raft().coreStatus().progress.get(name)?.match ?? 0) >= commitIndex;
      const wait = { clock, timeoutMs: config.raft.electionTimeoutMs, intervalMs: POLL_MS };
      return reached.every(Boolean) && retryUntil(wait, hasCaughtUp);
    };
    // A voter that does not respond is no successor.
    const fit = await Promise.all(others.map((name) => isFit(name).catch(() => false)));
    return others.filter((_, place) => fit[place]);
  }
}
