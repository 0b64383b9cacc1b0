/** The allocation of block ids to uploads. Garbage collection may examine a generation as soon as it is released. */
import { beforeEach, describe, expect, it } from 'vitest';
import type { Generation } from '../../../src/base/index.ts';
import { BlockIdAllocator } from '../../../src/objects/data/block-ids.ts';
import { Interceptor, TestClock } from '../support.ts';

const SHARED_MS = 60_000;

let clock: TestClock;
let calls: Interceptor;
let released: number[];
let allocator: BlockIdAllocator;

beforeEach(() => {
  let last = 0;
  [clock, calls, released] = [new TestClock(), new Interceptor(), []];
  allocator = new BlockIdAllocator(
    { take: () => calls.run('take', () => ++last as Generation), release: (each) => void released.push(each) },
    clock,
  );
});

describe('a shared generation', () => {
  it('gives concurrent uploads disjoint ranges', async () => {
    const ranges = await Promise.all([2, 0, 3, 1].map((count) => allocator.take(count)));
    expect(ranges).toMatchObject([0, 2, 2, 5].map((first) => ({ generation: 1, first })));
    expect(calls.count('take')).toBe(1);
  });

  it('is released after a minute, not when it is idle', async () => {
    (await allocator.take(1)).end(false);
    clock.advance(SHARED_MS - 1);
    expect(released).toEqual([]);
    clock.advance(1);
    expect(released).toEqual([1]);
    expect(await allocator.take(1)).toMatchObject({ generation: 2, first: 0 });
  });

  it('is released only when its last upload has ended', async () => {
    const [first, second] = [await allocator.take(1), await allocator.take(1)];
    clock.advance(SHARED_MS);
    first.end(false);
    expect(released).toEqual([]);
    second.end(false);
    expect(released).toEqual([1]);
  });

  it('is not used by an upload that was waiting when it was released', async () => {
    (await allocator.take(1)).end(false);
    const waiting = allocator.take(1);
    clock.advance(SHARED_MS);
    expect(released).toEqual([1]);
    expect(await waiting).toMatchObject({ generation: 2, first: 0 });
  });

  it('is replaced once when the owner has closed it, and its successor gets a full minute', async () => {
    const [first, second] = [await allocator.take(1), await allocator.take(1)];
    clock.advance(SHARED_MS / 2);
    first.end(true);
    (await allocator.take(1)).end(false);
    second.end(true);
    clock.advance(SHARED_MS - 1);
    expect(released).toEqual([1]);
    const next = await allocator.take(1);
    expect(next).toMatchObject({ generation: 2, first: 1 });
    next.end(false);
    clock.advance(1);
    expect(released).toEqual([1, 2]);
  });

  it('is requested again after a failure', async () => {
    calls.fail('take', 'unavailable');
    await expect(allocator.take(1)).rejects.toMatchObject({ code: 'unavailable' });
    expect(await allocator.take(1)).toMatchObject({ generation: 1, first: 0 });
  });
});

describe('an exclusive generation', () => {
  it('starts at block 0, and is released when its upload ends', async () => {
    await allocator.take(3);
    const [first, second] = [await allocator.take(null), await allocator.take(null)];
    expect([first, second]).toMatchObject([2, 3].map((generation) => ({ generation, first: 0 })));
    clock.advance(2 * SHARED_MS);
    expect(released).toEqual([]);
    second.end(false);
    expect(released).toEqual([3]);
  });
});
