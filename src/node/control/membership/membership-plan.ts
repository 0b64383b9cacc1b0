/**
 * Plans the voters. The registry defines the members, and Raft's configuration follows it step by step. A step depends
 * only on the current state, so a new leader continues where the previous one stopped.
 */
import type { Members } from '../../../raft/index.ts';

/** An even number of voters tolerates no more failures than one fewer, and more than seven only add latency. */
const VOTER_COUNTS = [7, 5, 3, 1];

export interface MemberView {
  readonly name: string;
  /** True if the leader can reach it. */
  readonly up: boolean;
  /** True if it has started and has nearly the whole log, so that it would not delay commits as a voter. */
  readonly ready: boolean;
}

export interface MembershipView {
  /** The leader's own name. */
  readonly self: string;
  /** The intended members. */
  readonly members: readonly MemberView[];
  /** Raft's current configuration, with no change in progress. */
  readonly voters: readonly string[];
  readonly learners: readonly string[];
}

/**
 * Returns the next configuration, or null if there is nothing to do yet. Voters stay voters, up or down, until they are
 * removed. The leader gives up its vote only when it is removed itself.
 */
export function nextMembers(view: MembershipView): Members | null {
  const { members, voters, learners } = view;
  const eligible = inOrderOfChoice(view);
  const mustGo = voters.some((name) => members.every((member) => member.name !== name));
  for (const count of VOTER_COUNTS) {
    if (count > members.length || count > eligible.length) continue;
    const chosen = eligible.slice(0, count);
    if (hasMajorityUp(chosen)) {
      const wanted = chosen.map(({ name }) => name).sort();
      const rest = members.map(({ name }) => name).filter((name) => !wanted.includes(name));
      return isSame(wanted, voters) && isSame(rest, learners) ? null : { voters: wanted, learners: rest.sort() };
    }
    // The change could not commit without a quorum. The number of voters shrinks only to remove one; otherwise a lost
    // link would cost votes.
    if (!mustGo) return null;
  }
  return null;
}

/** Returns the current voters, with the leader first and those that are down last, and then the ready learners. */
function inOrderOfChoice({ self, members, voters }: MembershipView): MemberView[] {
  const rank = ({ name, up, ready }: MemberView): number => {
    if (voters.includes(name)) return name === self ? 0 : up ? 1 : 2;
    return up && ready ? 3 : 4;
  };
  return members.filter((member) => rank(member) < 4).sort((a, b) => rank(a) - rank(b) || (a.name < b.name ? -1 : 1));
}

function hasMajorityUp(voters: readonly MemberView[]): boolean {
  return voters.filter(({ up }) => up).length > voters.length / 2;
}

function isSame(names: readonly string[], others: readonly string[]): boolean {
  return names.length === others.length && names.every((name) => others.includes(name));
}
