/** Histories of a takeover while the previous owner has I/O in flight. */
import { DRAIN_BUGS } from '../bugs/drains.ts';
import { FENCE_BUGS } from '../bugs/fences.ts';
import type { HistoryScript } from '../history-script.ts';
import type { History } from './history.ts';

const LAST = { block: 7 } as const;

/** Writes all blocks, so that background fencing does not reach the last one while the clock is stopped. */
async function fill(script: HistoryScript): Promise<void> {
  for (let block = 0; block < 8; block++) await script.write('a', 1 + block, { block });
}

export const TAKEOVER_HISTORIES: readonly History[] = [
  {
    rule: 'the new owner fences an object before it reads it',
    bug: FENCE_BUGS.readsDoNotClaim,
    async run(script) {
      await fill(script);
      await script.submitHeld('a', 20, LAST);
      await script.takeover('a', 'b');
      await script.read('b', LAST);
      await script.land('a');
      await script.read('b', LAST);
    },
  },
  {
    rule: 'the new owner seals the log',
    bug: FENCE_BUGS.logIsNotSealed,
    async run(script) {
      await script.write('a', 1);
      await script.settle(script.node('a').volumes.root(script.volume.id));
      // The data lands, but not the journal record, which would be the first of its segment.
      await script.submitHeld('a', 2, LAST);
      script.node('a').store.land();
      script.hold('a', 1);
      await script.rest();
      await script.takeover('a', 'b');
      await script.write('b', 3, LAST);
      await script.flush('b');
      await script.read('b', LAST);
      script.pause('b');
      script.expire('b');
      await script.land('a');
      await script.own('c');
      await script.attach('c');
      await script.read('c', LAST);
    },
  },
  {
    rule: 'the new owner seals the log before it reads it',
    bug: FENCE_BUGS.readsBeforeSealing,
    async run(script) {
      await script.write('a', 1);
      // A's lease expires, and its process keeps running.
      await script.isolate('a');
      script.expire('a');
      script.hold('b', 1);
      const owned = script.node('b').volumes.own(script.volume.id);
      await script.rest();
      // With the bug, B has read the log but not sealed it. A appends to the log and advances its header.
      for (const block of [5, 6]) {
        void script.submit('a', 2 + block, { block });
        await script.rest();
        await script.settle(script.node('a').volumes.root(script.volume.id));
      }
      await script.land('b');
      await script.settle(owned);
      await script.write('b', 20, LAST);
      script.pause('b');
      script.expire('b');
      await script.own('c');
      await script.attach('c');
      await script.read('c', LAST);
    },
  },
  {
    rule: 'a fencing copy replaces the object before it serves any I/O',
    bug: FENCE_BUGS.claimIsNotKept,
    fence: 'copy',
    async run(script) {
      await fill(script);
      await script.submitHeld('a', 20, LAST);
      await script.takeover('a', 'b');
      await script.read('b', LAST);
      await script.land('a');
      script.pause('b');
      script.expire('b');
      await script.own('c');
      await script.attach('c');
      await script.read('c', LAST);
    },
  },
  {
    rule: 'a failover starts a new naming generation',
    bug: FENCE_BUGS.keepsNamingGeneration,
    async run(script) {
      await script.write('a', 1, LAST);
      await script.settle(script.trim('a', 7));
      // The object already exists, so the write is the second store operation on it.
      script.holdWrites('a');
      void script.submit('a', 2, LAST);
      await script.rest();
      await script.takeover('a', 'b');
      await script.write('b', 3, LAST);
      await script.read('b', LAST);
      await script.land('a');
      await script.read('b', LAST);
    },
  },
  {
    rule: 'a handover passes on the unclean generations',
    bug: FENCE_BUGS.handOverIsClean,
    async run(script) {
      await fill(script);
      await script.submitHeld('a', 20, LAST);
      await script.takeover('a', 'b');
      await script.settle(script.handOver('b', 'c'));
      await script.attach('c');
      await script.write('c', 21, LAST);
      await script.read('c', LAST);
      await script.land('a');
      await script.read('c', LAST);
    },
  },
  {
    rule: 'a snapshot waits until all objects are fenced',
    bug: FENCE_BUGS.snapshotDoesNotClaim,
    async run(script) {
      await fill(script);
      await script.submitHeld('a', 20, LAST);
      await script.takeover('a', 'b');
      await script.settle(script.snapshot('b', 's'));
      await script.readSnapshot('s', LAST);
      await script.land('a');
      await script.readSnapshot('s', LAST);
    },
  },
  {
    rule: 'a node drops all mutable state at every ownership change',
    bug: FENCE_BUGS.remembersClaims,
    async run(script) {
      await fill(script);
      await script.takeover('a', 'b');
      // B fences the object, then loses the volume and later owns it again.
      await script.read('b', LAST);
      script.resume('a');
      script.revive('a');
      await script.takeover('b', 'a');
      await script.write('a', 20, LAST);
      await script.submitHeld('a', 21, LAST);
      script.resume('b');
      script.revive('b');
      await script.takeover('a', 'b');
      await script.write('b', 22, LAST);
      await script.read('b', LAST);
      await script.land('a');
      await script.read('b', LAST);
    },
  },
  {
    rule: 'I/O waits until its block is fenced',
    bug: FENCE_BUGS.claimDoesNotBlock,
    async run(script) {
      await fill(script);
      await script.submitHeld('a', 20, LAST);
      await script.takeover('a', 'b');
      await script.submitHeld('b', 21, LAST);
      void script.submitRead('b', LAST);
      await script.rest();
      await script.land('a');
      await script.land('b');
      await script.read('b', LAST);
    },
  },
  {
    rule: 'a map change is journaled before its write is acknowledged',
    bug: DRAIN_BUGS.recordsAfterAnswer,
    async run(script) {
      // The data lands, but A crashes before the journal record does.
      script.hold('a', 1);
      void script.submit('b', 1);
      await script.rest();
      script.node('a').store.land();
      script.hold('a');
      await script.rest();
      script.kill('a');
      await script.own('b');
      await script.flush('b');
      await script.read('b');
    },
  },
  {
    rule: 'an object is deleted only after its journal record is durable',
    bug: DRAIN_BUGS.removesAtOnce,
    async run(script) {
      await script.write('a', 1);
      script.hold('a', 1);
      void script.trim('a', 0);
      await script.rest();
      script.node('a').store.land();
      script.hold('a');
      await script.rest();
      script.kill('a');
      await script.own('b');
      await script.read('b');
    },
  },
  {
    rule: 'an object name is reused only after its deletion has completed',
    bug: DRAIN_BUGS.removesLate,
    async run(script) {
      await script.write('a', 1);
      script.holdRemoval('a');
      await script.settle(script.trim('a', 0));
      await script.write('a', 2);
      await script.land('a');
      await script.read('a');
    },
  },
];
