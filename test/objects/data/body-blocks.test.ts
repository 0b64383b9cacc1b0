/** Splitting the body of an upload into blocks. */
import { beforeEach, describe, expect, it } from 'vitest';
import { AssertionFailure } from '../../../src/base/index.ts';
import { BLOCK_BYTES } from '../../../src/objects/core/pieces.ts';
import { BodyBlocks } from '../../../src/objects/data/body-blocks.ts';
import { UploadMemory } from '../../../src/objects/data/memory.ts';
import { stateOf, TestClock } from '../support.ts';

let clock: TestClock;
let memory: UploadMemory;
let bodyCalls: string[];

beforeEach(() => {
  [clock, memory, bodyCalls] = [new TestClock(), new UploadMemory(2 * BLOCK_BYTES, BLOCK_BYTES), []];
  clock.advance(3_600_000);
});

function blocksOf(chunks: (string | Uint8Array)[], length: number | null): BodyBlocks {
  const iterator: AsyncIterator<Uint8Array> = {
    async next() {
      const chunk = chunks.shift();
      bodyCalls.push(chunk === undefined ? 'end' : 'chunk');
      return chunk === undefined
        ? { done: true, value: undefined }
        : { done: false, value: typeof chunk === 'string' ? Buffer.from(chunk) : chunk };
    },
    async return() {
      bodyCalls.push('cancel');
      return { done: true, value: undefined };
    },
  };
  return new BodyBlocks({ body: { [Symbol.asyncIterator]: () => iterator }, length, memory, clock });
}

async function readAll(blocks: BodyBlocks): Promise<void> {
  while ((await blocks.next()) !== null) blocks.written();
}

describe('a body', () => {
  it.each([5, null])(
    'with empty chunks and the declared length %s is read completely, and not beyond its end',
    async (length) => {
      const blocks = blocksOf(['', 'he', '', '', 'llo', ''], length);
      expect(Buffer.from((await blocks.next())!).toString()).toBe('hello');
      expect([await blocks.next(), await blocks.next()]).toEqual([null, null]);
      expect([blocks.size, blocks.md5()]).toEqual([5, '5d41402abc4b2a76b9719d911017c592']);
      await blocks.end();
      expect(bodyCalls.filter((call) => call !== 'chunk')).toEqual(['end']);
    },
  );

  it.each([
    [['hello'], 0, /longer/],
    [['hello'], 4, /longer/],
    [['hello', '!'], 5, /longer/],
    [['hello'], 6, /5 of 6/],
    [[], 1, /0 of 1/],
  ])('%j is refused with the declared length %d', async (chunks, length, message) => {
    await expect(readAll(blocksOf([...chunks], length))).rejects.toMatchObject({
      code: 'invalid-argument',
      message: expect.stringMatching(message),
    });
  });

  it('takes only the memory that its length needs, and returns each block once', async () => {
    const blocks = blocksOf(['ab', Buffer.alloc(BLOCK_BYTES + 1)], BLOCK_BYTES + 3);
    const first = await blocks.next();
    expect([first?.byteLength, (await blocks.next())?.byteLength]).toEqual([BLOCK_BYTES, 3]);
    expect(await stateOf(memory.take(BLOCK_BYTES - 3))).toBe('resolved');
    const waiting = [memory.take(BLOCK_BYTES), memory.take(3), memory.take(1)];
    blocks.written();
    expect(await Promise.all(waiting.map(stateOf))).toEqual(['resolved', 'pending', 'pending']);
    await blocks.end();
    await blocks.end();
    expect(await Promise.all(waiting.map(stateOf))).toEqual(['resolved', 'resolved', 'pending']);
    expect(() => blocks.written()).toThrow(AssertionFailure);
  });

  it('is cancelled when the upload ends early', async () => {
    const blocks = blocksOf(['hello', 'more'], 5);
    await blocks.next();
    await blocks.end();
    expect(bodyCalls).toEqual(['chunk', 'cancel']);
  });
});

describe('a slow upload', () => {
  it('is not charged for the time that it waits for memory', async () => {
    const held = await memory.take(2 * BLOCK_BYTES);
    const reading = blocksOf(['a', 'b'], null).next();
    expect(await stateOf(reading)).toBe('pending');
    void memory.take(2 * BLOCK_BYTES);
    clock.advance(600_000);
    memory.give(held);
    expect(await stateOf(reading)).toBe('resolved');
  });

  it.each([
    ['is aborted after 30 s at 32 bytes/ms while others wait for memory', 30_000, 960_000, true, 'unavailable'],
    ['continues before 30 s have passed', 29_999, 2, true, 'resolved'],
    ['continues above 32 bytes/ms', 30_000, 960_001, true, 'resolved'],
    ['continues while no other upload waits for memory', 600_000, 2, false, 'resolved'],
  ])('%s', async (_, ms, bytes, isContended, expected) => {
    async function* body() {
      yield Buffer.alloc(1);
      if (isContended) void memory.take(2 * BLOCK_BYTES);
      clock.advance(ms);
      yield Buffer.alloc(bytes - 1);
    }
    const reading = new BodyBlocks({ body: body(), length: null, memory, clock }).next();
    expect(await stateOf(reading)).toBe(expected);
  });
});
