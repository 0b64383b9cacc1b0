/** The registry's record of lost writes. */
import { expect, it } from 'vitest';
import { LATEST_LEVEL, versionOf } from '../../../src/registry/levels.ts';
import { epoch, id, NOON, ownedDisk, type RegistryHarness } from '../harness.ts';

const note = { type: 'noteLoss', id: id(1), epoch: epoch(1), lostEpoch: epoch(1), noticedAt: NOON } as const;
const told = { type: 'lossTold', id: id(1), lostEpoch: epoch(1) } as const;

function upgraded(): RegistryHarness {
  const harness = ownedDisk();
  for (const node of ['a', 'b']) harness.startNode(node, { version: versionOf(LATEST_LEVEL) });
  for (let level = 2; level <= LATEST_LEVEL; level++) harness.do({ type: 'raiseLevel', level });
  harness.acquire(id(1), 'a');
  return harness;
}

it('is recorded once per owner and outlives the ownership until it is reported to a client', () => {
  const harness = upgraded();
  const lostWrites = { epoch: 1, noticedAt: NOON, told: false };
  expect(harness.do({ ...note, epoch: epoch(2) })).toMatchObject({ lostWrites });
  harness.do({ type: 'releaseUnclean', id: id(1), epoch: epoch(2) });
  expect(harness.acquire(id(1), 'b').record).toMatchObject({ lostWrites });
  harness.do(told);
  expect(harness.reload().byId(id(1))).toMatchObject({ lostWrites: { ...lostWrites, told: true } });
  // A late, duplicate report.
  harness.do({ ...note, epoch: epoch(3), noticedAt: 'later' });
  expect(harness.volume(id(1)).lostWrites).toEqual({ ...lostWrites, told: true });
  harness.do({ ...note, epoch: epoch(3), lostEpoch: epoch(3) });
  harness.do(told);
  expect(harness.volume(id(1)).lostWrites).toEqual({ ...lostWrites, epoch: 3 });
});

it('can be recorded only by the owner, and not for a future epoch', () => {
  const harness = upgraded();
  harness.refuse(note, 'stale-epoch');
  harness.refuse({ ...note, epoch: epoch(2), lostEpoch: epoch(3) }, 'invalid-argument');
});

it('requires all nodes to support its feature level', () => {
  ownedDisk().refuse(note, 'conflict');
});
