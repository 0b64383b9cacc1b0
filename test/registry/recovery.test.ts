/** Recovery from a stale registry over a newer store. */
import { expect, it } from 'vitest';
import { LATEST_LEVEL, versionOf } from '../../src/registry/levels.ts';
import { NUMBERS } from '../../src/registry/recovery.ts';
import { epoch, generation, id, life, MIB, NOON, Story } from './story.ts';

function copied(): Story {
  const story = new Story();
  for (const node of ['a', 'b']) story.startNode(node, { version: versionOf(LATEST_LEVEL) });
  story.do({ type: 'raiseLevel', level: LATEST_LEVEL });
  for (const name of ['left', 'owned']) story.create(name);
  story.acquire(id(1), 'a');
  story.release(id(1));
  story.acquire(id(2), 'b');
  return story;
}

it('allocates no number that the store may already use', () => {
  const story = copied();
  story.do({ type: 'recover', incarnation: 1 });
  for (const volume of [id(1), id(2)])
    expect(story.volume(volume)).toMatchObject({ epoch: NUMBERS, clean: false, owner: null });
  const {
    record,
    generation: named,
    clean,
  } = story.do({ type: 'acquire', id: id(1), node: 'a', livenessEpoch: life(1), epoch: epoch(NUMBERS) });
  expect({ epoch: record.epoch, clean }).toEqual({ epoch: NUMBERS + 1, clean: false });
  expect(named).toBe(generation(NUMBERS));
  expect(story.create('new').id).toBe(id(NUMBERS));
  expect([...story.reload().volumes()].map(({ name }) => name)).toEqual(['left', 'new', 'owned']);
});

it('uses a separate number range in each incarnation, even from the same backup', () => {
  const ids = [1, 2].map((incarnation) => {
    const story = copied();
    story.do({ type: 'recover', incarnation });
    return story.create('new').id;
  });
  expect(ids).toEqual([NUMBERS, 2 * NUMBERS]);
});

it('suspends GC, which would delete the data of unregistered volumes', () => {
  const story = copied();
  story.do({ type: 'recover', incarnation: 1 });
  story.refuse(
    { type: 'beginCollection', node: 'a', livenessEpoch: life(1), startedAt: NOON },
    'conflict',
    /nothing is collected/,
  );
});

it('does not drop data past an earlier end of a volume', () => {
  const story = copied();
  story.do({ type: 'resize', id: id(1), epoch: story.volume(id(1)).epoch, sizeBytes: MIB, shrink: true });
  expect(story.volume(id(1)).zeroFromBytes).toBe(MIB);
  story.do({ type: 'recover', incarnation: 1 });
  expect(story.volume(id(1)).zeroFromBytes).toBeNull();
});
