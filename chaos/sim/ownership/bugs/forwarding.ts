/** Bugs in which an owner treats a resent request as a new one. */
import type { DedupWindow, DedupWindows } from '../../../../src/volume/forwarding/sequences.ts';
import { type Bug, type BugTarget, watchServed, wrap } from './bug.ts';

/** Private members of the session server. */
interface ServerInside {
  readonly ending: Set<unknown>;
  end(session: object): void;
}

/** Calls `opened` with each ownership's record of completed forwarded writes. */
function watchCompleted(node: BugTarget, opened: (completed: DedupWindows) => void): void {
  watchServed(node, (_, { ownership }) => {
    if (ownership !== null) opened(ownership.completed);
  });
}

export const FORWARDING_BUGS = {
  resendsWithoutSequence: {
    name: 'resend-without-sequence',
    mistake: 'a write that is resent after a lost response is executed again',
    caughtBy: 'linearizability',
    plant: (node) =>
      watchCompleted(node, (completed) => {
        wrap(completed, 'of', (of) => (name, origin) => {
          const window: DedupWindow = of(name, origin);
          window.isDone = () => false;
          window.begin = () => undefined;
          return window;
        });
      }),
  },
  handOverForgetsAnswers: {
    name: 'handover-forgets-answers',
    mistake: 'a handover does not pass on which forwarded writes have completed',
    caughtBy: 'linearizability',
    plant: (node) =>
      watchCompleted(node, (completed) => {
        completed.toHandOver = () => [];
      }),
  },
  sessionDoesNotWait: {
    name: 'session-does-not-wait',
    mistake: 'a new session opens while the previous one has I/O in flight',
    caughtBy: 'linearizability',
    plant(node) {
      const inside = node.volumes.sessions as unknown as ServerInside;
      wrap(inside, 'end', (end) => (session) => {
        end(session);
        inside.ending.clear();
      });
      // Also drops the record of the first attempt, which would otherwise detect the duplicate.
      watchCompleted(node, (answered) => {
        wrap(answered, 'of', (of) => (name, origin) => {
          answered.forget(name);
          return of(name, origin);
        });
      });
    },
  },
} satisfies Record<string, Bug>;
