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

export const HANDOVER_HISTORIES: readonly History[] = [
  {
    rule: 'a handover waits for in-flight I/O',
    bug: DRAIN_BUGS.doesNotDrain,
    async run(script) {
      // The first write marks the region, so that the second one starts with the creation of its object.
      await script.write('a', 1, { block: 1 });
      await script.submitHeld('a', 2);
      const moved = script.handOver('a', 'b');
      // Awaited at the end.
      moved.catch(() => undefined);
      // The entry commits, and A applies it late.
      const a = script.node('a');
      a.behind = [];
      await script.rest();
      await script.land('a');
      await script.rest();
      await script.read('b');
      script.resume('a');
      await script.settle(moved);
    },
  },
  {
    rule: 'a snapshot waits for in-flight I/O',
    bug: { ...DRAIN_BUGS.doesNotDrain, name: 'snapshot-does-not-drain', caughtBy: 'fixed-snapshots' },
    async run(script) {
      await script.write('a', 1);
      await script.submitHeld('a', 2);
      const taken = script.snapshot('a', 's');
      await script.rest();
      if (script.cluster.registry.byName('s') !== null) await script.readSnapshot('s');
      await script.land('a');
      await script.settle(taken);
      await script.readSnapshot('s');
    },
  },
  {
    rule: 'a volume gets a new log when it reverts to a snapshot',
    bug: REVERT_BUGS.revertsInOldLog,
    async run(script) {
      await script.write('a', 1);
      await script.settle(script.snapshot('a', 's'));
      await script.write('a', 2);
      await script.write('a', 3, { block: 1 });
      for (const guest of ['a', 'b']) await script.leave(guest);
      await script.revert('s', [[{}, 1]]);
      await script.attach('b');
      await script.read('b');
      await script.write('b', 4, { block: 2 });
      await script.takeover('b', 'c');
      await script.attach('c');
      for (const block of [0, 1, 2]) await script.read('c', { block });
    },
  },
  {
    rule: 'a volume reverts only after its owner has released it',
    bug: REVERTS_UNDER_OWNER,
    async run(script) {
      await script.write('a', 1);
      await script.settle(script.snapshot('a', 's'));
      await script.write('a', 2);
      await script.leave('b');
      // A applies all registry changes late.
      script.node('a').behind = [];
      const { id, epoch } = script.volume;
      const { id: snapshotId } = script.cluster.record('s');
      const revert = async () => script.cluster.apply({ type: 'revert', id, epoch, snapshotId });
      // Must be rejected. With the bug, it succeeds.
      script.attempt('b', revert());
      await script.write('a', 3);
      await script.attach('b');
      await script.read('b');
    },
  },
  {
    rule: 'the epoch guard accepts an equal or higher epoch',
    bug: FENCE_BUGS.guardIsEqual,
    async run(script) {
      await script.write('a', 1);
      await script.settle(script.handOver('a', 'b'));
      await script.write('b', 2);
    },
  },
  {
    rule: 'a handover waits for in-flight merges',
    bug: DRAIN_BUGS.mergesWithoutDrain,
    merges: true,
    async run(script) {
      for (let sub = 0; sub < 4; sub++) await script.write('a', 1 + sub, { sector: sub * SUB_BLOCK });
      await script.settle(script.snapshot('a', 's'));
      await script.write('a', 20);
      // Only a base without another user is merged.
      const { id, epoch } = script.cluster.record('s');
      script.cluster.apply({ type: 'remove', id, epoch });
      script.holdWrites('a');
      for (let walk = 0; walk < 3; walk++) await script.walkMerges();
      const moved = script.handOver('a', 'b');
      // Awaited at the end.
      moved.catch(() => undefined);
      // A applies the entry late.
      script.node('a').behind = [];
      await script.rest();
      if (script.volume.owner?.node === 'b') {
        await script.write('b', 21, { sector: SUB_BLOCK });
        await script.read('b', { sector: SUB_BLOCK });
      }
      await script.land('a');
      script.resume('a');
      await script.settle(moved);
      await script.read('b', { sector: SUB_BLOCK });
    },
  },
  {
    rule: 'a first write discards the merge that uses the name of its object',
    bug: DRAIN_BUGS.mergeOutlivesWrite,
    merges: true,
    async run(script) {
      for (let sub = 0; sub < 4; sub++) await script.write('a', 1 + sub, { sector: sub * SUB_BLOCK });
      await script.settle(script.snapshot('a', 's'));
      await script.write('a', 20);
      await script.settle(script.snapshot('a', 't'));
      for (const { id, epoch } of ['s', 't'].map((name) => script.cluster.record(name)))
        script.cluster.apply({ type: 'remove', id, epoch });
      script.holdWrites('a');
      for (let walk = 0; walk < 3; walk++) await script.walkMerges();
      // This write waits for the copy of the merge, and precedes its record.
      void script.submit('a', 21, { sector: 3 * SUB_BLOCK });
      await script.land('a');
      for (let walk = 0; walk < 3; walk++) await script.walkMerges();
      for (let sub = 0; sub < 4; sub++) await script.read('a', { sector: sub * SUB_BLOCK });
    },
  },
];
