import { type Bug, onStep, wrap } from './bug.ts';

export const READ_BUGS: readonly Bug[] = [
  {
    name: 'read-index-before-noop',
    mistake: 'a new leader serves reads before it has committed an entry in its term',
    seed: 17,
    caughtBy: 'linearizability',
    plant({ inside: { core, state } }) {
      const { log } = state;
      const termAt = log.termAt.bind(log);
      const asIfCommitted = (run: () => void) => {
        log.termAt = (index) => (index === log.committed ? state.term : termAt(index));
        run();
        log.termAt = termAt;
      };
      wrap(core, 'readIndex', (readIndex) => (context) => asIfCommitted(() => readIndex(context)));
      wrap(
        core,
        'step',
        (step) => (message) => (message.type === 'readIndex' ? asIfCommitted(() => step(message)) : step(message)),
      );
    },
  },
  {
    name: 'read-without-quorum',
    mistake: 'a leader serves reads without confirming its leadership',
    seed: 2,
    caughtBy: 'linearizability',
    plant({ inside: { core, state } }) {
      wrap(core, 'readIndex', (readIndex) => (context) => {
        if (state.leadership === null) readIndex(context);
        else state.reads.push({ context, index: state.log.committed, refused: false });
      });
    },
  },
  {
    name: 'late-heartbeat-confirms-newer-read',
    mistake: 'any heartbeat response confirms all pending reads, however old the heartbeat is',
    seed: 1397,
    caughtBy: 'linearizability',
    plant(bugTarget) {
      const { state } = bugTarget.inside;
      onStep(bugTarget, (message) =>
        message.type === 'heartbeatReply' ? { ...message, round: state.leadership?.round ?? message.round } : message,
      );
    },
  },
  {
    name: 'read-before-applied',
    mistake: 'a confirmed read does not wait until its index is applied',
    seed: 2,
    caughtBy: 'linearizability',
    plant({ inside: { barriers } }) {
      wrap(
        barriers,
        'handleResponse',
        (answer) => (read, applied) => answer({ ...read, index: 0 as typeof read.index }, applied),
      );
    },
  },
  {
    name: 'read-joins-running-question',
    mistake: 'a read joins a read index request that was sent before it arrived',
    seed: 10,
    caughtBy: 'linearizability',
    plant({ inside: { barriers } }) {
      const fields = barriers as unknown as { queued: unknown[]; inFlight: { waiting: unknown[] } | null };
      wrap(barriers, 'add', (add) => (timeoutMs) => {
        const barrier = add(timeoutMs);
        if (fields.inFlight !== null) fields.inFlight.waiting.push(...fields.queued.splice(0));
        return barrier;
      });
    },
  },
];
