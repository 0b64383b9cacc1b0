/**
 * Batches the proposals that the members of a large group forward to the leader. Each batch costs three frames per
 * voter, which dominates when hundreds of members propose at once. A few concurrent proposers are never delayed.
 */
import type { Clock, Timer } from '../base/index.ts';
import { entryBytes } from './core/log.ts';
import type { MessageOf, NodeId } from './core/types.ts';

const WINDOW_MS = 25;
/** The number of members per window whose proposals are not delayed. */
const MAX_PROPOSERS = 2;
/** A batch of this size does not wait for the end of its window. */
const MAX_BYTES = 256 * 1024;

type Proposal = MessageOf<'propose'>;

export class ForwardedRequests {
  private readonly clock: Clock;
  private readonly submit: (proposals: readonly Proposal[]) => void;
  private readonly proposers = new Set<NodeId>();
  private held: Proposal[] = [];
  private heldBytes = 0;
  /** True if the previous window had too many proposers. All proposals of this window are then delayed. */
  private wasCrowded = false;
  private timer: Timer | null = null;

  constructor(clock: Clock, submit: (proposals: readonly Proposal[]) => void) {
    this.clock = clock;
    this.submit = submit;
  }

  /** Submits the proposal now or within one window, in the order of arrival. */
  add(proposal: Proposal): void {
    this.timer ??= this.clock.setTimer(WINDOW_MS, () => this.endWindow());
    this.proposers.add(proposal.from);
    this.held.push(proposal);
    for (const entry of proposal.entries) this.heldBytes += entryBytes(entry);
    const isCrowded = this.wasCrowded || this.proposers.size > MAX_PROPOSERS;
    if (!isCrowded || this.heldBytes >= MAX_BYTES) this.release();
  }

  close(): void {
    this.timer?.cancel();
  }

  private endWindow(): void {
    this.wasCrowded = this.proposers.size > MAX_PROPOSERS;
    this.proposers.clear();
    this.timer = this.wasCrowded ? this.clock.setTimer(WINDOW_MS, () => this.endWindow()) : null;
    if (this.held.length > 0) this.release();
  }

  private release(): void {
    const { held } = this;
    this.held = [];
    this.heldBytes = 0;
    this.submit(held);
  }
}
