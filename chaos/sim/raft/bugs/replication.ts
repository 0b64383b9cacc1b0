import { quorumValue } from '../../../../src/raft/core/quorum.ts';
import type { Entry, LogIndex, Message } from '../../../../src/raft/index.ts';
import type { PendingBatch } from '../../../../src/raft/pending-writes.ts';
import { afterEvents, type Bug, type BugTarget, onStep, wrap } from './bug.ts';

/** Returns the leader's match index for a voter. */
function matchOf({ inside: { state } }: BugTarget, id: string): number {
  return id === state.id ? state.log.persisted : (state.leadership?.progress.get(id)?.match ?? 0);
}

/** Advances a leader's commit index, bypassing the commit rule. */
function commit({ inside: { state } }: BugTarget, index: number): void {
  const { log, leadership } = state;
  if (leadership === null || index <= log.committed) return;
  for (const entry of log.slice(log.committed, index as LogIndex, Number.POSITIVE_INFINITY))
    leadership.uncommittedBytes -= entry.data.byteLength + 48;
  log.commitTo(index as LogIndex);
  state.flushNeeded = true;
}

export const REPLICATION_BUGS: readonly Bug[] = [
  {
    name: 'commits-by-half',
    mistake: 'one voter less than a majority is enough to commit',
    seed: 1,
    caughtBy: 'committed-survives',
    plant(bugTarget) {
      const { state } = bugTarget.inside;
      afterEvents(bugTarget, () => {
        const matches = state.log.configuration.voters.map((id) => matchOf(bugTarget, id)).sort((a, b) => b - a);
        const index = matches[Math.max(0, Math.floor(matches.length / 2) - 1)] ?? 0;
        if (state.log.termAt(index as LogIndex) === state.term) commit(bugTarget, index);
      });
    },
  },
  {
    name: 'commits-older-term-by-counting',
    mistake: 'a leader commits an entry of an older term as soon as a majority has it',
    seed: 97,
    caughtBy: 'committed-survives',
    plant(bugTarget) {
      const { state } = bugTarget.inside;
      afterEvents(bugTarget, () =>
        commit(
          bugTarget,
          quorumValue(state.log.configuration, (id) => matchOf(bugTarget, id)),
        ),
      );
    },
  },
  {
    name: 'stale-fsync-credited',
    mistake: 'a completed disk write also marks entries appended or overwritten since its start as durable',
    seed: 1,
    caughtBy: 'committed-survives',
    plant({ node, inside: { writes } }) {
      const driver = node as unknown as { finishWrite(batch: PendingBatch): void };
      const waiting = writes as unknown as { entries: Entry[]; messages: Message[] };
      const finish = driver.finishWrite.bind(node);
      driver.finishWrite = (batch) =>
        finish({
          ...batch,
          last: waiting.entries.at(-1) ?? batch.last,
          messages: [...batch.messages, ...waiting.messages.splice(0)],
        });
    },
  },
  {
    name: 'leader-counts-unwritten',
    mistake: 'a leader counts itself for entries that are not yet on its disk',
    seed: 1,
    caughtBy: 'committed-survives',
    plant({ inside: { state } }) {
      Object.defineProperty(state.log, 'persisted', { get: () => state.log.lastIndex, set: () => {} });
    },
  },
  {
    name: 'acknowledges-before-fsync',
    mistake: 'a write is reported as durable when it has only begun',
    seed: 1,
    caughtBy: 'committed-survives',
    plant({ disk }) {
      disk.bug = { early: true };
    },
  },
  {
    name: 'late-append-truncates',
    mistake: 'an append truncates the log at its first index, even if the entries match',
    seed: 22,
    caughtBy: 'committed-survives',
    plant({ inside: { state } }) {
      wrap(state.log, 'merge', (merge) => (entries) => {
        const { log } = state;
        const first = entries[0];
        const cut = log as unknown as { truncate(from: number): void };
        if (first !== undefined && first.index > log.committed && first.index <= log.lastIndex)
          cut.truncate(first.index);
        merge(entries);
      });
    },
  },
  {
    name: 'heartbeat-commits-too-much',
    mistake: "heartbeats carry the leader's commit index, even beyond the follower's match index",
    seed: 2,
    caughtBy: 'states-agree',
    plant(bugTarget) {
      const { state } = bugTarget.inside;
      wrap(
        state,
        'send',
        (send) => (to, body, term) =>
          send(to, body.type === 'heartbeat' ? { ...body, commit: state.log.committed } : body, term),
      );
      onStep(bugTarget, (message) =>
        message.type === 'heartbeat'
          ? { ...message, commit: Math.min(message.commit, state.log.lastIndex) as LogIndex }
          : message,
      );
    },
  },
  {
    name: 'follower-applies-at-once',
    mistake: 'a follower applies entries before they are committed',
    seed: 1,
    caughtBy: 'committed-survives',
    plant(bugTarget) {
      const { state } = bugTarget.inside;
      onStep(bugTarget, (message) =>
        message.type === 'append' && message.term >= state.term
          ? { ...message, commit: (message.previousIndex + message.entries.length) as LogIndex }
          : message,
      );
    },
  },
  {
    name: 'skips-log-matching',
    mistake: 'a follower accepts entries without checking that the previous entry matches',
    seed: 22,
    caughtBy: 'log-matching',
    plant(bugTarget) {
      const { state } = bugTarget.inside;
      onStep(bugTarget, (message) => {
        if (
          message.type !== 'append' ||
          message.previousIndex > state.log.lastIndex ||
          message.previousIndex < state.log.committed
        )
          return message;
        const term = state.log.termAt(message.previousIndex) ?? message.previousTerm;
        return {
          ...message,
          previousTerm: term,
          entries: message.entries.filter((entry: Entry) => entry.term >= term),
        };
      });
    },
  },
  {
    name: 'snapshot-truncates-matching-log',
    mistake: 'a snapshot replaces the whole log, including later entries that the member has acknowledged',
    seed: 26,
    caughtBy: 'committed-survives',
    plant({ inside: { core, state } }) {
      const { log } = state;
      const matches = log.matches.bind(log);
      wrap(core, 'step', (step) => (message) => {
        log.matches = message.type === 'snapshot' ? () => false : matches;
        step(message);
      });
    },
  },
  {
    name: 'tail-stays-on-disk',
    mistake: 'overwriting part of the log leaves the old tail on the disk',
    seed: 9,
    caughtBy: 'assertion: terms must not decrease along the log: N after N at N',
    plant({ disk }) {
      disk.bug = {
        store: (durable, batch, store) => {
          const last = batch.entries.at(-1);
          const tail = last === undefined ? [] : durable.entries.filter(({ index }) => index > last.index);
          store(durable, batch);
          durable.entries.push(...tail);
        },
      };
    },
  },
];
