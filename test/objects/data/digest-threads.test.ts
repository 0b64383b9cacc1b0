/** Uploads whose blocks are hashed by other threads. */
import { hash, randomBytes } from 'node:crypto';
import { Worker } from 'node:worker_threads';
import { expect, it, onTestFinished, vi } from 'vitest';
import { isPageAligned } from '../../../src/base/index.ts';
import { digestOf } from '../../../src/objects/core/hashes.ts';
import { BLOCK_BYTES } from '../../../src/objects/core/pieces.ts';
import { BodyBlocks } from '../../../src/objects/data/body-blocks.ts';
import { DigestThreads } from '../../../src/objects/data/digest-threads.ts';
import { UploadMemory } from '../../../src/objects/data/memory.ts';
import { stateOf, TestClock } from '../support.ts';

const threads = new DigestThreads();
const BYTES = randomBytes(2 * BLOCK_BYTES + 1000);

function blocksOf(bytes: Buffer, memory: UploadMemory, used: Pick<DigestThreads, 'openBody'>): BodyBlocks {
  async function* body() {
    for (let at = 0; at < bytes.byteLength; at += 65_521) yield bytes.subarray(at, at + 65_521);
  }
  return new BodyBlocks({ body: body(), length: bytes.byteLength, memory, clock: new TestClock(), threads: used });
}

it('gives each of many concurrent blocks its own digest', async () => {
  const blocks = Array.from({ length: 7 }, (_, at) => BYTES.subarray(at, (300 - at) << 10));
  const digests = blocks.map((block, at) => threads.digest(block, at !== 2));
  expect(digests.every((digest) => digest instanceof Promise)).toBe(true);
  expect(await Promise.all(digests)).toEqual(blocks.map((block, at) => digestOf(block, at !== 2)));
});

it('passes a block to the thread of the MD5 only if its queue is shorter, and keeps the results apart', async () => {
  const post = vi.spyOn(Worker.prototype, 'postMessage');
  onTestFinished(() => post.mockRestore());
  const [body, block] = [threads.openBody(), BYTES.subarray(0, 300 << 10)];
  const results = [body.add(block), ...[1, 2, 3].map(() => threads.digest(block, true)), body.add(block)];
  expect(post.mock.contexts.map((worker) => worker === post.mock.contexts[0])).toEqual([
    true,
    false,
    false,
    true,
    true,
  ]);
  const digest = digestOf(block, true);
  const md5s = [hash('md5', block), hash('md5', Buffer.concat([block, block]))];
  expect(await Promise.all(results)).toEqual([md5s[0], digest, digest, digest, md5s[1]]);
  body.close();
});

it('computes the MD5 of concurrent bodies that reuse the same buffers, and copies no full block', async () => {
  const memory = new UploadMemory(3 * BLOCK_BYTES, BLOCK_BYTES, true);
  const openBody = vi.fn(() => threads.openBody());
  const upload = async (bytes: Buffer) => {
    const blocks = blocksOf(bytes, memory, { openBody });
    for (let block = await blocks.next(); block !== null; block = await blocks.next()) {
      const isShared = block.buffer instanceof SharedArrayBuffer && isPageAligned(block);
      expect(isShared).toBe(block.byteLength === BLOCK_BYTES);
      blocks.written();
    }
    await blocks.end();
    return blocks.md5();
  };
  const bodies = [BYTES, BYTES.subarray(1000), BYTES.subarray(7, BLOCK_BYTES + 7), BYTES.subarray(0, 99)];
  expect(await Promise.all(bodies.map(upload))).toEqual(bodies.map((bytes) => hash('md5', bytes)));
  expect(openBody).toHaveBeenCalledTimes(3);
});

it('keeps a written block until it is hashed, and passes the thread one block at a time if memory is scarce', async () => {
  const memory = new UploadMemory(2 * BLOCK_BYTES, BLOCK_BYTES, true);
  const hashed = Promise.withResolvers<string>();
  const [add, close] = [vi.fn(() => hashed.promise), vi.fn()];
  const blocks = blocksOf(BYTES, memory, { openBody: () => ({ add, close }) });
  await blocks.next();
  blocks.written();
  const second = blocks.next();
  expect([await stateOf(second), add.mock.calls.length]).toEqual(['pending', 1]);
  const other = memory.take(BLOCK_BYTES);
  expect(await stateOf(other)).toBe('pending');
  hashed.resolve('');
  await Promise.all([second, other]);
  await blocks.end();
  expect(close).toHaveBeenCalledOnce();
});

it('passes the thread two blocks while memory is plentiful, and keeps each until it is hashed', async () => {
  const memory = new UploadMemory(32 * BLOCK_BYTES, BLOCK_BYTES, true);
  const give = vi.spyOn(memory, 'give');
  const hashes = Array.from({ length: 4 }, () => Promise.withResolvers<string>());
  let added = 0;
  const openBody = () => ({ add: () => hashes[added++]!.promise, close: () => undefined });
  const blocks = blocksOf(Buffer.alloc(4 * BLOCK_BYTES), memory, { openBody });
  const first = await blocks.next();
  blocks.written();
  hashes[0]!.resolve('');
  await stateOf(hashes[0]!.promise);
  expect((await blocks.next()) === first).toBe(true);
  blocks.written();
  await blocks.next();
  blocks.written();
  const fourth = blocks.next();
  expect([await stateOf(fourth), added, give.mock.calls.length]).toEqual(['pending', 3, 1]);
  hashes[1]!.resolve('');
  await fourth;
  expect([added, give.mock.calls.length]).toEqual([4, 2]);
  hashes[2]!.resolve('of three blocks');
  hashes[3]!.resolve('of all blocks');
  expect([await blocks.next(), blocks.md5()]).toEqual([null, 'of all blocks']);
});
