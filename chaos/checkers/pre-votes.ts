/**
 * Verifies that a member grants a pre-vote only to a candidate whose log is at least as up to date as its own.
 * Otherwise unelectable members would raise the term and depose leaders. Does not verify that the candidate has lost
 * its leader, or real votes, whose effects `committed-survives` covers.
 */
import type { Message } from '../../src/raft/core/types.ts';
import { type Checker, type Observed, Violation } from './checker.ts';

interface Place {
  readonly lastTerm: number;
  readonly lastIndex: number;
}

export class PreVotes implements Checker {
  readonly name = 'pre-votes';
  /** The newest log end in a pre-vote request, by candidate and term. */
  private readonly asked = new Map<string, Place>();

  sent({ id, state }: Observed, message: Message): void {
    if (message.type === 'preVote') {
      const question = `${id} ${message.term}`;
      const before = this.asked.get(question);
      if (before === undefined || isNewer(message, before)) this.asked.set(question, message);
    } else if (message.type === 'preVoteReply' && message.granted) {
      const asked = this.asked.get(`${message.to} ${message.term}`);
      const { lastTerm, lastIndex } = state.log;
      if (asked !== undefined && isNewer({ lastTerm, lastIndex }, asked)) {
        throw new Violation(
          this.name,
          `${id} (last index ${lastIndex}, term ${lastTerm}) grants a pre-vote to ${message.to} (last index ` +
            `${asked.lastIndex}, term ${asked.lastTerm})`,
        );
      }
    }
  }
}

function isNewer(one: Place, other: Place): boolean {
  return one.lastTerm > other.lastTerm || (one.lastTerm === other.lastTerm && one.lastIndex > other.lastIndex);
}
