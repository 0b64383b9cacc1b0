/** The leader role: appending, replication, commitment, membership changes and leadership transfer. */
import { ArchipelagoError, assert, EMPTY } from '../../base/index.ts';
import {
  changeTo,
  encodeConfiguration,
  isJoint,
  isVoter,
  leaveJoint,
  type Members,
  membersOf,
} from './configuration.ts';
import { BatchedLearners } from './learners.ts';
import { entryBytes } from './log.ts';
import { Progress } from './progress.ts';
import { quorumValue } from './quorum.ts';
import { confirmReads, hasCommittedInTerm, sendHeartbeat } from './reads.ts';
import type { CoreState, Leadership } from './state.ts';
import type { Configuration, Entry, LogIndex, MessageOf, NodeId, ProposalEntry, RefusalReason } from './types.ts';

export function becomeLeader(state: CoreState): void {
  assert(state.role === 'candidate', `a ${state.role} does not become leader`);
  state.role = 'leader';
  state.leader = state.id;
  state.resetElection();
  const leadership: Leadership = {
    progress: new Map(),
    eager: new Map(),
    batched: new BatchedLearners(state.options),
    heartbeatElapsed: 0,
    quorumElapsed: 0,
    reads: [],
    round: 0,
    transferTarget: null,
    transferElapsed: 0,
    uncommittedBytes: sumBytes(state, state.log.committed, state.log.lastIndex),
  };
  state.leadership = leadership;
  followMembership(state, leadership);
  append(state, leadership, [{ kind: 'noop', data: EMPTY, clientId: '', session: 0, sequence: 0, acknowledged: 0 }]);
}

export function tickLeader(state: CoreState, leadership: Leadership): void {
  if (leadership.transferTarget !== null && ++leadership.transferElapsed >= state.options.electionTicks)
    leadership.transferTarget = null;
  if (++leadership.quorumElapsed >= state.options.electionTicks) {
    leadership.quorumElapsed = 0;
    const isActive = (id: NodeId) => (id === state.id || leadership.progress.get(id)?.recentlyActive ? 1 : 0);
    if (quorumValue(state.log.configuration, isActive) < 1) {
      state.becomeFollower(state.term, null);
      return;
    }
    for (const progress of leadership.eager.values()) progress.recentlyActive = false;
    for (const progress of leadership.batched.members.values())
      if (progress.idleTicks > state.options.electionTicks) progress.recentlyActive = false;
  }
  if (++leadership.heartbeatElapsed < state.options.heartbeatTicks) return;
  leadership.heartbeatElapsed = 0;
  for (const [id, progress] of leadership.eager) sendHeartbeat(state, leadership, id, progress);
  leadership.batched.tick(state.log.committed);
  leadership.batched.release();
  // A membership change may have left this member as the only voter, with no reply to wait for.
  confirmReads(state, leadership);
}

/** Appends all of the commands, or none of them and returns the reason. */
export function proposeAsLeader(
  state: CoreState,
  leadership: Leadership,
  entries: readonly ProposalEntry[],
): RefusalReason | null {
  if (leadership.transferTarget !== null) return 'transferring';
  let bytes = leadership.uncommittedBytes;
  for (const entry of entries) bytes += entryBytes(entry);
  // An empty queue accepts any size, so an oversized proposal is not rejected forever.
  if (leadership.uncommittedBytes > 0 && bytes > state.options.maxUncommittedBytes) return 'overloaded';
  append(state, leadership, entries);
  return null;
}

export function proposeConfiguration(state: CoreState, leadership: Leadership, wanted: Members): LogIndex {
  // Ongaro's 2015 fix: until it commits an entry of its own term, a leader may be missing a committed change.
  if (!hasCommittedInTerm(state))
    throw new ArchipelagoError('unavailable', 'the leader is too new to change the membership', { hint: 'try again' });
  if (isJoint(state.log.configuration) || state.log.configurationIndex > state.log.committed) {
    throw new ArchipelagoError('in-use', 'another membership change is in progress', {
      hint: 'try again when it has finished',
    });
  }
  appendConfiguration(state, leadership, changeTo(state.log.configuration, wanted));
  return state.log.lastIndex;
}

export function transferLeadership(state: CoreState, leadership: Leadership, target: NodeId): void {
  if (target === state.id || !isVoter(state.log.configuration, target)) return;
  leadership.transferTarget = target;
  leadership.transferElapsed = 0;
  handOverIfCaughtUp(state, leadership);
}

export function handleAppendReply(state: CoreState, leadership: Leadership, message: MessageOf<'appendReply'>): void {
  const progress = leadership.progress.get(message.from);
  if (progress === undefined) return;
  const wasReplicating = progress.state === 'replicate';
  noteReply(leadership, message.from, progress);
  if (message.rejected) handleRejection(state, progress, message);
  else handleAcceptance(state, leadership, progress, message.index);
  // A learner that is catching up does not wait for a round.
  if (!wasReplicating) leadership.batched.expedite(message.from, state.log.committed);
  state.flushNeeded = true;
}

function noteReply({ batched }: Leadership, from: NodeId, progress: Progress): void {
  progress.recentlyActive = true;
  progress.idleTicks = 0;
  if (batched.members.has(from)) batched.ready.add(from);
}

function handleAcceptance(state: CoreState, leadership: Leadership, progress: Progress, index: LogIndex): void {
  assert(index <= state.log.lastIndex, 'a follower matches no further than the leader has entries');
  const advanced = progress.acknowledged(index);
  if (progress.state === 'probe' && progress.match >= index) progress.becomeReplicate();
  else if (progress.state === 'snapshot' && progress.match >= state.log.baseIndex) progress.becomeReplicate();
  if (!advanced) return;
  advanceCommit(state, leadership);
  if (state.leadership === leadership) handOverIfCaughtUp(state, leadership);
}

function handleRejection(state: CoreState, progress: Progress, message: MessageOf<'appendReply'>): void {
  if (progress.state === 'snapshot') return;
  const stale = progress.state === 'replicate' ? message.index <= progress.match : message.index !== progress.next - 1;
  if (stale) return;
  // Use the hint's term to skip entries that cannot match: those of a later term.
  const candidate = state.log.lastIndexWithTermUpTo(message.hintIndex, message.hintTerm);
  progress.becomeProbe(Math.min(message.index, candidate + 1) as LogIndex);
}

export function handleHeartbeatReply(
  state: CoreState,
  leadership: Leadership,
  message: MessageOf<'heartbeatReply'>,
): void {
  const progress = leadership.progress.get(message.from);
  if (progress === undefined) return;
  noteReply(leadership, message.from, progress);
  progress.probing = false;
  if (message.round > progress.round) {
    assert(message.round <= leadership.round, 'a reply to a read round that was never started');
    progress.round = message.round;
    confirmReads(state, leadership);
  }
  // No progress since the last heartbeat reply, so an append may have been lost. The follower rejects an append that
  // leaves a gap, which starts probing.
  const isBatched = leadership.batched.members.has(message.from);
  const expected = isBatched ? progress.next - 1 : state.log.lastIndex;
  if (progress.state === 'replicate' && progress.match < expected && progress.match === progress.matchAtHeartbeat) {
    // The reply may have been lost instead, so request one even if this append is empty.
    sendAppend(state, progress, message.from, expected as LogIndex, true);
  }
  progress.matchAtHeartbeat = progress.match;
  state.flushNeeded = true;
}

/**
 * Handles the shell's report that a snapshot was delivered. The follower goes to `probe`: if it did not install the
 * snapshot, it rejects the next append.
 */
export function noteSnapshotArrival(leadership: Leadership, to: NodeId, index: LogIndex): void {
  const progress = leadership.progress.get(to);
  if (progress?.state !== 'snapshot') return;
  progress.becomeProbe((index + 1) as LogIndex);
  leadership.batched.expedite(to, index);
}

/** Handles the shell's report that a snapshot transfer failed. */
export function noteSnapshotFailure(leadership: Leadership, to: NodeId): void {
  const progress = leadership.progress.get(to);
  if (progress?.state !== 'snapshot') return;
  progress.becomeProbe((progress.match + 1) as LogIndex);
  // Pause until the follower responds.
  progress.probing = true;
}

/** Sends each follower its missing entries, as far as its in-flight window allows. */
export function flush(state: CoreState, leadership: Leadership): void {
  const { log } = state;
  for (const [id, progress] of leadership.eager) {
    while (needsAppend(state, progress) && sendAppend(state, progress, id, log.lastIndex)) {
      // Repeat until the window is full or all entries are in flight.
    }
  }
  const { members, ready } = leadership.batched;
  if (ready.size === 0) return;
  for (const id of ready) {
    const progress = members.get(id) as Progress;
    if (progress.heartbeatDue) sendHeartbeat(state, leadership, id, progress);
    progress.heartbeatDue = false;
    // One append at a time: the reply makes the learner ready again.
    if (needsBatch(state, progress)) sendAppend(state, progress, id, log.committed);
  }
  ready.clear();
}

function needsBatch(state: CoreState, progress: Progress): boolean {
  if (progress.state !== 'replicate') return needsAppend(state, progress);
  // A small window, because hundreds of learners may catch up at once.
  if (progress.windowIsFull || progress.inflight.bytes >= state.options.maxAppendBytes) return false;
  return progress.next <= progress.dueIndex || progress.sentCommit < progress.dueIndex;
}

function needsAppend(state: CoreState, progress: Progress): boolean {
  if (progress.state === 'snapshot' || progress.windowIsFull) return false;
  if (progress.state === 'probe') return !progress.probing;
  return progress.next <= state.log.lastIndex || progress.sentCommit < state.log.committed;
}

/** Sends one append, with no entry beyond `upTo`. Returns false if the follower needs a snapshot instead. */
function sendAppend(state: CoreState, progress: Progress, to: NodeId, upTo: LogIndex, asks = false): boolean {
  const { log } = state;
  const previousIndex = (progress.next - 1) as LogIndex;
  const previousTerm = log.termAt(previousIndex);
  if (previousTerm === null) {
    sendSnapshot(state, progress, to);
    return false;
  }
  const entries = log.slice(previousIndex, Math.max(previousIndex, upTo) as LogIndex, state.options.maxAppendBytes);
  const isNotice = entries.length === 0 && progress.state === 'replicate';
  const quiet = isNotice && !asks;
  state.send(to, { type: 'append', previousIndex, previousTerm, entries, commit: log.committed, quiet });
  progress.sentCommit = log.committed;
  if (!isNotice) progress.sent((previousIndex + entries.length) as LogIndex, entries.reduce(addBytes, 0));
  return true;
}

function sendSnapshot(state: CoreState, progress: Progress, to: NodeId): void {
  // Do not send a snapshot to an inactive follower. Its next heartbeat reply triggers another attempt.
  progress.probing = true;
  if (!progress.recentlyActive) return;
  const { log } = state;
  const index = log.applied;
  progress.becomeSnapshot();
  const snapshot = { index, term: log.termAt(index) ?? state.term, configuration: log.configurationAt(index) };
  state.send(to, { type: 'snapshot', snapshot });
}

/**
 * Commits the entries that are durable on a quorum. Entries of older terms commit only together with an entry of the
 * current term (Raft 5.4.2, figure 8).
 */
export function advanceCommit(state: CoreState, leadership: Leadership): void {
  const { log } = state;
  const durableAt = (id: NodeId) => (id === state.id ? log.persisted : (leadership.progress.get(id)?.match ?? 0));
  const index = quorumValue(log.configuration, durableAt) as LogIndex;
  if (index <= log.committed || !log.matches(index, state.term)) return;
  leadership.uncommittedBytes -= sumBytes(state, log.committed, index);
  assert(leadership.uncommittedBytes >= 0, 'uncommitted bytes were counted when they came');
  log.commitTo(index);
  state.flushNeeded = true;
  settleMembership(state, leadership);
}

/** Continues a membership change once its entry is committed. */
function settleMembership(state: CoreState, leadership: Leadership): void {
  const { log } = state;
  if (log.configurationIndex > log.committed) return;
  if (isJoint(log.configuration)) {
    appendConfiguration(state, leadership, leaveJoint(log.configuration));
    return;
  }
  if (isVoter(log.configuration, state.id)) return;
  // The leader has removed itself. Send the commit index, and let the most up-to-date voter campaign at once.
  flush(state, leadership);
  const successor = log.configuration.voters.reduce((best, id) =>
    matchOf(leadership, id) > matchOf(leadership, best) ? id : best,
  );
  state.send(successor, { type: 'timeoutNow' });
  state.becomeFollower(state.term, null);
}

function matchOf(leadership: Leadership, id: NodeId): number {
  return leadership.progress.get(id)?.match ?? 0;
}

function handOverIfCaughtUp(state: CoreState, leadership: Leadership): void {
  const target = leadership.transferTarget;
  if (target !== null && leadership.progress.get(target)?.match === state.log.lastIndex)
    state.send(target, { type: 'timeoutNow' });
}

function appendConfiguration(state: CoreState, leadership: Leadership, configuration: Configuration): void {
  append(state, leadership, [
    {
      kind: 'configuration',
      data: encodeConfiguration(configuration),
      clientId: '',
      session: 0,
      sequence: 0,
      acknowledged: 0,
    },
  ]);
  followMembership(state, leadership);
}

function append(state: CoreState, leadership: Leadership, proposals: readonly ProposalEntry[]): void {
  let index = state.log.lastIndex as number;
  const entries: Entry[] = proposals.map(({ kind, data, clientId, session, sequence, acknowledged }) => {
    index++;
    return { index: index as LogIndex, term: state.term, kind, data, clientId, session, sequence, acknowledged };
  });
  leadership.uncommittedBytes += entries.reduce(addBytes, 0);
  state.log.append(entries);
  state.flushNeeded = true;
}

/**
 * Keeps one `Progress` for each other member of the current configuration.
 * @public A planted bug of the simulator calls it.
 */
export function followMembership(state: CoreState, leadership: Leadership): void {
  const { configuration, lastIndex } = state.log;
  const { eager, batched } = leadership;
  const others = new Set(membersOf(configuration).filter((id) => id !== state.id));
  for (const id of leadership.progress.keys()) {
    if (others.has(id)) continue;
    leadership.progress.delete(id);
    eager.delete(id);
    batched.delete(id);
  }
  // Outgoing voters count too, so that a swap of voters does not change how the other learners are served.
  const isLarge = configuration.learners.length + configuration.learnersNext.length > state.options.maxEagerLearners;
  for (const id of others) {
    const progress = leadership.progress.get(id) ?? new Progress((lastIndex + 1) as LogIndex, state.options);
    leadership.progress.set(id, progress);
    if (isLarge && !isVoter(configuration, id)) {
      eager.delete(id);
      batched.add(id, progress);
    } else {
      batched.delete(id);
      eager.set(id, progress);
    }
  }
  batched.release();
}

function sumBytes(state: CoreState, after: LogIndex, to: LogIndex): number {
  return state.log.slice(after, to, Number.POSITIVE_INFINITY).reduce(addBytes, 0);
}

function addBytes(sum: number, entry: Entry): number {
  return sum + entryBytes(entry);
}
