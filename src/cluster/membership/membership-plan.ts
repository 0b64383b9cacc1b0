/**
 * Plans the voters. The registry defines the members, and Raft's configuration follows it step by step. A step depends
 * only on the current view, so a new leader continues where the previous one stopped.
 */

import { VOTER_COUNTS } from '../../api/voters.ts';
import type { Members } from '../../raft/index.ts';

export interface MemberView {
  readonly name: string;
  /** All members without a zone count as one zone. */
  readonly zone: string | null;
  /** False if its configuration has `voter = false`. */
  readonly mayVote: boolean;
  /** A drained member keeps its vote, but gains one only to fill a gap that no other learner can. */
  readonly isDrained?: boolean;
  /** True if the leader can reach it. */
  readonly up: boolean;
  /** True if it has started and has nearly the whole log, so that it would not delay commits as a voter. */
  readonly ready: boolean;
  /** `stable` after being healthy for a while, `failed` after being unhealthy for long enough to be replaced. */
  readonly health: 'stable' | 'failed' | 'undecided';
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
 * Returns the next configuration, or null if there is nothing to do yet. The leader gives up its vote only when it is
 * removed itself or must not vote.
 */
export function nextMembers(view: MembershipView): Members | null {
  const resized = resize(view);
  if (resized === null) return null;
  const voters = namesOf(isSame(namesOf(resized), view.voters) ? swapOne(resized, view) : resized);
  const learners = namesOf(view.members.filter(({ name }) => !voters.includes(name)));
  return isSame(voters, view.voters) && isSame(learners, view.learners) ? null : { voters, learners };
}

/**
 * Returns as many voters as the members allow, or null if no change could commit. Failures never reduce their number:
 * it shrinks only to drop a voter that was removed, or that must not vote and has no possible successor.
 */
function resize({ self, members, voters }: MembershipView): MemberView[] | null {
  const current = members.filter(({ name }) => voters.includes(name));
  const allowed = members.filter(({ mayVote }) => mayVote).length;
  const staying = current.filter(({ mayVote }) => mayVote || allowed >= voters.length);
  const learners = members.filter(({ name, mayVote, up, ready }) => mayVote && up && ready && !voters.includes(name));
  const preferences = [
    staying.filter(({ name }) => name === self),
    staying.filter(({ name, up }) => name !== self && up),
    staying.filter(({ name, up }) => name !== self && !up),
    undrained(learners),
  ];
  for (const count of VOTER_COUNTS) {
    if (count > allowed) continue;
    const chosen = choose(count, count > voters.length ? preferences : [...preferences, learners]);
    if (chosen.length < count) continue;
    if (hasMajorityUp(chosen)) return chosen;
    if (staying.length === voters.length) return null;
  }
  // No other member can vote yet. Learners must still be added, because one of them may be the successor.
  return current.length === voters.length && hasMajorityUp(current) ? current : null;
}

/** Returns up to `count` members. Each group is used up before the next, and within a group the zones are balanced. */
function choose(count: number, groups: readonly (readonly MemberView[])[]): MemberView[] {
  const chosen: MemberView[] = [];
  for (const group of groups) {
    while (chosen.length < count) {
      const next = fromSmallestZone(without(group, chosen), chosen);
      if (next === null) break;
      chosen.push(next);
    }
  }
  return chosen;
}

/** Returns the voters with at most one of them replaced by a stable learner. */
function swapOne(voters: readonly MemberView[], { self, members }: MembershipView): readonly MemberView[] {
  const learners = without(members, voters).filter(
    ({ mayVote, up, ready, health }) => mayVote && up && ready && health === 'stable',
  );
  const failed = voters.filter(({ name, health }) => health === 'failed' && name !== self);
  const replace = (old: MemberView, counted: readonly MemberView[]) => {
    const successor = fromSmallestZone(undrained(learners), counted) ?? fromSmallestZone(learners, counted);
    return successor === null ? voters : [...without(voters, [old]), successor];
  };
  if (failed[0] !== undefined) return replace(failed[0], without(voters, failed));
  // Replacing a working voter makes the quorum depend on its successor, so no other voter may be in doubt.
  if (voters.some(({ up, health }) => !up || health !== 'stable')) return voters;
  const barred = voters.find(({ mayVote }) => !mayVote);
  if (barred !== undefined) return replace(barred, without(voters, [barred]));
  const [crowded] = voters
    .filter(({ name }) => name !== self)
    .sort((a, b) => votesInZone(b, voters) - votesInZone(a, voters) || (a.name < b.name ? 1 : -1));
  const successor = fromSmallestZone(undrained(learners), voters);
  if (crowded === undefined || successor === null) return voters;
  // A difference of one would only change sides, again and again.
  return votesInZone(crowded, voters) - votesInZone(successor, voters) >= 2 ? replace(crowded, voters) : voters;
}

/** Returns the candidate whose zone has the fewest of `voters`, and among those the first by name. */
function fromSmallestZone(candidates: readonly MemberView[], voters: readonly MemberView[]): MemberView | null {
  let best: MemberView | null = null;
  for (const candidate of candidates) {
    const lead = best === null ? 1 : votesInZone(best, voters) - votesInZone(candidate, voters);
    if (lead > 0 || (lead === 0 && candidate.name < best!.name)) best = candidate;
  }
  return best;
}

function votesInZone({ zone }: MemberView, voters: readonly MemberView[]): number {
  return voters.reduce((votes, voter) => votes + Number(voter.zone === zone), 0);
}

function without(members: readonly MemberView[], few: readonly MemberView[]): MemberView[] {
  return members.filter((member) => !few.includes(member));
}

function undrained(members: readonly MemberView[]): MemberView[] {
  return members.filter(({ isDrained }) => !isDrained);
}

function hasMajorityUp(voters: readonly MemberView[]): boolean {
  return voters.filter(({ up }) => up).length > voters.length / 2;
}

function namesOf(members: readonly MemberView[]): string[] {
  return members.map(({ name }) => name).sort();
}

function isSame(names: readonly string[], others: readonly string[]): boolean {
  const set = new Set(others);
  return names.length === others.length && names.every((name) => set.has(name));
}
