/** The node's side of its lease: converts heartbeat responses into a deadline on the local clock. */
import type { LivenessEpoch } from '../../../base/index.ts';
import type { HeartbeatResponse } from './types.ts';

/** Maximum number of responses waiting for their index to be applied. The oldest is dropped first. */
const MAX_WAITING = 8;

interface PendingResponse {
  readonly response: HeartbeatResponse;
  readonly sentMs: number;
}

export class LeaseHolder {
  private livenessEpoch: LivenessEpoch | null = null;
  private deadlineMs = Number.NEGATIVE_INFINITY;
  private waiting: PendingResponse[] = [];

  /** Switches to a new liveness epoch, or to none (null). There is no lease until a heartbeat gets a response. */
  begin(livenessEpoch: LivenessEpoch | null): void {
    this.livenessEpoch = livenessEpoch;
    this.deadlineMs = Number.NEGATIVE_INFINITY;
    this.waiting = [];
  }

  /**
   * Handles the response to the heartbeat sent at `sentMs`. Responses may be late, duplicated or reordered.
   * `appliedIndex` is this node's applied index. Returns true if the deadline advanced.
   */
  handleResponse(response: HeartbeatResponse, sentMs: number, appliedIndex: number): boolean {
    this.waiting.push({ response, sentMs });
    if (this.waiting.length > MAX_WAITING) this.waiting.shift();
    return this.applied(appliedIndex);
  }

  /** Reports this node's applied index. Returns true if the deadline advanced. */
  applied(index: number): boolean {
    let moved = false;
    this.waiting = this.waiting.filter(({ response, sentMs }) => {
      if (response.appliedIndex > index) return true;
      // The lease is for an earlier liveness epoch and does not cover the volumes that the node owns now.
      if (response.livenessEpoch !== this.livenessEpoch) return false;
      const deadlineMs = sentMs + response.leaseMs;
      moved ||= deadlineMs > this.deadlineMs;
      this.deadlineMs = Math.max(this.deadlineMs, deadlineMs);
      return false;
    });
    return moved;
  }

  /**
   * The time until which the node may serve the volumes it owns in the current liveness epoch. -Infinity before the
   * first response.
   */
  get deadline(): number {
    return this.deadlineMs;
  }
}
