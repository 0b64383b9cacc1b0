import type { Term } from '../../../../src/raft/index.ts';
import { type Bug, onStep, wrap } from './bug.ts';

export const ELECTION_BUGS: readonly Bug[] = [
  {
    name: 'vote-not-persisted',
    mistake: 'the term is written to the disk and the vote is not, so a restarted member votes again',
    seed: 9,
    caughtBy: 'one-leader-a-term',
    plant({ disk }) {
      disk.bug = {
        alter: (batch) =>
          batch.hardState === null ? batch : { ...batch, hardState: { ...batch.hardState, votedFor: null } },
      };
    },
  },
  {
    name: 'term-not-persisted',
    mistake: 'term and vote are kept in memory only',
    seed: 1,
    caughtBy: 'assertion: the log has entries of term N, newer than the stored term N',
    plant({ disk }) {
      disk.bug = { alter: (batch) => ({ ...batch, hardState: null }) };
    },
  },
  {
    name: 'vote-ignores-log',
    mistake: 'votes and pre-votes go to candidates whose log lacks entries',
    seed: 5,
    caughtBy: 'pre-votes',
    plant({ inside: { state } }) {
      state.log.isUpToDate = () => true;
    },
  },
  {
    name: 'pre-vote-ignores-log',
    mistake: 'a member grants pre-votes to candidates whose log lacks entries',
    seed: 5,
    caughtBy: 'pre-votes',
    plant({ inside: { core, state } }) {
      const { log } = state;
      const isUpToDate = log.isUpToDate.bind(log);
      wrap(core, 'step', (step) => (message) => {
        log.isUpToDate = message.type === 'preVote' ? () => true : isUpToDate;
        step(message);
      });
    },
  },
  {
    name: 'votes-twice',
    mistake: 'a member forgets its vote within a term',
    seed: 9,
    caughtBy: 'one-leader-a-term',
    plant(bugTarget) {
      onStep(bugTarget, (message) => {
        const { state } = bugTarget.inside;
        if (message.type === 'vote' && state.role === 'follower') state.votedFor = null;
        return message;
      });
    },
  },
  {
    name: 'counts-old-votes',
    mistake: 'a candidate counts votes that were given in an earlier term',
    seed: 37,
    caughtBy: 'one-leader-a-term',
    plant(bugTarget) {
      onStep(bugTarget, (message) =>
        message.type === 'voteReply'
          ? { ...message, term: Math.max(message.term, bugTarget.inside.state.term) as Term }
          : message,
      );
    },
  },
  {
    name: 'accepts-old-leader',
    mistake: 'a follower accepts entries from a leader of an older term',
    seed: 30,
    caughtBy: 'assertion: e and c both lead term N',
    plant(bugTarget) {
      onStep(bugTarget, (message) => {
        const { state } = bugTarget.inside;
        const old =
          message.type === 'append' && message.term < state.term && state.role === 'follower' && state.leader === null;
        return old ? { ...message, term: state.term } : message;
      });
    },
  },
];
