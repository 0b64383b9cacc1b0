/**
 * Histories of forwarded writes that are resent after a lost response. A is the initial owner, and a guest runs on B.
 */
import { FORWARDING_BUGS } from '../bugs/forwarding.ts';
import type { Story } from '../story.ts';
import type { History } from './history.ts';

/** Lets A execute the requests that B forwards, and drops the responses. */
async function answersAreLost(story: Story, submit: () => void): Promise<void> {
  story.cluster.link('a', 'b').slow = [];
  submit();
  await story.rest();
  story.cluster.cut('a', 'b');
  story.cluster.link('a', 'b').slow = null;
}

export const FORWARDING_HISTORIES: readonly History[] = [
  {
    rule: 'a resent write that has completed is only acknowledged',
    bug: FORWARDING_BUGS.resendsWithoutSequence,
    async tell(story) {
      await answersAreLost(story, () => void story.submit('b', 1));
      await story.read('a');
      await story.write('a', 2);
      story.cluster.restore('a', 'b');
      await story.rest();
      await story.read('a');
    },
  },
  {
    rule: 'a handover passes on which forwarded writes have completed',
    bug: FORWARDING_BUGS.handOverForgetsAnswers,
    async tell(story) {
      await answersAreLost(story, () => void story.submit('b', 1));
      await story.read('a');
      // B applies the handover late.
      story.node('b').behind = [];
      await story.settle(story.handOver('a', 'c'));
      await story.attach('c');
      await story.write('c', 2);
      story.resume('b');
      await story.rest();
      await story.read('c');
    },
  },
  {
    rule: 'a new owner deduplicates the writes that it forwarded itself',
    bug: { ...FORWARDING_BUGS.handOverForgetsAnswers, name: 'new-owner-forgets-answers' },
    async tell(story) {
      // B receives the handover state before it detects that the response is lost.
      const toB = story.cluster.link('a', 'b');
      toB.slow = [];
      void story.submit('b', 1);
      await story.rest();
      await story.read('a');
      await story.write('a', 2);
      toB.slow = [];
      const moved = story.handOver('a', 'b');
      await story.rest();
      for (const frame of toB.slow?.splice(0) ?? []) frame();
      toB.slow = null;
      await story.settle(moved);
      story.cluster.cut('a', 'b');
      await story.rest();
      await story.read('b');
      story.cluster.restore('a', 'b');
    },
  },
  {
    rule: 'a new session waits for the in-flight I/O of the previous one',
    bug: FORWARDING_BUGS.sessionDoesNotWait,
    async tell(story) {
      story.hold('a', 1);
      void story.submit('b', 1);
      await story.rest();
      // Both requests queue behind it, in this order. The resent write comes last.
      void story.look('a');
      void story.submit('a', 2);
      story.cluster.cut('a', 'b');
      story.cluster.restore('a', 'b');
      await story.rest();
      await story.land('a');
      await story.read('a');
    },
  },
];
