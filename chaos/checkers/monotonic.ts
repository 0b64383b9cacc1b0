/**
 * Verifies that a member's commit index never decreases while its process runs, and that the terms it leads never
 * decrease, even across restarts. Other terms are not compared, because a crash may lose a term that was never sent.
 */
import type { CoreState } from '../../src/raft/core/state.ts';
import { type Checker, type Observed, Violation } from './checker.ts';

interface Seen {
  /** Identifies the process start. */
  state: CoreState;
  committed: number;
  ledTerm: number;
}

export class Monotonic implements Checker {
  readonly name = 'monotonic';
  private readonly seen = new Map<string, Seen>();

  afterEvent({ id, state }: Observed): void {
    const { committed } = state.log;
    const seen = this.seen.get(id);
    if (seen === undefined) {
      this.seen.set(id, { state, committed, ledTerm: 0 });
      return;
    }
    if (seen.state !== state) seen.state = state;
    else if (committed < seen.committed)
      throw new Violation(this.name, `the commit index of ${id} falls from ${seen.committed} to ${committed}`);
    seen.committed = committed;
    if (state.role !== 'leader') return;
    if (state.term < seen.ledTerm)
      throw new Violation(this.name, `${id} leads term ${state.term} after term ${seen.ledTerm}`);
    seen.ledTerm = state.term;
  }
}
