/** Hashmaps that are computed from the data: of snapshots, of objects of version 0.3.0, and of uneven objects. */
import { createHash } from 'node:crypto';
import { beforeEach, describe, expect, it } from 'vitest';
import { ArchipelagoError } from '../../../src/base/index.ts';
import { AccountOverload } from '../../../src/objects/account-overload.ts';
import { PAGE_HASHES } from '../../../src/objects/core/hashmaps.ts';
import { BLOCK_BYTES, type NewPiece, ZERO_HASH, zeroPiece } from '../../../src/objects/core/pieces.ts';
import { collect, keyOf, MIB, StoreFixture, sparse } from '../scrub/store.ts';

const FULL = new ArchipelagoError('no-space', 'the store is full');
/** Of a block that has this text at an offset, and zeros elsewhere. */
const hashOf = (text: string, offset = 0) =>
  createHash('sha256').update(Buffer.alloc(offset)).update(text).digest('hex');

let fixture: StoreFixture;
beforeEach(async () => {
  fixture = await StoreFixture.create();
});

describe('a snapshot', () => {
  it.each([
    ['smaller', 64 << 10, { 1: 'a', 130: 'b' }, [hashOf('a', 64 << 10), ZERO_HASH, hashOf('b', 128 << 10)]],
    ['equal', BLOCK_BYTES, { 0: 'a', 2: 'b' }, [hashOf('a'), ZERO_HASH, hashOf('b')]],
    ['larger', 2 * BLOCK_BYTES, { 1: 'b' }, [ZERO_HASH, ZERO_HASH, hashOf('b')]],
  ])('with %s blocks is hashed in blocks of 4 MiB', async (_, blockSizeBytes, blocks, expected) => {
    const snapshotMap = await fixture.snapshot('monday', 9 * MIB, blockSizeBytes, blocks);
    expect(await fixture.hashesOf({ snapshotMap })).toEqual(expected);
  });

  it('stores only the pages with data, and no block location', async () => {
    const last = 3 * PAGE_HASHES;
    const snapshotMap = await fixture.snapshot('monday', last * BLOCK_BYTES + 512, BLOCK_BYTES, {
      5: 'a',
      [last]: 'b',
    });
    const expected = new Array(last + 1).fill(ZERO_HASH).with(5, hashOf('a')).with(last, hashOf('b'));
    expect(await fixture.hashesOf({ snapshotMap })).toEqual(expected);
    expect(fixture.entries('m').map(({ blocks }) => blocks)).toEqual([[], []]);
    fixture.reads = 0;
    expect(await fixture.hashesOf({ snapshotMap })).toEqual(expected);
    expect(fixture.reads).toBe(0);
  });

  it('is read once for concurrent requests, and keeps its first hashes after damage', async () => {
    const snapshotMap = await fixture.snapshot('monday', MIB, BLOCK_BYTES, { 0: 'a' });
    await Promise.all([fixture.hashesOf({ snapshotMap }), fixture.hashesOf({ snapshotMap })]);
    expect(fixture.reads).toBe(1);
    const late = { subject: snapshotMap, page: 0, hashes: [hashOf('damaged')] };
    expect(await fixture.index.storeHashmapPage(late)).toEqual([hashOf('a')]);
    expect(await fixture.hashesOf({ snapshotMap })).toEqual([hashOf('a')]);
  });

  it('never gets the hashes of another snapshot with its id', async () => {
    const first = await fixture.snapshot('monday', MIB, BLOCK_BYTES, { 0: 'a' });
    const second = { ...(await fixture.snapshot('monday', MIB, BLOCK_BYTES, { 0: 'b' })), id: first.id };
    await fixture.hashesOf({ snapshotMap: first });
    expect(await fixture.hashesOf({ snapshotMap: second })).toEqual([hashOf('b')]);
  });

  it('stores nothing if a block is missing or the store is full', async () => {
    const broken = await fixture.snapshot('monday', MIB, 64 << 10, { 0: 'a', 1: 'b' });
    await fixture.damage(broken.block(1), null);
    await expect(fixture.hashesOf({ snapshotMap: broken })).rejects.toMatchObject({ code: 'corrupt' });
    fixture.fill(FULL);
    const snapshotMap = await fixture.snapshot('tuesday', MIB, BLOCK_BYTES, { 0: 'a' });
    expect(await fixture.hashesOf({ snapshotMap })).toEqual([hashOf('a')]);
    expect(fixture.entries('m')).toEqual([]);
  });

  it('loses its hashes with the last snapshot that has its map', async () => {
    const snapshotMap = await fixture.snapshot('monday', MIB, BLOCK_BYTES, { 0: 'a' });
    await fixture.hashesOf({ snapshotMap });
    await fixture.index.hashmaps.removeOrphans(async () => [{ ...snapshotMap, name: '/files/1/2' }]);
    expect(fixture.entries('m')).toHaveLength(1);
    await fixture.index.hashmaps.removeOrphans(async () => [{ ...snapshotMap, kind: 'volume' }]);
    expect(fixture.entries('m')).toEqual([]);
  });
});

describe('an object of version 0.3.0', () => {
  const CONTENT = sparse(2 * BLOCK_BYTES + MIB, { 0: 'a', [2 * BLOCK_BYTES]: 'b' });
  const HASHES = [hashOf('a'), ZERO_HASH, hashOf('b')];

  it('is converted to verified pieces, with no change that clients see', async () => {
    await fixture.putOld('old', CONTENT);
    const [{ blocks, ...before }, [first]] = [await fixture.record('old'), await fixture.blocks('old')];
    fixture.clock.advance(5000);
    expect(await fixture.hashes('old')).toEqual(HASHES);
    expect(await fixture.record('old')).toMatchObject({ ...before, blocks: [], merkle: expect.any(String) });
    expect(fixture.entries('h')).toHaveLength(2);
    expect(fixture.entries('g')[0]?.blocks, 'a download in flight can finish').toEqual(blocks);
    expect((await fixture.request('GET', 'old')).body.equals(CONTENT)).toBe(true);
    await fixture.damage(first, 'x');
    await expect(collect(fixture.world.core.data.read(await fixture.record('old'), 0, 1))).rejects.toMatchObject({
      code: 'corrupt',
    });
    await fixture.request('DELETE', 'old');
    fixture.clock.advance(1);
    await fixture.index.tombstones.releaseData(fixture.clock.nowMs());
    expect(fixture.world.table.entries.flatMap((entry) => entry.blocks)).toEqual([]);
  });

  it('is not converted if it is damaged', async () => {
    await fixture.putOld('old', Buffer.from('content'));
    await fixture.damage((await fixture.blocks('old'))[0], 'contend');
    const record = await fixture.record('old');
    await expect(fixture.hashesOf({ record, bytes: record.size })).rejects.toMatchObject({ code: 'corrupt' });
    expect(await fixture.record('old')).toEqual(record);
  });

  it('is hashed but not converted on a full store', async () => {
    await fixture.putOld('old', Buffer.from('content'));
    fixture.fill(FULL);
    expect(await fixture.hashes('old')).toEqual([hashOf('content')]);
    expect((await fixture.record('old')).merkle).toBeUndefined();
  });

  it('does not replace the object that has taken its name meanwhile', async () => {
    await fixture.putOld('old', Buffer.from('first'));
    const record = await fixture.record('old');
    await fixture.putOld('old', Buffer.from('other'));
    const replaced = await fixture.record('old');
    const { hashmaps } = fixture.world.core.data;
    expect(await collect(hashmaps.of(keyOf('old'), { record } as never))).toEqual([hashOf('first')]);
    expect(await fixture.record('old')).toEqual(replaced);
  });
});

/** Commits the pieces of other objects and zeros as one object. */
async function assemble(name: string, parts: readonly (string | number)[], { isHashed = true } = {}): Promise<void> {
  const { data } = fixture.world.core;
  const pieces: NewPiece[] = [];
  for (const part of parts) {
    if (typeof part === 'number') pieces.push(zeroPiece(part));
    else {
      const holder = Buffer.from(`odemo\0box\0${part}`).toString('base64');
      const [piece] = await collect(data.reader.pieces(await fixture.record(part), holder));
      pieces.push({ ...piece!, ...(!isHashed && { sha256: null }) });
    }
  }
  const attributes = { etag: `${name}-2`, contentType: '', headers: {}, deleteAt: null, conditions: {} };
  await data.assemble('demo', pieces, (content) => fixture.index.commit({ ...keyOf(name), ...content, ...attributes }));
}

it('a piece list without hashes is replaced by one with hashes', async () => {
  await fixture.put('part', Buffer.from('a'));
  await assemble('plain', [...new Array(8).fill(BLOCK_BYTES), 'part'], { isHashed: false });
  expect(await fixture.hashes('plain')).toEqual([...new Array(8).fill(ZERO_HASH), hashOf('a')]);
  expect(await fixture.record('plain')).toMatchObject({ etag: 'plain-2', merkle: expect.any(String) });
  fixture.clock.advance(1);
  await fixture.index.tombstones.releaseData(fixture.clock.nowMs());
  await fixture.index.lists.dismantleUnheld();
  expect(fixture.entries('l'), 'one list with one page').toHaveLength(2);
  expect((await fixture.request('GET', 'plain', undefined, { range: 'bytes=-1' })).body.toString()).toBe('a');
});

it('the hashmap of an uneven object is stored until the object is gone', async () => {
  await fixture.put('part', Buffer.from('a'));
  await assemble('uneven', [3, 'part', BLOCK_BYTES - 4, 'part']);
  expect(await fixture.hashes('uneven')).toEqual([hashOf('a', 3), hashOf('a')]);
  await fixture.index.hashmaps.removeOrphans(async () => []);
  fixture.reads = 0;
  expect(await fixture.hashes('uneven')).toEqual([hashOf('a', 3), hashOf('a')]);
  expect(fixture.reads).toBe(0);
  await assemble('uneven', [2, 'part', BLOCK_BYTES - 3, 'part']);
  expect(await fixture.hashes('uneven'), 'with the same ETag and size').toEqual([hashOf('a', 2), hashOf('a')]);
  await fixture.index.hashmaps.removeOrphans(async () => []);
  expect(fixture.entries('m')).toHaveLength(1);
});

it("an account's computations leave room for other accounts, and its excess is refused", async () => {
  const store = Promise.withResolvers<void>();
  let stalled = 0;
  const hashesOf = (account: string, name: string) => {
    async function* read() {
      if (account === 'busy') {
        stalled++;
        await store.promise;
      }
      yield Buffer.from('a');
    }
    const object = { bytes: 1, etag: '', read } as never;
    return collect(fixture.world.core.data.hashmaps.of({ ...keyOf(name), account }, object));
  };
  const backlog = Array.from({ length: 32 }, (_, place) => hashesOf('busy', String(place)));
  await expect(hashesOf('busy', 'excess')).rejects.toBeInstanceOf(AccountOverload);
  expect(await hashesOf('quiet', 'a')).toEqual([hashOf('a')]);
  expect(stalled).toBe(16);
  store.resolve();
  expect(await Promise.all(backlog)).toEqual(new Array(32).fill([hashOf('a')]));
});

describe('a large object', () => {
  const putDynamic = () => fixture.put('large', Buffer.alloc(0), { 'x-object-manifest': 'box/segment' });

  it('has the hashes of its segments if they end at block boundaries', async () => {
    await fixture.put('segment1', sparse(BLOCK_BYTES, { 0: 'a' }));
    await fixture.put('segment2', Buffer.from('b'));
    await putDynamic();
    expect(await fixture.hashes('large')).toEqual([hashOf('a'), hashOf('b')]);
    expect([fixture.reads, fixture.entries('m')]).toEqual([0, []]);
  });

  it('otherwise has a stored hashmap, which follows its segments', async () => {
    for (const text of ['a', 'b']) await fixture.put(`segment-${text}`, Buffer.from(text));
    await putDynamic();
    expect(await fixture.hashes('large')).toEqual([hashOf('ab')]);
    await fixture.put('segment-b', Buffer.from('c'));
    expect(await fixture.hashes('large')).toEqual([hashOf('ac')]);
    await fixture.index.hashmaps.removeOrphans(async () => []);
    expect(fixture.entries('m')).toHaveLength(1);
  });

  it('has no hashmap once a segment of its static manifest has changed', async () => {
    for (const text of ['a', 'b']) await fixture.put(text, Buffer.from(text));
    const manifest = JSON.stringify([{ path: 'box/a' }, { path: 'box/b' }]);
    await fixture.put('large?multipart-manifest=put', Buffer.from(manifest));
    expect(await fixture.hashes('large')).toEqual([hashOf('ab')]);
    await fixture.put('b', Buffer.from('c'));
    await expect(fixture.hashes('large')).rejects.toThrow();
  });
});
