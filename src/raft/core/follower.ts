/** The follower's handlers for messages from the leader. */
import type { CoreState } from './state.ts';
import type { LogIndex, MessageOf, Term } from './types.ts';

export function handleAppend(state: CoreState, message: MessageOf<'append'>): void {
  const { log } = state;
  const { from, previousIndex, previousTerm, entries, quiet } = message;
  if (previousIndex < log.committed) {
    // A stale append: committed entries always match. The reply waits for the disk, because the commit index can be
    // ahead of the persisted index.
    if (!quiet) accept(state, from, log.committed);
    return;
  }
  if (!log.matches(previousIndex, previousTerm)) {
    const hintIndex = log.lastIndexWithTermUpTo(previousIndex, previousTerm);
    const hintTerm = log.termAt(hintIndex) as Term;
    state.send(from, { type: 'appendReply', rejected: true, index: previousIndex, hintIndex, hintTerm });
    return;
  }
  log.merge(entries);
  const lastIndex = (previousIndex + entries.length) as LogIndex;
  // Commit only as far as this message proves that the logs match. Later entries may be from another leader.
  log.commitTo(Math.min(message.commit, lastIndex) as LogIndex);
  if (!quiet) accept(state, from, lastIndex);
}

export function handleHeartbeat(state: CoreState, message: MessageOf<'heartbeat'>): void {
  state.log.commitTo(message.commit);
  state.send(message.from, { type: 'heartbeatReply', round: message.round });
}

/**
 * Decides whether to install a snapshot that the shell has staged. A snapshot is committed state, so the term of the
 * message does not matter.
 */
export function handleSnapshot(state: CoreState, message: MessageOf<'snapshot'>): void {
  const { log } = state;
  const { snapshot } = message;
  if (snapshot.index > log.committed) {
    // A log with the snapshot's last entry also has all earlier ones, and may have later acknowledged ones. Keep it.
    if (log.matches(snapshot.index, snapshot.term)) log.commitTo(snapshot.index);
    else {
      log.restore(snapshot);
      state.restored = snapshot;
    }
  }
  accept(state, message.from, log.committed);
}

function accept(state: CoreState, leader: string, index: LogIndex): void {
  state.sendAfterPersist(leader, {
    type: 'appendReply',
    rejected: false,
    index,
    hintIndex: 0 as LogIndex,
    hintTerm: 0 as Term,
  });
}
