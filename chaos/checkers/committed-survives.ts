/**
 * Verifies Raft's guarantees for a committed entry: it is durable on a quorum when it is first committed, no other
 * entry commits at its index, and every leader of a later term has it. `states-agree` verifies how it is applied.
 */
import { quorumValue } from '../../src/raft/core/quorum.ts';
import type { LogIndex } from '../../src/raft/core/types.ts';
import { type Checker, type DiskObserver, type Observed, Violation } from './checker.ts';

export class CommittedSurvives implements Checker {
  readonly name = 'committed-survives';
  /** Term of each committed entry, by index. */
  private readonly committed: number[] = [0];
  /**
   * The term in which each entry was committed. A leader of an older term that receives its votes late may lack the
   * entry.
   */
  private readonly committedIn: number[] = [0];
  /** The last checked commit index of each member. */
  private readonly seen = new Map<string, number>();
  private readonly checkedLeaders = new Set<number>();

  afterEvent(member: Observed, sim: DiskObserver): void {
    const { id, state } = member;
    const { log } = state;
    const before = this.seen.get(id) ?? 0;
    if (log.committed !== before) {
      for (let index = Math.max(Math.min(before, log.committed), log.baseIndex) + 1; index <= log.committed; index++) {
        this.check(member, index, log.termAt(index as LogIndex) as number, sim);
      }
      this.seen.set(id, log.committed);
    }
    if (state.role === 'leader' && !this.checkedLeaders.has(state.term)) {
      this.checkedLeaders.add(state.term);
      this.checkLeader(member);
    }
  }

  private check({ id, state }: Observed, index: number, term: number, sim: DiskObserver): void {
    const known = this.committed[index];
    if (known !== undefined) {
      if (known !== term)
        throw new Violation(
          this.name,
          `entry ${index} was committed in term ${known}, and ${id} commits one of term ${term}`,
        );
      return;
    }
    this.committed[index] = term;
    this.committedIn[index] = state.term;
    const held = quorumValue(state.log.configuration, (voter) => (sim.durableAt(voter, index, term) ? 1 : 0));
    if (held < 1)
      throw new Violation(this.name, `${id} commits entry ${index} of term ${term}, which is not durable on a quorum`);
  }

  private checkLeader({ id, state }: Observed): void {
    const { log } = state;
    for (let index = log.baseIndex + 1; index < this.committed.length; index++) {
      const term = this.committed[index];
      if (
        term === undefined ||
        (this.committedIn[index] as number) >= state.term ||
        log.matches(index as LogIndex, term as typeof state.term)
      )
        continue;
      throw new Violation(
        this.name,
        `${id} leads term ${state.term} without the committed entry ${index} of term ${term}`,
      );
    }
  }
}
