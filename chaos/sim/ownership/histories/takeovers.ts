/** Histories of a takeover while the previous owner has I/O in flight. */
import { DRAIN_BUGS } from '../bugs/drains.ts';
import { FENCE_BUGS } from '../bugs/fences.ts';
import type { Story } from '../story.ts';
import type { History } from './history.ts';

const LAST = { block: 7 } as const;

/** Writes all blocks, so that background fencing does not reach the last one while the clock is stopped. */
async function fill(story: Story): Promise<void> {
  for (let block = 0; block < 8; block++) await story.write('a', 1 + block, { block });
}

export const TAKEOVER_HISTORIES: readonly History[] = [
  {
    rule: 'the new owner fences an object before it reads it',
    bug: FENCE_BUGS.readsDoNotClaim,
    async tell(story) {
      await fill(story);
      await story.submitHeld('a', 20, LAST);
      await story.takeover('a', 'b');
      await story.read('b', LAST);
      await story.land('a');
      await story.read('b', LAST);
    },
  },
  {
    rule: 'the new owner seals the log',
    bug: FENCE_BUGS.logIsNotSealed,
    async tell(story) {
      await story.write('a', 1);
      await story.settle(story.node('a').volumes.root(story.volume.id));
      // The data lands, but not the journal record, which would be the first of its segment.
      await story.submitHeld('a', 2, LAST);
      story.node('a').store.land();
      story.hold('a', 1);
      await story.rest();
      await story.takeover('a', 'b');
      await story.write('b', 3, LAST);
      await story.flush('b');
      await story.read('b', LAST);
      story.pause('b');
      story.expire('b');
      await story.land('a');
      await story.own('c');
      await story.attach('c');
      await story.read('c', LAST);
    },
  },
  {
    rule: 'the new owner seals the log before it reads it',
    bug: FENCE_BUGS.readsBeforeSealing,
    async tell(story) {
      await story.write('a', 1);
      // A's lease expires, and its process keeps running.
      story.pause('a');
      story.expire('a');
      story.hold('b', 1);
      const owned = story.node('b').volumes.own(story.volume.id);
      await story.rest();
      // With the bug, B has read the log but not sealed it. A appends to the log and advances its header.
      for (const block of [5, 6]) {
        void story.submit('a', 2 + block, { block });
        await story.rest();
        await story.settle(story.node('a').volumes.root(story.volume.id));
      }
      await story.land('b');
      await story.settle(owned);
      await story.write('b', 20, LAST);
      story.pause('b');
      story.expire('b');
      await story.own('c');
      await story.attach('c');
      await story.read('c', LAST);
    },
  },
  {
    rule: 'a fencing copy replaces the object before it serves any I/O',
    bug: FENCE_BUGS.claimIsNotKept,
    fence: 'copy',
    async tell(story) {
      await fill(story);
      await story.submitHeld('a', 20, LAST);
      await story.takeover('a', 'b');
      await story.read('b', LAST);
      await story.land('a');
      story.pause('b');
      story.expire('b');
      await story.own('c');
      await story.attach('c');
      await story.read('c', LAST);
    },
  },
  {
    rule: 'a failover starts a new naming generation',
    bug: FENCE_BUGS.keepsNamingGeneration,
    async tell(story) {
      await story.write('a', 1, LAST);
      await story.settle(story.trim('a', 7));
      // The object already exists, so the write is the second store operation on it.
      story.holdWrites('a');
      void story.submit('a', 2, LAST);
      await story.rest();
      await story.takeover('a', 'b');
      await story.write('b', 3, LAST);
      await story.read('b', LAST);
      await story.land('a');
      await story.read('b', LAST);
    },
  },
  {
    rule: 'a handover passes on the unclean generations',
    bug: FENCE_BUGS.handOverIsClean,
    async tell(story) {
      await fill(story);
      await story.submitHeld('a', 20, LAST);
      await story.takeover('a', 'b');
      await story.settle(story.handOver('b', 'c'));
      await story.attach('c');
      await story.write('c', 21, LAST);
      await story.read('c', LAST);
      await story.land('a');
      await story.read('c', LAST);
    },
  },
  {
    rule: 'a snapshot waits until all objects are fenced',
    bug: FENCE_BUGS.snapshotDoesNotClaim,
    async tell(story) {
      await fill(story);
      await story.submitHeld('a', 20, LAST);
      await story.takeover('a', 'b');
      await story.settle(story.snapshot('b', 's'));
      await story.readSnapshot('s', LAST);
      await story.land('a');
      await story.readSnapshot('s', LAST);
    },
  },
  {
    rule: 'a node drops all mutable state at every ownership change',
    bug: FENCE_BUGS.remembersClaims,
    async tell(story) {
      await fill(story);
      await story.takeover('a', 'b');
      // B fences the object, then loses the volume and later owns it again.
      await story.read('b', LAST);
      story.resume('a');
      story.revive('a');
      await story.takeover('b', 'a');
      await story.write('a', 20, LAST);
      await story.submitHeld('a', 21, LAST);
      story.resume('b');
      story.revive('b');
      await story.takeover('a', 'b');
      await story.write('b', 22, LAST);
      await story.read('b', LAST);
      await story.land('a');
      await story.read('b', LAST);
    },
  },
  {
    rule: 'I/O waits until its block is fenced',
    bug: FENCE_BUGS.claimDoesNotBlock,
    async tell(story) {
      await fill(story);
      await story.submitHeld('a', 20, LAST);
      await story.takeover('a', 'b');
      await story.submitHeld('b', 21, LAST);
      void story.look('b', LAST);
      await story.rest();
      await story.land('a');
      await story.land('b');
      await story.read('b', LAST);
    },
  },
  {
    rule: 'a map change is journaled before its write is acknowledged',
    bug: DRAIN_BUGS.recordsAfterAnswer,
    async tell(story) {
      // The data lands, but A crashes before the journal record does.
      story.hold('a', 1);
      void story.submit('b', 1);
      await story.rest();
      story.node('a').store.land();
      story.hold('a');
      await story.rest();
      story.kill('a');
      await story.own('b');
      await story.flush('b');
      await story.read('b');
    },
  },
  {
    rule: 'an object is deleted only after its journal record is durable',
    bug: DRAIN_BUGS.removesAtOnce,
    async tell(story) {
      await story.write('a', 1);
      story.hold('a', 1);
      void story.trim('a', 0);
      await story.rest();
      story.node('a').store.land();
      story.hold('a');
      await story.rest();
      story.kill('a');
      await story.own('b');
      await story.read('b');
    },
  },
  {
    rule: 'an object name is reused only after its deletion has completed',
    bug: DRAIN_BUGS.removesLate,
    async tell(story) {
      await story.write('a', 1);
      await story.settle(story.trim('a', 0));
      await story.write('a', 2);
      await story.rest();
      await story.read('a');
    },
  },
];
