/** The memory limit that all uploads of a gateway share. */
import { describe, expect, it } from 'vitest';
import { AssertionFailure, isPageAligned } from '../../../src/base/index.ts';
import { UploadMemory } from '../../../src/objects/data/memory.ts';
import { stateOf } from '../support.ts';

const USUAL_BYTES = 4096;

describe('upload memory', () => {
  it('is granted up to exactly the limit, and then as it is returned', async () => {
    const memory = new UploadMemory(10, USUAL_BYTES);
    const [six, four] = [await memory.take(6), await memory.take(4)];
    expect([six.byteLength, four.byteLength, memory.hasWaiters]).toEqual([6, 4, false]);
    const waiting = [memory.take(1), memory.take(3), memory.take(1)];
    expect(await Promise.all(waiting.map(stateOf))).toEqual(['pending', 'pending', 'pending']);
    memory.give(four);
    expect(await Promise.all(waiting.map(stateOf))).toEqual(['resolved', 'resolved', 'pending']);
    expect(memory.hasWaiters).toBe(true);
    memory.give(six);
    expect(memory.hasWaiters).toBe(false);
    expect(await Promise.all([memory.take(5), memory.take(1)].map(stateOf))).toEqual(['resolved', 'pending']);
  });

  it('is granted in order, so that small requests cannot starve a large one', async () => {
    const memory = new UploadMemory(10, USUAL_BYTES);
    const [first, second] = [await memory.take(4), await memory.take(4)];
    const waiting = [memory.take(10), memory.take(1)];
    memory.give(first);
    expect(await Promise.all(waiting.map(stateOf))).toEqual(['pending', 'pending']);
    memory.give(second);
    expect(await Promise.all(waiting.map(stateOf))).toEqual(['resolved', 'pending']);
  });

  describe('with several accounts', () => {
    const BLOCK = 1 << 20;
    const takeBlocks = (memory: UploadMemory, accounts: string[]) =>
      accounts.map((account) => memory.take(BLOCK, account));

    it('lets each exceed the limit by one block up to twice the limit, and always grants small requests', async () => {
      const memory = new UploadMemory(2 * BLOCK, BLOCK);
      const requests = [
        ...takeBlocks(memory, ['slow', 'slow', 'slow', 'b', 'b', 'c', 'd']),
        memory.take(64 << 10, 'e'),
        memory.take(1, 'e'),
      ];
      const granted = (await Promise.all(requests.map(stateOf))).map((state) => state === 'resolved');
      expect(granted).toEqual([true, true, false, true, false, true, false, true, false]);
    });

    it('gives returned memory to the account that holds the least', async () => {
      const memory = new UploadMemory(4 * BLOCK, BLOCK);
      const [first] = await Promise.all(takeBlocks(memory, ['slow', 'slow', 'slow', 'other']));
      const waiting = takeBlocks(memory, ['slow', 'other']);
      memory.give(first!, 'slow');
      expect(await Promise.all(waiting.map(stateOf))).toEqual(['pending', 'resolved']);
    });
  });

  it('asserts on a request above the limit, which would wait for ever', async () => {
    await expect(new UploadMemory(10, USUAL_BYTES).take(11)).rejects.toThrow(AssertionFailure);
  });

  it('reuses at most eight buffers, only of the usual size, and each for one upload at a time', async () => {
    const memory = new UploadMemory(20 * USUAL_BYTES, USUAL_BYTES);
    const takeTen = () => Promise.all(Array.from({ length: 10 }, () => memory.take(USUAL_BYTES)));
    const before = [await memory.take(7), ...(await takeTen())];
    for (const buffer of before) memory.give(buffer);
    expect(await memory.take(9)).toHaveLength(9);
    const after = await takeTen();
    expect(after.every((buffer) => buffer.byteLength === USUAL_BYTES && isPageAligned(buffer))).toBe(true);
    expect(new Set(after).size).toBe(10);
    expect(after.filter((buffer) => before.includes(buffer))).toHaveLength(8);
  });
});
