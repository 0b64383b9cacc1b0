import { expect, test } from 'vitest';
import { EMPTY, type Generation } from '../../../src/base/index.ts';
import { storeBlocks } from '../../../src/objects/data/store-blocks.ts';
import { settle } from '../support.ts';

/** Starts an upload with three writes in flight. */
async function upload(blocks: number) {
  const writes = Array.from({ length: blocks }, () => Promise.withResolvers<string>());
  const state = { released: 0, recorded: [] as string[], outcome: null as unknown };
  let received = 1;
  const body = { next: async () => (received++ < blocks ? EMPTY : null), written: () => void state.released++ };
  const sink = {
    write: ({ index }: { index: number }) => writes[index]!.promise,
    record: async (name: string) => void state.recorded.push(name),
  };
  const end = (outcome: unknown) => Object.assign(state, { outcome });
  storeBlocks({ generation: 1 as Generation, index: 0 }, EMPTY, body, sink, () => 3).then(end, end);
  await settle();
  return { writes, state };
}

test('blocks are released and recorded in order, although their writes end in another', async () => {
  const { writes, state } = await upload(3);
  writes[2]!.resolve('c');
  writes[1]!.resolve('b');
  await settle();
  expect(state).toEqual({ released: 0, recorded: [], outcome: null });
  writes[0]!.resolve('a');
  await settle();
  expect(state).toEqual({ released: 3, recorded: ['a', 'b', 'c'], outcome: 3 });
});

test.each([3, 5])(
  'a failed write of one of %i blocks waits for the others, and records no later one',
  async (blocks) => {
    const { writes, state } = await upload(blocks);
    writes[0]!.reject('full');
    writes[1]!.resolve('b');
    await settle();
    expect(state.outcome).toBeNull();
    writes[2]!.resolve('c');
    await settle();
    expect(state).toEqual({ released: 3, recorded: [], outcome: 'full' });
  },
);
