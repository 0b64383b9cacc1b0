/** Histories of handovers and snapshots with I/O in flight. */
import { decodeCommand, encodeCommand } from '../../../../src/registry/codec.ts';
import { type HistoryBug, wrap } from '../bugs/bug.ts';
import { DRAIN_BUGS } from '../bugs/drains.ts';
import { FENCE_BUGS } from '../bugs/fences.ts';
import { REVERT_BUGS } from '../bugs/reverts.ts';
import type { History } from './history.ts';

/** Sectors per sub-block. */
const SUB_BLOCK = 2;

const REVERTS_UNDER_OWNER: HistoryBug = {
  name: 'reverts-under-owner',
  mistake: 'the registry reverts a volume that still has an owner',
  caughtBy: 'linearizability',
  plant({ decided }) {
    wrap(decided, 'apply', (apply) => (command, index, term) => {
      const wanted = decodeCommand(command);
      const { owner, epoch } = (wanted.type === 'revert' && decided.byId(wanted.id)) || { owner: null, epoch: null };
      if (wanted.type === 'revert' && owner !== null)
        apply(encodeCommand({ type: 'releaseUnclean', id: wanted.id, epoch }), index, term);
      return apply(command, index, term);
    });
  },
};

export const CUT_HISTORIES: readonly History[] = [
  {
    rule: 'a handover waits for in-flight I/O',
    bug: DRAIN_BUGS.doesNotDrain,
    async tell(story) {
      await story.submitHeld('a', 1);
      const moved = story.handOver('a', 'b');
      // Awaited at the end.
      moved.catch(() => undefined);
      // The entry commits, and A applies it late.
      const a = story.node('a');
      a.behind = [];
      await story.rest();
      await story.land('a');
      await story.rest();
      await story.read('b');
      story.resume('a');
      await story.settle(moved);
    },
  },
  {
    rule: 'a snapshot waits for in-flight I/O',
    bug: { ...DRAIN_BUGS.doesNotDrain, name: 'snapshot-does-not-drain', caughtBy: 'fixed-snapshots' },
    async tell(story) {
      await story.write('a', 1);
      await story.submitHeld('a', 2);
      const taken = story.snapshot('a', 's');
      await story.rest();
      if (story.cluster.registry.byName('s') !== null) await story.readSnapshot('s');
      await story.land('a');
      await story.settle(taken);
      await story.readSnapshot('s');
    },
  },
  {
    rule: 'a volume gets a new log when it reverts to a snapshot',
    bug: REVERT_BUGS.revertsInOldLog,
    async tell(story) {
      await story.write('a', 1);
      await story.settle(story.snapshot('a', 's'));
      await story.write('a', 2);
      await story.write('a', 3, { block: 1 });
      for (const guest of ['a', 'b']) await story.leave(guest);
      await story.revert('s', [[{}, 1]]);
      await story.attach('b');
      await story.read('b');
      await story.write('b', 4, { block: 2 });
      await story.takeover('b', 'c');
      await story.attach('c');
      for (const block of [0, 1, 2]) await story.read('c', { block });
    },
  },
  {
    rule: 'a volume reverts only after its owner has released it',
    bug: REVERTS_UNDER_OWNER,
    async tell(story) {
      await story.write('a', 1);
      await story.settle(story.snapshot('a', 's'));
      await story.write('a', 2);
      await story.leave('b');
      // A applies all registry changes late.
      story.node('a').behind = [];
      story.cluster.raiseLevel();
      const { id, epoch } = story.volume;
      const { id: snapshotId } = story.cluster.record('s');
      const revert = async () => story.cluster.apply({ type: 'revert', id, epoch, snapshotId });
      // Must be rejected. With the bug, it succeeds.
      story.attempt('b', revert());
      await story.write('a', 3);
      await story.attach('b');
      await story.read('b');
    },
  },
  {
    rule: 'the epoch guard accepts an equal or higher epoch',
    bug: FENCE_BUGS.guardIsEqual,
    async tell(story) {
      await story.write('a', 1);
      await story.settle(story.handOver('a', 'b'));
      await story.write('b', 2);
    },
  },
  {
    rule: 'a handover waits for in-flight merges',
    bug: DRAIN_BUGS.mergesWithoutDrain,
    merges: true,
    async tell(story) {
      for (let sub = 0; sub < 4; sub++) await story.write('a', 1 + sub, { sector: sub * SUB_BLOCK });
      await story.settle(story.snapshot('a', 's'));
      await story.write('a', 20);
      story.holdWrites('a');
      for (let walk = 0; walk < 3; walk++) await story.walkMerges();
      const moved = story.handOver('a', 'b');
      // Awaited at the end.
      moved.catch(() => undefined);
      // A applies the entry late.
      story.node('a').behind = [];
      await story.rest();
      if (story.volume.owner?.node === 'b') {
        await story.write('b', 21, { sector: SUB_BLOCK });
        await story.read('b', { sector: SUB_BLOCK });
      }
      await story.land('a');
      story.resume('a');
      await story.settle(moved);
      await story.read('b', { sector: SUB_BLOCK });
    },
  },
];
