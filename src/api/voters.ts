/** How many members vote, and what a removal means for the quorum. Browsers load this file. */

/** An even number of voters tolerates no more failures than one fewer, and more than seven only add latency. */
export const VOTER_COUNTS = [7, 5, 3, 1];

interface Member {
  readonly name: string;
  readonly mayVote?: boolean | undefined;
}

export const eligibleVoters = <Node extends Member>(members: readonly Node[]) =>
  members.filter(({ mayVote }) => mayVote !== false);

const votersAmong = (members: readonly Member[]) =>
  VOTER_COUNTS.find((count) => count <= eligibleVoters(members).length) ?? 1;

/** Returns null unless the cluster tolerates fewer failures without the node. */
export function removalWarning(members: readonly Member[], node: string): string | null {
  const voters = votersAmong(members.filter(({ name }) => name !== node));
  if (voters === votersAmong(members)) return null;
  const effect =
    voters === 1
      ? 'only one voter, and stops if that node fails'
      : `${voters} voters, and tolerates the failure of only ${(voters - 1) / 2}`;
  return `without ${node}, the cluster has ${effect}; add a node to replace it`;
}
