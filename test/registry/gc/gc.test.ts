/** GC cycles in the registry, and the open generations of a volume. */
import { describe, expect, it } from 'vitest';
import { pendingReservation } from '../../../src/registry/generations.ts';
import { epoch, generation, id, life, NOON, ownedDisk, RegistryHarness } from '../harness.ts';

const LATER = '2026-01-31T13:00:00.000Z';

describe('the open generations of a volume', () => {
  it('are those of all owners since the last snapshot or release', () => {
    const harness = new RegistryHarness();
    harness.startNode('a');
    harness.startNode('b');
    harness.create('disk');
    const open = () => harness.volume(id(1)).openGenerations;
    expect(open()).toEqual([]);
    harness.acquire(id(1), 'a');
    expect(open()).toEqual([1]);
    harness.handOver(id(1), 'b');
    expect(open()).toEqual([1]);
    harness.startNode('b');
    expect(open()).toEqual([1]);
    harness.acquire(id(1), 'a');
    expect(open()).toEqual([1, 2]);
    harness.reserve(id(1));
    harness.reserve(id(1));
    expect(open()).toEqual([1, 2, 3, 4]);
    harness.snapshot(id(1), 'cut');
    expect(open()).toEqual([5]);
    harness.release(id(1));
    expect(open()).toEqual([]);
    expect(harness.volume(id(2)).openGenerations).toEqual([]);
  });
});

describe('a reservation', () => {
  it('is pending until it is used, cancelled or replaced, or the ownership ends', () => {
    const pending = (harness: RegistryHarness) => pendingReservation(harness.volume(id(1)));
    const harness = ownedDisk();
    expect(pending(harness)).toBe(3);
    harness.reserve(id(1));
    expect(pending(harness)).toBe(4);
    harness.do({ type: 'cancelReservation', id: id(1), epoch: epoch(1), generation: generation(3) });
    expect(pending(harness)).toBe(4);
    harness.do({ type: 'cancelReservation', id: id(1), epoch: epoch(1), generation: generation(4) });
    expect(pending(harness)).toBeNull();
    harness.snapshot(id(1), 'cut');
    expect(pending(harness)).toBeNull();
    harness.reserve(id(1));
    harness.handOver(id(1), 'b');
    expect(pending(harness)).toBeNull();
    harness.reserve(id(1));
    harness.startNode('b');
    expect(pending(harness)).toBeNull();
    harness.acquire(id(1), 'b');
    expect(pending(harness)).toBeNull();
  });
});

describe('a GC cycle', () => {
  const begin = (harness: RegistryHarness, node: string) =>
    harness.do({ type: 'beginCollection', node, livenessEpoch: harness.lifeOf(node), startedAt: NOON });
  const finish = (
    cycle: number,
    freedObjects: number,
    error: null | { code: 'io-error'; message: string; hint: null } = null,
  ) =>
    ({
      type: 'finishCollection',
      cycle,
      finishedAt: LATER,
      freedObjects,
      freedBytes: freedObjects * 512,
      error,
    }) as const;

  it('is resumed under its number once it has recorded a position, and a later request still waits', () => {
    const harness = ownedDisk();
    harness.do({ type: 'raiseLevel', level: 4 });
    const position = { kind: 'object', cursor: 77 } as const;
    begin(harness, 'a');
    expect(begin(harness, 'b').cycle).toBe(2);
    harness.do({ type: 'advanceCollection', cycle: 1, position });
    expect(harness.registry.collection().running?.position).toBeUndefined();
    harness.do({ type: 'advanceCollection', cycle: 2, position });
    expect(harness.do({ type: 'requestCollection' })).toBe(3);
    expect(begin(harness, 'a')).toMatchObject({ cycle: 2, position });
    expect(harness.do(finish(2, 0))).toMatchObject({ cycle: 2, wanted: 3, running: null });
    expect(begin(harness, 'a')).toEqual({ cycle: 3, nextGeneration: 4, nextVolumeId: 3 });
  });

  it('gets the counters at its start and adds to the totals at its end', () => {
    const harness = ownedDisk();
    expect(begin(harness, 'a')).toEqual({ cycle: 1, nextGeneration: 4, nextVolumeId: 3 });
    expect(harness.registry.collection().running).toEqual({ cycle: 1, node: 'a', livenessEpoch: 1, startedAt: NOON });
    harness.do(finish(1, 5));
    begin(harness, 'b');
    const error = { code: 'io-error', message: 'broken', hint: null } as const;
    expect(harness.do(finish(2, 2, error))).toEqual({
      cycle: 2,
      wanted: 0,
      running: null,
      last: { cycle: 2, node: 'b', startedAt: NOON, finishedAt: LATER, freedObjects: 2, freedBytes: 1024, error },
      totals: { cycles: 2, freedObjects: 7, freedBytes: 3584 },
    });
    expect(harness.reload().collection()).toEqual(harness.registry.collection());
  });

  it('cannot finish once another cycle has started', () => {
    const harness = ownedDisk();
    begin(harness, 'a');
    begin(harness, 'b');
    harness.refuse(finish(1, 5), 'stale-epoch');
    harness.do(finish(2, 1));
    harness.refuse(finish(2, 1), 'stale-epoch');
    expect(harness.registry.collection().totals.freedObjects).toBe(1);
  });

  it('starts only for a node’s current liveness epoch', () => {
    const harness = ownedDisk();
    harness.refuse({ type: 'beginCollection', node: 'a', livenessEpoch: life(7), startedAt: NOON }, 'stale-epoch');
    harness.refuse({ type: 'beginCollection', node: 'x', livenessEpoch: life(1), startedAt: NOON }, 'stale-epoch');
    harness.refuse(
      { type: 'beginCollection', node: 'a', livenessEpoch: life(1), startedAt: 'today' },
      'invalid-argument',
    );
  });

  it('is requested by a removal or explicitly, until the next cycle starts', () => {
    const harness = ownedDisk();
    const collection = () => harness.registry.collection();
    expect(harness.do({ type: 'requestCollection' })).toBe(1);
    begin(harness, 'a');
    expect(collection()).toMatchObject({ cycle: 1, wanted: 1 });
    // The running cycle may have read the registry before the removal.
    harness.do({ type: 'remove', id: id(2), epoch: epoch(0) });
    expect(collection()).toMatchObject({ cycle: 1, wanted: 2 });
    expect(harness.do({ type: 'requestCollection' })).toBe(2);
    harness.create('half', { importer: { node: 'b', livenessEpoch: life(1) } });
    begin(harness, 'a');
    harness.startNode('b');
    expect(collection()).toMatchObject({ cycle: 2, wanted: 3 });
  });
});
