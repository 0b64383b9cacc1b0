/**
 * Renews this node's lease and, on the leader, tracks the leases of all nodes. The cores in `src/registry/leases` make
 * the decisions; this file has the heartbeats, timers and proposals.
 *
 * The data process only receives the deadline until which it may serve I/O. A node whose data process is unresponsive
 * sends no heartbeats, so that its volumes fail over to a node that can serve them.
 */
import {
  ArchipelagoError,
  type Clock,
  type Epoch,
  type LivenessEpoch,
  type Log,
  type Timer,
  type VolumeId,
} from '../../base/index.ts';
import type { RaftNode } from '../../raft/index.ts';
import {
  type HeartbeatResponse,
  LeaseHolder,
  LeaseTable,
  type LeaseTiming,
  propose,
  type Registry,
  type RegistryChange,
  type VolumeRecord,
} from '../../registry/index.ts';
import type { Heartbeat } from '../protocol.ts';
import { SharedRounds } from './shared-rounds.ts';

/** Expiry checks per drift allowance. More checks would not make expiry more exact than the allowance. */
const TICKS_PER_DRIFT = 2;
/** A stopped data process counts as failed after being unresponsive for this fraction of a lease. */
const STOPPED_LEASES = 0.5;
/**
 * A busy data process counts as failed only after this many leases. It will soon serve again, usually sooner than a
 * failover of all its volumes would take.
 */
const BUSY_LEASES = 5;
/** The limit on heartbeats in flight to one leader. With more than these, none would be answered in time. */
const MAX_BEATS = 4;
/** The leader starts at most this many quorum rounds per renewal interval, however many nodes renew. */
const ROUNDS_PER_RENEWAL = 10;

export interface NodeLeasesOptions {
  readonly node: string;
  readonly timing: LeaseTiming;
  readonly renewMs: number;
  readonly clock: Clock;
  readonly log: Log;
  readonly raft: RaftNode;
  readonly registry: Registry;
  /** Sends a heartbeat to the leader, if that is another node. */
  readonly send: (leader: string, heartbeat: Heartbeat) => Promise<HeartbeatResponse | null>;
  /** Called instead of `send` while this node leads. */
  readonly onLocalHeartbeat?: () => void;
  /** Resolves when the data process has responded to a ping. */
  readonly pingData: () => Promise<void>;
  /**
   * True if a signal or a debugger has stopped the data process, or it has exited. Called only while it is
   * unresponsive.
   */
  readonly isDataStopped: () => boolean;
  /** Receives the deadline until which the data process may serve the volumes of that liveness epoch. */
  readonly onDeadline: (livenessEpoch: LivenessEpoch, deadlineMs: number) => void;
}

export class NodeLeases {
  private readonly options: NodeLeasesOptions;
  private readonly holder = new LeaseHolder();
  private livenessEpoch: LivenessEpoch | null = null;
  /** The lease table of the term in which this node leads. */
  private table: LeaseTable | null = null;
  private readonly revoked = new Map<VolumeId, Epoch>();
  private readonly proposing = new Set<string>();
  private readonly timers = new Map<string, Timer>();
  private readonly rounds: SharedRounds;
  /** The heartbeats in flight to the current leader. Those to a dead one must not delay the next. */
  private beats = { count: 0 };
  private pinging = false;
  private dataRespondedMs = Number.NEGATIVE_INFINITY;
  private stopped = false;

  constructor(options: NodeLeasesOptions) {
    this.options = options;
    const { clock, raft, renewMs, timing } = options;
    const barrier = () => raft.readBarrier({ timeoutMs: timing.leaseMs });
    this.rounds = new SharedRounds(clock, renewMs / ROUNDS_PER_RENEWAL, barrier);
    this.reloadRevoked();
    this.every('beat', options.renewMs, () => this.beat());
    this.every('tick', options.timing.driftMs / TICKS_PER_DRIFT, () => this.tick());
  }

  /** True if the lease is valid now. */
  get valid(): boolean {
    return this.options.clock.nowMs() < this.holder.deadline;
  }

  /** Sets the liveness epoch under which this node owns volumes. With null it owns none. */
  begin(livenessEpoch: LivenessEpoch | null): void {
    this.livenessEpoch = livenessEpoch;
    this.holder.begin(livenessEpoch);
    this.beat();
  }

  /** Records that the local registry has applied the log up to `index`. */
  applied(index: number): void {
    if (this.holder.applied(index)) this.notifyDeadline();
  }

  /** Sends a heartbeat to the new leader at once, because only the leader renews leases. */
  leaderChanged(): void {
    this.currentTable();
    this.beats = { count: 0 };
    this.beat();
  }

  registryChanged(change: RegistryChange): void {
    if (change.kind === 'volume') this.trackVolume(change.volume);
    else if (change.kind === 'removed') this.revoked.delete(change.volume.id);
    else if (change.kind === 'reset') this.reloadRevoked();
  }

  stop(): void {
    this.stopped = true;
    for (const timer of this.timers.values()) timer.cancel();
  }

  private every(what: string, intervalMs: number, work: () => void): void {
    if (this.stopped) return;
    const again = (): void => {
      this.every(what, intervalMs, work);
      work();
    };
    this.timers.set(what, this.options.clock.setTimer(intervalMs, again));
  }

  private trackVolume({ id, revoked, owner }: VolumeRecord): void {
    if (revoked && owner !== null) this.revoked.set(id, owner.epoch);
    else this.revoked.delete(id);
  }

  private reloadRevoked(): void {
    this.revoked.clear();
    const { registry } = this.options;
    for (const volume of registry.byIds(registry.indexes.byTrait.ids('revoked'))) this.trackVolume(volume);
  }

  // ---- as a node ----

  private beat(): void {
    const { clock, raft, node, send } = this.options;
    this.pingData();
    const { livenessEpoch, beats } = this;
    if (livenessEpoch === null || this.stopped || beats.count >= MAX_BEATS) return;
    if (this.isDataUnresponsive()) return;
    const { leader } = raft.status();
    if (leader === null) return;
    const heartbeat = { node, livenessEpoch };
    const sentMs = clock.nowMs();
    beats.count++;
    if (leader === node) this.options.onLocalHeartbeat?.();
    const renewal = leader === node ? this.renew(heartbeat) : send(leader, heartbeat);
    renewal
      .then((response) => {
        if (response !== null && this.holder.handleResponse(response, sentMs, raft.status().appliedIndex))
          this.notifyDeadline();
      })
      .catch((error: unknown) => this.options.log.debug({ leader, error: String(error) }, 'a heartbeat failed'))
      .finally(() => {
        beats.count--;
      });
  }

  private isDataUnresponsive(): boolean {
    const { clock, timing, isDataStopped } = this.options;
    const leases = (clock.nowMs() - this.dataRespondedMs) / timing.leaseMs;
    return leases > BUSY_LEASES || (leases > STOPPED_LEASES && isDataStopped());
  }

  private pingData(): void {
    if (this.pinging || this.livenessEpoch === null) return;
    this.pinging = true;
    const { pingData, clock, timing } = this.options;
    pingData()
      .then(() => {
        const unresponsiveMs = clock.nowMs() - this.dataRespondedMs;
        this.dataRespondedMs = clock.nowMs();
        // The data process is new or has recovered, so renew the lease at once.
        if (unresponsiveMs > timing.leaseMs * STOPPED_LEASES) this.beat();
      })
      // The data process has died. Its successor gets a new liveness epoch.
      .catch(() => undefined)
      .finally(() => {
        this.pinging = false;
      });
  }

  private notifyDeadline(): void {
    if (this.livenessEpoch !== null) this.options.onDeadline(this.livenessEpoch, this.holder.deadline);
  }

  // ---- as the leader ----

  /** Renews a node's lease, or returns null if it has expired. Rejects unless this node can confirm that it leads. */
  async renew({ node, livenessEpoch }: Heartbeat): Promise<HeartbeatResponse | null> {
    const { clock, raft, registry } = this.options;
    const cameMs = clock.nowMs();
    const table = this.currentTable();
    if (table === null) throw notLeading();
    // Leadership must be confirmed by a round of Raft heartbeats that starts after this request arrived. A round of
    // another leader or term proves nothing.
    await this.rounds.next();
    if (this.currentTable() !== table) throw notLeading();
    // The node can use the lease only after it has applied the index in the response.
    raft.expedite(node);
    return table.renew(registry.node(node), livenessEpoch, cameMs, raft.status().appliedIndex);
  }

  /** Returns the table of the current term. An older table lacks the leases that other leaders have granted since. */
  private currentTable(): LeaseTable | null {
    const { clock, raft, timing } = this.options;
    const { role, term } = raft.status();
    if (role !== 'leader') this.table = null;
    else if (this.table?.term !== term) this.table = new LeaseTable(term, timing, clock.nowMs());
    return this.table;
  }

  private tick(): void {
    const table = this.currentTable();
    if (table === null) return;
    const { clock, registry, log, renewMs } = this.options;
    const revoked = Array.from(this.revoked, ([id, epoch]) => ({ id, epoch }));
    const ended = table.tick(clock.nowMs(), registry.nodes(), revoked);
    const { term } = table;
    // Without a majority no node can renew. The expiries would commit at its return, and fail over healthy nodes.
    const expired = this.rounds.stalledMs > renewMs ? [] : ended.nodes;
    for (const { node, livenessEpoch } of expired) {
      this.proposeOnce(`node ${node}`, () => {
        log.warn({ expired: node, livenessEpoch }, "a lease has expired: the node's volumes fail over to other nodes");
        return propose<'expireNode', object>(
          this.options.raft,
          { type: 'expireNode', node, livenessEpoch, term },
          this.proposal,
        );
      });
    }
    for (const { id, epoch } of ended.volumes) {
      this.proposeOnce(`volume ${id}`, () =>
        propose<'grant', object>(this.options.raft, { type: 'grant', id, epoch, term }, this.proposal),
      );
    }
  }

  private get proposal(): { timeoutMs: number } {
    return { timeoutMs: this.options.timing.leaseMs };
  }

  private proposeOnce(what: string, work: () => Promise<unknown>): void {
    if (this.proposing.has(what)) return;
    this.proposing.add(what);
    work()
      .catch((error: unknown) =>
        this.options.log.debug({ what, error: String(error) }, 'the expiry of a lease was not committed'),
      )
      .finally(() => this.proposing.delete(what));
  }
}

function notLeading(): ArchipelagoError {
  return new ArchipelagoError('unavailable', 'this node does not lead the cluster, so it cannot renew a lease');
}
