/**
 * Leader election. A member runs a pre-vote first, so it does not disrupt the group unless it can win. A member in
 * contact with a live leader refuses both pre-votes and votes (leader stickiness), except during a leadership transfer.
 */
import { membersOf } from './configuration.ts';
import { becomeLeader } from './leader.ts';
import { voteOutcome } from './quorum.ts';
import type { CoreState } from './state.ts';
import type { MessageOf, Term } from './types.ts';

type VoteRequest = MessageOf<'preVote' | 'vote'>;

export function tickElection(state: CoreState): void {
  state.electionElapsed++;
  if (state.electionElapsed >= state.electionTimeout && state.mayCampaign) preCampaign(state);
}

export function preCampaign(state: CoreState): void {
  state.role = 'preCandidate';
  state.leader = null;
  state.resetElection();
  state.votes.set(state.id, true);
  requestVotes(state, 'preVote', false);
  decide(state);
}

/** Starts an election. `force` overrides leader stickiness, because the leader itself requested this campaign. */
export function campaign(state: CoreState, force: boolean): void {
  state.role = 'candidate';
  state.leader = null;
  state.resetElection();
  state.setTerm((state.term + 1) as Term);
  state.voteFor(state.id);
  // Count the candidate's own vote and request the others only once term and vote are durable. Otherwise it could vote
  // twice after a crash.
  state.sendAfterPersist(state.id, { type: 'voteReply', granted: true });
  requestVotes(state, 'vote', force);
}

function requestVotes(state: CoreState, type: 'preVote' | 'vote', force: boolean): void {
  const { log } = state;
  const body = { type, lastIndex: log.lastIndex, lastTerm: log.lastTerm, force } as const;
  for (const id of membersOf({ ...log.configuration, learners: [], learnersNext: [] })) {
    if (id === state.id) continue;
    if (type === 'preVote') state.send(id, body, (state.term + 1) as Term);
    else state.sendAfterPersist(id, body);
  }
}

/** Returns true if this member is the leader or has had contact with it within the election timeout. */
export function isSticky(state: CoreState): boolean {
  return state.role === 'leader' || (state.leader !== null && state.electionElapsed < state.options.electionTicks);
}

export function handlePreVote(state: CoreState, message: VoteRequest): void {
  const granted = message.term > state.term && state.log.isUpToDate(message.lastIndex, message.lastTerm);
  // A grant carries the requested term. A rejection carries this member's term, so a stale candidate catches up.
  state.send(message.from, { type: 'preVoteReply', granted }, granted ? message.term : state.term);
}

/** Handles a vote request of the current term. */
export function handleVote(state: CoreState, message: VoteRequest): void {
  const free = state.votedFor === null || state.votedFor === message.from;
  if (!free || !state.log.isUpToDate(message.lastIndex, message.lastTerm)) {
    state.send(message.from, { type: 'voteReply', granted: false });
    return;
  }
  state.voteFor(message.from);
  state.electionElapsed = 0;
  state.sendAfterPersist(message.from, { type: 'voteReply', granted: true });
}

export function handleVoteReply(state: CoreState, message: MessageOf<'preVoteReply' | 'voteReply'>): void {
  const expected = message.type === 'preVoteReply' ? 'preCandidate' : 'candidate';
  if (state.role !== expected) return;
  if (message.type === 'preVoteReply' && message.granted && message.term !== state.term + 1) return;
  if (!state.votes.has(message.from)) state.votes.set(message.from, message.granted);
  decide(state);
}

function decide(state: CoreState): void {
  const outcome = voteOutcome(state.log.configuration, state.votes);
  if (outcome === 'lost') state.becomeFollower(state.term, null);
  else if (outcome === 'won' && state.role === 'preCandidate') campaign(state, false);
  else if (outcome === 'won') becomeLeader(state);
}
