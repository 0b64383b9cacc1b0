/**
 * Node leases. A node may serve its volumes until its lease expires, and only then does the cluster reassign them. A
 * lease is measured on two clocks that are never compared. The node counts from when it *sent* the heartbeat. The
 * leader counts from when the heartbeat *arrived*, which is later, and adds the drift allowance. So the lease always
 * expires on the node first.
 */
import { assert, type LivenessEpoch } from '../../../base/index.ts';

export interface LeaseTiming {
  readonly leaseMs: number;
  /** The drift allowance. It must exceed the drift between any two clocks over one lease. */
  readonly driftMs: number;
}

export function checkTiming({ leaseMs, driftMs }: LeaseTiming): void {
  assert(leaseMs > 0 && driftMs > 0 && driftMs < leaseMs, 'the drift allowance is positive and shorter than the lease');
}

/** The leader's response to a heartbeat. */
export interface HeartbeatResponse {
  readonly livenessEpoch: LivenessEpoch;
  readonly leaseMs: number;
  /** The lease is valid only once the node has applied this index, and with it all earlier revocations. */
  readonly appliedIndex: number;
}
