/**
 * Histories of forwarded writes that are resent after a lost response. A is the initial owner, and a guest runs on B.
 */
import { FORWARDING_BUGS } from '../bugs/forwarding.ts';
import type { HistoryScript } from '../history-script.ts';
import type { History } from './history.ts';

/** Lets A execute the requests that B forwards, and drops the responses. */
async function answersAreLost(script: HistoryScript, submit: () => void): Promise<void> {
  script.cluster.link('a', 'b').slow = [];
  submit();
  await script.rest();
  script.cluster.cut('a', 'b');
  script.cluster.link('a', 'b').slow = null;
}

export const FORWARDING_HISTORIES: readonly History[] = [
  {
    rule: 'a resent write that has completed is only acknowledged',
    bug: FORWARDING_BUGS.resendsWithoutSequence,
    async run(script) {
      await answersAreLost(script, () => void script.submit('b', 1));
      await script.read('a');
      await script.write('a', 2);
      script.cluster.restore('a', 'b');
      await script.rest();
      await script.read('a');
    },
  },
  {
    rule: 'a handover passes on which forwarded writes have completed',
    bug: FORWARDING_BUGS.handOverForgetsAnswers,
    async run(script) {
      await answersAreLost(script, () => void script.submit('b', 1));
      await script.read('a');
      // B applies the handover late.
      script.node('b').behind = [];
      await script.settle(script.handOver('a', 'c'));
      await script.attach('c');
      await script.write('c', 2);
      script.resume('b');
      await script.rest();
      await script.read('c');
    },
  },
  {
    rule: 'a new owner deduplicates the writes that it forwarded itself',
    bug: { ...FORWARDING_BUGS.handOverForgetsAnswers, name: 'new-owner-forgets-answers' },
    async run(script) {
      // B receives the handover state before it detects that the response is lost.
      const toB = script.cluster.link('a', 'b');
      toB.slow = [];
      void script.submit('b', 1);
      await script.rest();
      await script.read('a');
      await script.write('a', 2);
      toB.slow = [];
      const moved = script.handOver('a', 'b');
      await script.rest();
      for (const frame of toB.slow?.splice(0) ?? []) frame();
      toB.slow = null;
      await script.settle(moved);
      script.cluster.cut('a', 'b');
      await script.rest();
      await script.read('b');
      script.cluster.restore('a', 'b');
    },
  },
  {
    rule: 'a new session waits for the in-flight I/O of the previous one',
    bug: FORWARDING_BUGS.sessionDoesNotWait,
    async run(script) {
      script.hold('a', 1);
      void script.submit('b', 1);
      await script.rest();
      // Both requests queue behind it, in this order.
      void script.submitRead('a');
      void script.submit('a', 2);
      script.cluster.cut('a', 'b');
      script.cluster.restore('a', 'b');
      // The request for a new session arrives while the first attempt is in flight. The resent write is delayed.
      const toA = script.cluster.link('b', 'a');
      toA.slow = [];
      await script.rest();
      toA.deliver();
      await script.rest();
      await script.land('a');
      await script.read('a');
      toA.deliver();
      toA.slow = null;
      await script.rest();
      await script.read('a');
    },
  },
];
