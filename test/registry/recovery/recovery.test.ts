/** Recovery from a stale registry over a newer store. */
import { expect, it } from 'vitest';
import { LATEST_LEVEL, versionOf } from '../../../src/registry/levels.ts';
import { INCARNATION_RANGE } from '../../../src/registry/recovery/recovery.ts';
import { epoch, generation, id, life, MIB, NOON, RegistryHarness } from '../harness.ts';

function copied(): RegistryHarness {
  const harness = new RegistryHarness();
  for (const node of ['a', 'b']) harness.startNode(node, { version: versionOf(LATEST_LEVEL) });
  harness.do({ type: 'raiseLevel', level: LATEST_LEVEL });
  for (const name of ['left', 'owned']) harness.create(name);
  harness.acquire(id(1), 'a');
  harness.release(id(1));
  harness.acquire(id(2), 'b');
  return harness;
}

it('allocates no number that the store may already use', () => {
  const harness = copied();
  harness.do({ type: 'recover', incarnation: 1 });
  for (const volume of [id(1), id(2)])
    expect(harness.volume(volume)).toMatchObject({ epoch: INCARNATION_RANGE, clean: false, owner: null });
  const {
    record,
    generation: named,
    clean,
  } = harness.do({ type: 'acquire', id: id(1), node: 'a', livenessEpoch: life(1), epoch: epoch(INCARNATION_RANGE) });
  expect({ epoch: record.epoch, clean }).toEqual({ epoch: INCARNATION_RANGE + 1, clean: false });
  expect(named).toBe(generation(INCARNATION_RANGE));
  expect(harness.create('new').id).toBe(id(INCARNATION_RANGE));
  expect([...harness.reload().volumes()].map(({ name }) => name)).toEqual(['left', 'new', 'owned']);
});

it('uses a separate number range in each incarnation, even from the same backup', () => {
  const ids = [1, 2].map((incarnation) => {
    const harness = copied();
    harness.do({ type: 'recover', incarnation });
    return harness.create('new').id;
  });
  expect(ids).toEqual([INCARNATION_RANGE, 2 * INCARNATION_RANGE]);
});

it('suspends GC, which would delete the data of unregistered volumes', () => {
  const harness = copied();
  harness.do({ type: 'recover', incarnation: 1 });
  harness.refuse(
    { type: 'beginCollection', node: 'a', livenessEpoch: life(1), startedAt: NOON },
    'conflict',
    /nothing is collected/,
  );
});

it('does not drop data past an earlier end of a volume', () => {
  const harness = copied();
  harness.do({ type: 'resize', id: id(1), epoch: harness.volume(id(1)).epoch, sizeBytes: MIB, shrink: true });
  expect(harness.volume(id(1)).zeroFromBytes).toBe(MIB);
  harness.do({ type: 'recover', incarnation: 1 });
  expect(harness.volume(id(1)).zeroFromBytes).toBeNull();
});
