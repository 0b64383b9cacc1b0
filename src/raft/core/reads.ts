/**
 * ReadIndex (thesis 6.4): a linearizable read without a log entry. The leader records its commit index, confirms its
 * leadership with a heartbeat round that *started after the request*, and returns that index.
 *
 * There are two pitfalls. A leader's commit index may be stale until it commits an entry of its own term, and a delayed
 * reply to an older round proves nothing about a newer read.
 */
import { isVoter } from './configuration.ts';
import type { Progress } from './progress.ts';
import { quorumValue } from './quorum.ts';
import type { CoreState, Leadership, PendingRead } from './state.ts';
import type { LogIndex, MessageOf, NodeId } from './types.ts';

/** Maximum pending reads on a leader. Shells batch their reads, so only a very large group reaches it. */
const MAX_PENDING_READS = 4096;

export function requestRead(state: CoreState, context: number): void {
  if (state.leadership !== null) addRead(state, state.leadership, state.id, context);
  else if (state.leader !== null) state.send(state.leader, { type: 'readIndex', context });
  else state.respondToRead({ from: state.id, context }, 0 as LogIndex, true);
}

export function handleReadIndex(state: CoreState, message: MessageOf<'readIndex'>): void {
  if (state.leadership !== null) addRead(state, state.leadership, message.from, message.context);
  else state.respondToRead(message, 0 as LogIndex, true);
}

export function handleReadIndexReply(state: CoreState, message: MessageOf<'readIndexReply'>): void {
  const { context, index, refused } = message;
  state.reads.push({ context, index, refused });
}

/** Responds to the reads whose round a quorum has acknowledged. */
export function confirmReads(state: CoreState, leadership: Leadership): void {
  if (leadership.reads.length === 0) return;
  const confirmed = quorumValue(state.log.configuration, (id) =>
    id === state.id ? leadership.round : (leadership.progress.get(id)?.round ?? 0),
  );
  const waiting = leadership.reads.findIndex((read) => read.round > confirmed);
  const ready = waiting < 0 ? leadership.reads.splice(0) : leadership.reads.splice(0, waiting);
  for (const read of ready) state.respondToRead(read, read.index, false);
  if (lacksRound(leadership, leadership.reads[0])) startRound(state, leadership);
}

export function sendHeartbeat(state: CoreState, leadership: Leadership, to: NodeId, progress: Progress): void {
  // Never exceed `match`: the follower could not verify that it has the right entries beyond it.
  const commit = Math.min(state.log.committed, progress.match) as LogIndex;
  state.send(to, { type: 'heartbeat', commit, round: leadership.round });
}

/** Returns true once the leader has committed an entry of its own term, so its commit index is current. */
export function hasCommittedInTerm(state: CoreState): boolean {
  return state.log.termAt(state.log.committed) === state.term;
}

function addRead(state: CoreState, leadership: Leadership, from: NodeId, context: number): void {
  if (!hasCommittedInTerm(state) || leadership.reads.length >= MAX_PENDING_READS) {
    state.respondToRead({ from, context }, 0 as LogIndex, true);
    return;
  }
  const { batched, reads } = leadership;
  reads.push({ from, context, index: state.log.committed, round: leadership.round + 1 });
  batched.expedite(from, state.log.committed);
  // The reads of a large group share the round that follows the one in flight.
  if (reads.length === 1 || !batched.members.has(from)) startRound(state, leadership);
}

function lacksRound(leadership: Leadership, read: PendingRead | undefined): boolean {
  return read !== undefined && read.round > leadership.round;
}

/** Starts a read round. It goes to the voters only, because no other reply counts. */
function startRound(state: CoreState, leadership: Leadership): void {
  leadership.round++;
  for (const [id, progress] of leadership.eager)
    if (isVoter(state.log.configuration, id)) sendHeartbeat(state, leadership, id, progress);
  // A single voter is a quorum by itself.
  confirmReads(state, leadership);
}
