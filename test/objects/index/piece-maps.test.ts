/** The maps that the owner of the object index builds from pieces. */
import { beforeEach, expect, it, vi } from 'vitest';
import { PageCache, PagedTree } from '../../../src/mapper/index.ts';
import type { DiskMap, IndexCaller } from '../../../src/objects/calls.ts';
import { checksumsLength } from '../../../src/objects/core/hashes.ts';
import { BLOCK_BYTES, PAGE_PIECES, type Piece, zeroPiece } from '../../../src/objects/core/pieces.ts';
import { PieceLists } from '../../../src/objects/index/piece-lists.ts';
import { mapRanges, type ObjectRange } from '../../../src/objects/index.ts';
import { CONTAINER, OwnerCluster, type OwnerNode } from '../owner-cluster.ts';
import { settle, stateOf } from '../support.ts';

const MINUTE_MS = 60_000;

let cluster: OwnerCluster;
let a: OwnerNode;
const files = ((name, request) => a.owner.handle(name, request as never)) as IndexCaller;

beforeEach(async () => {
  cluster = new OwnerCluster();
  a = cluster.start('a');
  await a.createContainer();
});

/** Stores an object whose pieces have these block indexes. Null stands for zeros. */
async function store(name: string, indexes: readonly (number | null)[], lastBytes = BLOCK_BYTES) {
  const commit = await a.upload(name, { blocks: [] });
  const { upload, generation } = commit;
  const pieces = indexes.map((index, place): Piece => {
    const length = place === indexes.length - 1 ? lastBytes : BLOCK_BYTES;
    const checksums = Buffer.alloc(checksumsLength(length)).toString('base64');
    return index === null ? zeroPiece(length) : { length, block: { generation, index }, sha256: null, checksums };
  });
  const size = (pieces.length - 1) * BLOCK_BYTES + lastBytes;
  const isListed = pieces.length > 8;
  for (let at = 0; isListed && at < pieces.length; at += PAGE_PIECES) {
    const page = { offset: at * BLOCK_BYTES, pieces: pieces.slice(at, at + PAGE_PIECES) };
    await files('appendPieces', { account: CONTAINER.account, list: upload, generation, ...page });
  }
  await files('commit', { ...commit, size, ...(isListed ? { list: upload } : { pieces }) });
  return { key: { ...CONTAINER, name }, upload, start: 0, end: size };
}

/** Returns the index of the block object of each block. */
async function indexesOf(ranges: readonly ObjectRange[]): Promise<(number | null)[]> {
  const { root, size } = (await mapRanges(files, ranges)) as DiskMap;
  const tree = new PagedTree(cluster.store, root, new PageCache());
  const indexes: (number | null)[] = [];
  for (let block = 0; block * BLOCK_BYTES < size; block++) {
    await tree.load(block);
    indexes.push(tree.generationOf(block) === 0 ? null : tree.objectIndexOf(block));
  }
  return indexes;
}

const part = (range: ObjectRange, first: number, end: number) => ({
  ...range,
  start: first * BLOCK_BYTES,
  end: end * BLOCK_BYTES,
});
const begin = async (range: ObjectRange) =>
  (await files('mapPieces', { generation: null, offset: 0, ranges: [range], isLast: false })) as DiskMap;
const extend = ({ generation }: DiskMap, blocks: number, range: ObjectRange) =>
  files('mapPieces', { generation, offset: blocks * BLOCK_BYTES, ranges: [range], isLast: false });

it('a map joins listed pieces, inline ones and the blocks of version 0.3.0, in several requests', async () => {
  const listed = Array.from({ length: 4200 }, (_, place) => (place % 7 === 3 ? null : place % 100));
  const old = await a.upload('old');
  const blocks = [{ generation: old.generation, first: 40, count: 3 }];
  await files('commit', { ...old, size: 3 * BLOCK_BYTES, blocks });
  const oldRange = part({ key: { ...CONTAINER, name: 'old' }, upload: old.upload, start: 0, end: 0 }, 1, 3);
  const [large, small] = [await store('large', listed), await store('small', [5, null, 5], 100)];
  const repeated = Array.from({ length: 200 }, () => part(large, 130, 131));
  expect(await indexesOf([oldRange, large, ...repeated, small])).toEqual([
    41,
    42,
    ...listed,
    ...repeated.map(() => 30),
    5,
    null,
    5,
  ]);
});

it('a map is refused unless each piece is a whole block of the disk', async () => {
  const [full, short] = [await store('full', [0, 1]), await store('short', [0, 1], 512)];
  for (const ranges of [[short, full], [{ ...full, start: 512 }], [{ ...full, end: full.end - 512 }]])
    expect(await mapRanges(files, ranges)).toBe('uneven');
});

it('the generation is opened before an object is read, so a purge of its tombstone invalidates the map', async () => {
  const image = await store('image', [3]);
  for (let spare = 0; spare < 15; spare++) await files('openGeneration', {});
  const resume = a.calls.hold('openUploads');
  const map = mapRanges(files, [image]);
  await settle();
  await files('remove', { ...image.key, conditions: {} });
  resume();
  expect(await map).toBe('stale');

  const other = await store('other', [3, 4]);
  const begun = await begin(part(other, 0, 1));
  await files('giveUpGraves', {});
  expect(await extend(begun, 1, part(other, 1, 2))).toBe('stale');
});

it('a list that is dismantled meanwhile gives an error, not a shorter disk', async () => {
  const image = await store('image', Array(2 * PAGE_PIECES).fill(1));
  const pages = vi.spyOn(PieceLists.prototype, 'page').mockImplementationOnce(async (request) => {
    pages.mockRestore();
    const page = await files('pieces', request);
    await files('remove', { ...image.key, conditions: {} });
    cluster.clock.advance(1);
    await files('giveUpGraves', {});
    return page;
  });
  await expect(mapRanges(files, [image])).rejects.toMatchObject({ code: 'not-found' });
});

it('a range belongs to one upload, not to the object that replaces it', async () => {
  const first = await store('image', [3]);
  await store('image', [4]);
  expect(await mapRanges(files, [first])).toBe('stale');
});

it('a map is returned only when its pages are durable', async () => {
  const image = await store('image', [3]);
  const resume = a.calls.hold('sync');
  const map = mapRanges(files, [image]);
  expect(await stateOf(map)).toBe('pending');
  resume();
  expect(await map).toMatchObject({ size: BLOCK_BYTES });
});

it('a repeated part, or a new owner, ends a map', async () => {
  const image = await store('image', [3]);
  const first = await begin(image);
  expect(await extend(first, 1, image)).toHaveProperty('root');
  expect([await extend(first, 1, image), await extend(first, 2, image)]).toEqual(['stale', 'stale']);
  const second = await begin(image);
  cluster.expire(a);
  a = cluster.start('b');
  expect(await extend(second, 1, image)).toBe('stale');
});

it('each part keeps the generation open for another minute, but not for as long as a tombstone lives', async () => {
  const image = await store('image', [3]);
  const begun = await begin(image);
  let blocks = 1;
  for (; blocks < 100 && (await extend(begun, blocks, image)) !== 'stale'; blocks++) await cluster.run(MINUTE_MS / 2);
  expect(blocks).toBe(62);
});
