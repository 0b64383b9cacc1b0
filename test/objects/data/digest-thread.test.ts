import { expect, it } from 'vitest';
import { digestOf } from '../../../src/objects/core/hashes.ts';
import { DigestThread } from '../../../src/objects/data/digest-thread.ts';

it('gives each of many concurrent blocks its own digest, also when slots are reused', async () => {
  const thread = new DigestThread();
  for (const round of [0, 1]) {
    const blocks = Array.from({ length: 7 }, (_, at) =>
      Buffer.alloc((300 - at) << 10).fill(at + 1 + 8 * round, 0, 9999),
    );
    const digests = blocks.map((block, at) => thread.digest(block, at !== 2));
    expect(digests.filter((digest) => digest instanceof Promise)).toHaveLength(4);
    expect(await Promise.all(digests)).toEqual(blocks.map((block, at) => digestOf(block, at !== 2)));
  }
});
