/**
 * Batches a leader's own proposals. A batch costs messages and a sync on every member regardless of its size. While two
 * batches are in flight, new proposals therefore wait for the older one to commit and then form one batch. They could
 * not commit before it anyway.
 */
import type { RaftCore } from './core/core.ts';
import type { Proposals } from './proposals.ts';

/** With only one batch in flight, the disks would be idle during the network round trip. */
const MAX_BATCHES = 2;

export class ProposalBatcher {
  private term = 0;
  /** Last index of each batch of this term that is not known to be committed. */
  private readonly ends: number[] = [];

  /** Submits all queued proposals. Returns false if they must keep waiting. Called again after each event. */
  submit(
    core: Pick<RaftCore, 'role' | 'term' | 'commitIndex' | 'lastIndex'>,
    proposals: Pick<Proposals, 'submit'>,
  ): boolean {
    if (core.role !== 'leader') {
      proposals.submit();
      return true;
    }
    const { ends } = this;
    if (core.term !== this.term) {
      // Batches of an older term may have been truncated, so do not wait for them.
      this.term = core.term;
      ends.length = 0;
    }
    while (ends[0] !== undefined && ends[0] <= core.commitIndex) ends.shift();
    if (ends.length >= MAX_BATCHES) return false;
    const { lastIndex } = core;
    proposals.submit();
    // A leader accepts no proposals while it is overloaded or transferring leadership.
    if (core.lastIndex > lastIndex) ends.push(core.lastIndex);
    return true;
  }
}
