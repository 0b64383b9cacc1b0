/**
 * The leader's side of leases: tracks renewals and expiry. A table belongs to one term of one leader and is discarded
 * when that term ends.
 *
 * A new table needs no state from earlier terms if it waits a full lease plus the drift allowance. An earlier leader
 * responded to a heartbeat only after a quorum round that started after the heartbeat arrived. Some member of that
 * quorum later voted for this leader. So every lease of an earlier term was requested before this term started, and
 * expires at most one lease later.
 *
 * Time during which this process was stalled does not count, because heartbeats that arrived then are still unread. The
 * table therefore keeps its own time, which never runs faster than the clock and advances by at most one drift
 * allowance per tick. A wait in table time is always long enough.
 */
import type { Epoch, LivenessEpoch, VolumeId } from '../../../base/index.ts';
import { checkTiming, type HeartbeatResponse, type LeaseTiming } from './types.ts';

/** A node's liveness as recorded in the registry. */
export interface RegisteredNode {
  readonly name: string;
  readonly livenessEpoch: LivenessEpoch;
  readonly alive: boolean;
}

/** A volume that its owner must give up. */
export interface RevokedVolume {
  readonly id: VolumeId;
  readonly epoch: Epoch;
}

/** Expirations to propose now. They are valid only in log entries of this table's term. */
export interface LeaseExpirations {
  readonly nodes: readonly { readonly node: string; readonly livenessEpoch: LivenessEpoch }[];
  readonly volumes: readonly RevokedVolume[];
}

interface Lease {
  readonly livenessEpoch: LivenessEpoch;
  /** Table time at which the last granted heartbeat arrived, or at which the table first saw the node. */
  lastMs: number;
  /** True once expiry was proposed. Whatever the outcome, this liveness epoch gets no further lease. */
  ended: boolean;
}

export class LeaseTable {
  readonly term: number;
  private readonly timing: LeaseTiming;
  private readonly leases = new Map<string, Lease>();
  /** Table time at which this leader first saw each revocation, by volume and epoch. */
  private readonly revoked = new Map<string, number>();
  /** Table time and clock time at the last tick. */
  private timeMs = 0;
  private tickMs: number;

  constructor(term: number, timing: LeaseTiming, nowMs: number) {
    checkTiming(timing);
    this.term = term;
    this.timing = timing;
    this.tickMs = nowMs;
  }

  /**
   * Returns the response to a heartbeat that arrived at `arrivedMs`, or null to deny the lease. The caller must first
   * confirm leadership for this term with a round that started after `arrivedMs`, and must read `node` from a registry
   * that has applied that round's index.
   */
  renew(
    node: RegisteredNode | null,
    livenessEpoch: LivenessEpoch,
    arrivedMs: number,
    appliedIndex: number,
  ): HeartbeatResponse | null {
    if (node === null || !node.alive || node.livenessEpoch !== livenessEpoch) return null;
    const lease = this.leaseOf(node);
    if (lease.ended) return null;
    // Count from arrival even if confirmation was slow. The node counts from an even earlier time.
    lease.lastMs = Math.max(lease.lastMs, this.timeMs + arrivedMs - this.tickMs);
    return { livenessEpoch, leaseMs: this.timing.leaseMs, appliedIndex };
  }

  /**
   * Returns the expired leases and revocations. Must be called with the current registry state, at least a few times
   * per drift allowance.
   */
  tick(nowMs: number, nodes: readonly RegisteredNode[], revoked: readonly RevokedVolume[]): LeaseExpirations {
    this.timeMs += Math.min(nowMs - this.tickMs, this.timing.driftMs);
    this.tickMs = nowMs;
    return { nodes: this.endedNodes(nodes), volumes: this.endedVolumes(revoked) };
  }

  private endedNodes(nodes: readonly RegisteredNode[]): LeaseExpirations['nodes'] {
    const ended: { node: string; livenessEpoch: LivenessEpoch }[] = [];
    for (const node of nodes) {
      if (!node.alive) continue;
      const lease = this.leaseOf(node);
      if (!lease.ended && !this.hasExpired(lease.lastMs)) continue;
      // Repeat on every tick until the registry shows the expiry, because a proposal can be lost.
      lease.ended = true;
      ended.push({ node: node.name, livenessEpoch: node.livenessEpoch });
    }
    return ended;
  }

  private endedVolumes(volumes: readonly RevokedVolume[]): RevokedVolume[] {
    const keys = new Set(volumes.map(keyOf));
    for (const key of this.revoked.keys()) if (!keys.has(key)) this.revoked.delete(key);
    return volumes.filter((volume) => {
      const key = keyOf(volume);
      // From now on this leader's responses carry an index that includes the revocation, so later leases do not cover
      // this volume.
      const sinceMs = this.revoked.get(key) ?? this.timeMs;
      this.revoked.set(key, sinceMs);
      return this.hasExpired(sinceMs);
    });
  }

  /** Returns the node's lease. An unseen liveness epoch started earlier, so it gets a full lease from now. */
  private leaseOf({ name, livenessEpoch }: RegisteredNode): Lease {
    const known = this.leases.get(name);
    if (known?.livenessEpoch === livenessEpoch) return known;
    const lease = { livenessEpoch, lastMs: this.timeMs, ended: false };
    this.leases.set(name, lease);
    return lease;
  }

  private hasExpired(sinceMs: number): boolean {
    return this.timeMs - sinceMs > this.timing.leaseMs + this.timing.driftMs;
  }
}

function keyOf({ id, epoch }: RevokedVolume): string {
  return `${id}/${epoch}`;
}
