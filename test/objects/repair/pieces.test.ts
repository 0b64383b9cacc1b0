/** Checks and repairs of piece lists and the hash index. */
import { expect, it } from 'vitest';
import { bareEntry } from '../../../src/objects/codec.ts';
import { hashKey, listKey, objectKey, pageKey, unheldKey } from '../../../src/objects/core/keys.ts';
import { hashEntry, hashOf, listEntry } from '../../../src/objects/piece-codec.ts';
import { CONTAINER } from '../owner-cluster.ts';
import { DamagedIndex, entriesOf, tamper } from './damaged-index.ts';

const LENGTH = 64 << 10;
const SIZE = 3 * LENGTH;
const hashFor = (place: number) => `0${place}`.repeat(32);
const keyOf = (name: string) => ({ ...CONTAINER, name });
const entriesIn = async (index: DamagedIndex, letters: string) =>
  (await entriesOf(index)).filter(({ key }) => letters.includes(String.fromCharCode(key[0]!)));

/** The objects `large` and `copy` name the list `L`, which has three pages of one piece. */
async function withList() {
  const index = await DamagedIndex.create(0);
  const { owner } = index.node;
  const upload = await index.node.upload('large', { blocks: [], list: 'L', size: SIZE });
  const { generation } = upload;
  for (const place of [0, 1, 2]) {
    const piece = {
      length: LENGTH,
      block: { generation, index: place },
      sha256: hashFor(place),
      checksums: 'AAAAAAAAAAA=',
    };
    await owner.handle('appendPieces', {
      account: 'demo',
      list: 'L',
      generation,
      offset: place * LENGTH,
      pieces: [piece],
    });
  }
  expect(await index.check(), 'a draft is no damage').toMatchObject({ ok: true });
  await owner.handle('commit', upload);
  const copy = { from: keyOf('large'), fromConditions: {}, contentType: null, isFresh: false };
  await owner.handle('copy', { ...upload, name: 'copy', upload: 'copy', ...copy });
  expect(await index.check()).toMatchObject({ ok: true, objects: 2 });
  return index;
}

it('restores wrong counts exactly', async () => {
  const index = await withList();
  const before = await entriesIn(index, 'hlt');
  const hash = hashOf(before[0]!)!;
  await tamper(index, [
    listEntry(listKey('L'), { account: 'demo', size: SIZE, holders: 1, generation: null }),
    bareEntry(unheldKey('absent')),
    hashEntry(before[0]!.key, { ...hash, pieces: 2 }),
    hashEntry(hashKey(hashFor(9), 'demo'), hash),
  ]);
  expect(await index.repair()).toMatchObject({ problemCount: 4, lost: [] });
  expect(await entriesIn(index, 'hlt')).toEqual(before);
});

it('rebuilds the first record of a list from its pages and holders', async () => {
  const index = await withList();
  const before = await entriesIn(index, 'l');
  await tamper(index, [], [listKey('L')]);
  expect(await index.repair()).toMatchObject({ ok: false, lost: [] });
  expect(await entriesIn(index, 'l')).toEqual(before);
  expect(await index.check()).toMatchObject({ ok: true });
});

it.each([1, 2, 3])('names the objects that have lost page %i, and keeps their other pages', async (page) => {
  const index = await withList();
  await tamper(index, [], [pageKey('L', page * LENGTH)]);
  const { lost } = await index.repair();
  expect(lost.map(({ from }) => from)).toEqual(['demo/box/copy', 'demo/box/large']);
  expect(await index.check()).toMatchObject({ ok: true, objects: 2 });
  const pageAt = (offset: number) => index.node.owner.handle('pieces', { list: 'L', offset });
  await expect(pageAt(page * LENGTH - 1)).rejects.toMatchObject({ code: 'not-found' });
  expect(await pageAt((page * LENGTH) % SIZE)).toMatchObject({ start: (page * LENGTH) % SIZE });
});

it.each([[[]], [[listKey('L')]]])('frees a list whose holders are lost (also lost: %j)', async (more) => {
  const index = await withList();
  await tamper(index, [], [objectKey(keyOf('large')), objectKey(keyOf('copy')), ...more]);
  await index.repair();
  await index.node.owner.handle('keepGenerations', { generations: [], released: [...index.cluster.record.uploads!] });
  await index.checkpoint();
  expect(await entriesIn(index, 'hlt')).toEqual([]);
});
