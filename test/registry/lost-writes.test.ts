/** The registry's record of lost writes. */
import { expect, it } from 'vitest';
import { LATEST_LEVEL, versionOf } from '../../src/registry/levels.ts';
import { epoch, id, NOON, ownedDisk, type Story } from './story.ts';

const note = { type: 'noteLoss', id: id(1), epoch: epoch(1), lostEpoch: epoch(1), noticedAt: NOON } as const;
const told = { type: 'lossTold', id: id(1), lostEpoch: epoch(1) } as const;

function upgraded(): Story {
  const story = ownedDisk();
  for (const node of ['a', 'b']) story.startNode(node, { version: versionOf(LATEST_LEVEL) });
  for (let level = 2; level <= LATEST_LEVEL; level++) story.do({ type: 'raiseLevel', level });
  story.acquire(id(1), 'a');
  return story;
}

it('is recorded once per owner and outlives the ownership until it is reported to a client', () => {
  const story = upgraded();
  const lostWrites = { epoch: 1, noticedAt: NOON, told: false };
  expect(story.do({ ...note, epoch: epoch(2) })).toMatchObject({ lostWrites });
  story.do({ type: 'releaseUnclean', id: id(1), epoch: epoch(2) });
  expect(story.acquire(id(1), 'b').record).toMatchObject({ lostWrites });
  story.do(told);
  expect(story.reload().byId(id(1))).toMatchObject({ lostWrites: { ...lostWrites, told: true } });
  // A late, duplicate report.
  story.do({ ...note, epoch: epoch(3), noticedAt: 'later' });
  expect(story.volume(id(1)).lostWrites).toEqual({ ...lostWrites, told: true });
  story.do({ ...note, epoch: epoch(3), lostEpoch: epoch(3) });
  story.do(told);
  expect(story.volume(id(1)).lostWrites).toEqual({ ...lostWrites, epoch: 3 });
});

it('can be recorded only by the owner, and not for a future epoch', () => {
  const story = upgraded();
  story.refuse(note, 'stale-epoch');
  story.refuse({ ...note, epoch: epoch(2), lostEpoch: epoch(3) }, 'invalid-argument');
});

it('requires all nodes to support its feature level', () => {
  ownedDisk().refuse(note, 'conflict');
});
