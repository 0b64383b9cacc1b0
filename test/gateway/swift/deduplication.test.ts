/** Objects as pieces, through the Swift handler: zeros, shared blocks, piece lists and damaged blocks. */
import { beforeEach, describe, expect, it } from 'vitest';
import { type Generation, nextTurn } from '../../../src/base/index.ts';
import type { ObjectName } from '../../../src/blocker/index.ts';
import { BLOCK_BYTES, CHECKSUM_BYTES, PAGE_PIECES, zeroPiece } from '../../../src/objects/core/pieces.ts';
import { stateOf, TestClock } from '../../objects/support.ts';
import { type RequestHeaders, send } from './client.ts';
import { newWorld, signedIn, type World } from './world.ts';

const tokens = await signedIn();
const DATA = Buffer.alloc(3 * CHECKSUM_BYTES + 11, 'not periodic in 128 KiB');
const LISTED = Buffer.alloc(8 * BLOCK_BYTES + 5);
for (const block of [0, 2, 3, 8]) LISTED.write(block === 0 ? 'first' : 'other', block * BLOCK_BYTES);

let world: World;
let clock: TestClock;
let isOpen: boolean;

const request = (method: string, path: string, body?: Uint8Array, headers: RequestHeaders = {}) =>
  send(
    world.swift,
    { method, path, headers, ...(body && { body }) },
    { 'x-auth-token': tokens[path.startsWith('demo') ? 'anna' : 'bob']! },
  );
const put = async (path: string, body?: Uint8Array, headers?: RequestHeaders) =>
  expect((await request('PUT', path, body, headers)).status).toBe(201);
const expectContent = async (path: string, content: Buffer) =>
  expect((await request('GET', path)).body.equals(content), path).toBe(true);

/** The blocks that GC would keep. */
function keptBlocks(): ObjectName[] {
  const names = world.table.entries
    .flatMap(({ blocks }) => blocks)
    .flatMap(({ generation, first, count }) =>
      Array.from({ length: count }, (_, at) => ({ generation, index: first + at })),
    );
  return [...new Map(names.map((name) => [`${name.generation}/${name.index}`, name])).values()];
}

const keysOf = (letters: string) =>
  world.table.entries.filter(({ key }) => letters.includes(String.fromCharCode(key[0]!)));

async function purgeTombstones(): Promise<void> {
  clock.advance(1);
  await world.objects.tombstones.releaseData(clock.nowMs());
  await world.objects.lists.dismantleUnheld();
}

async function overwrite(block: ObjectName, bytes: Uint8Array | null): Promise<void> {
  await world.blockStore.remove('object', [block]);
  if (bytes !== null) await world.blockStore.writeBlock(block.generation, block.index, bytes);
}

function flipped(at: number): Buffer {
  const bytes = Buffer.from(DATA);
  bytes[at]! ^= 1;
  return bytes;
}

beforeEach(async () => {
  [clock, isOpen] = [new TestClock(), true];
  world = newWorld(clock, { isOpen: () => isOpen });
  await put('demo/box');
  await put('other/box', undefined, { 'x-container-write': 'demo' });
});

describe('deduplication', () => {
  it('stores the same content once for two accounts, until the last holder is gone', async () => {
    for (const path of ['demo/box/a', 'demo/box/b', 'other/box/c']) await put(path, DATA);
    expect(keptBlocks()).toHaveLength(1);
    for (const path of ['demo/box/a', 'demo/box/b']) await request('DELETE', path);
    await purgeTombstones();
    expect([keptBlocks().length, keysOf('h').length]).toEqual([1, 1]);
    await expectContent('other/box/c', DATA);
    await request('DELETE', 'other/box/c');
    await purgeTombstones();
    expect([keptBlocks(), keysOf('h')]).toEqual([[], []]);
  });

  it('stores no zeros and no repeated block of a list, which copies in both accounts share', async () => {
    await put('demo/box/a', LISTED);
    expect(keptBlocks()).toHaveLength(3);
    for (const account of ['demo', 'other']) {
      const headers = { destination: 'box/copy', 'destination-account': `AUTH_${account}` };
      expect((await request('COPY', 'demo/box/a', undefined, headers)).status).toBe(201);
    }
    await request('DELETE', 'demo/box/a');
    await purgeTombstones();
    expect([keptBlocks().length, keysOf('l').length]).toEqual([3, 4]);
    const range = { range: `bytes=${3 * BLOCK_BYTES - 2}-${3 * BLOCK_BYTES + 5}` };
    expect((await request('GET', 'demo/box/copy', undefined, range)).body.toString()).toBe('\0\0other\0');
    await expectContent('other/box/copy', LISTED);
    for (const account of ['demo', 'other']) await request('DELETE', `${account}/box/copy`);
    await purgeTombstones();
    expect([keptBlocks(), keysOf('hlt')]).toEqual([[], []]);
  });

  it.each([
    ['an object', DATA, 1],
    ['a list', LISTED, 3],
  ])('stores concurrent first uploads of %s once', async (_, content, blocks) => {
    world.table.delay = nextTurn;
    await Promise.all(['demo/box/a', 'demo/box/b', 'other/box/c'].map((path) => put(path, content)));
    expect(keptBlocks()).toHaveLength(blocks);
    await expectContent('other/box/c', content);
  });

  it('waits only briefly for an upload of the same content that has failed', async () => {
    expect((await request('PUT', 'demo/box/a', DATA, { etag: '0'.repeat(32) })).status).toBe(422);
    const second = put('demo/box/a', DATA);
    expect(await stateOf(second)).toBe('pending');
    clock.advance(2000);
    await second;
  });

  it('keeps its own block if the stored one loses its holder before the commit', async () => {
    await put('demo/box/a', DATA);
    const [stored] = keptBlocks();
    const commit = world.objects.commit.bind(world.objects);
    world.objects.commit = async (...args) => {
      await request('DELETE', 'demo/box/a');
      await purgeTombstones();
      await overwrite(stored!, null);
      return commit(...args);
    };
    await put('other/box/b', DATA);
    await expectContent('other/box/b', DATA);
  });

  it.each([
    ['a flipped bit', flipped(DATA.length - 1)],
    ['a truncated block', DATA.subarray(0, 4096)],
    ['a missing block', null],
  ])('does not spread %s, and a new upload heals all its objects', async (_, damaged) => {
    await put('demo/box/a', DATA);
    await put('other/box/b', DATA);
    await overwrite(keptBlocks()[0]!, damaged);
    expect((await request('GET', 'other/box/b')).status).toBe(500);
    await put('other/box/b', DATA);
    await expectContent('other/box/b', DATA);
    await expectContent('demo/box/a', DATA);
    await purgeTombstones();
    expect(keptBlocks()).toHaveLength(1);
  });
});

it('a range is verified, and one beside the damage is served', async () => {
  await put('demo/box/a', DATA);
  await overwrite(keptBlocks()[0]!, flipped(CHECKSUM_BYTES + 7));
  const get = (first: number, last: number) =>
    request('GET', 'demo/box/a', undefined, { range: `bytes=${first}-${last}` });
  expect((await get(CHECKSUM_BYTES + 7, CHECKSUM_BYTES + 7)).status).toBe(500);
  expect((await get(CHECKSUM_BYTES - 1, CHECKSUM_BYTES)).status).toBe(500);
  expect(world.core.data.reader.mismatches).toBe(2);
  expect((await get(5, CHECKSUM_BYTES - 1)).body.equals(DATA.subarray(5, CHECKSUM_BYTES))).toBe(true);
  expect((await get(2 * CHECKSUM_BYTES + 1, DATA.length)).body.equals(DATA.subarray(2 * CHECKSUM_BYTES + 1))).toBe(
    true,
  );
});

describe('a draft', () => {
  const ids = { account: 'demo', list: 'draft', generation: 1 as Generation };
  const page = Array.from({ length: PAGE_PIECES }, () => zeroPiece(1));
  const append = (offset: number) => world.objects.appendPieces({ ...ids, offset, pieces: page });
  const commit = (size: number, account = 'demo') =>
    world.objects.commit({
      ...{ ...ids, account, container: 'box', name: 'a', upload: 'draft', conditions: {}, headers: {}, deleteAt: null },
      ...{ size, blockBytes: BLOCK_BYTES, blocks: [], etag: 'tag-2', contentType: 'a/b' },
    });

  it('takes its pages in order and once, and is committed only whole and in its own account', async () => {
    expect(await append(PAGE_PIECES)).toEqual({ refused: 'closed' });
    for (const offset of [0, 0, PAGE_PIECES, 0]) expect(await append(offset)).toBeNull();
    await world.objects.lists.dismantleUnheld();
    expect(await commit(3 * PAGE_PIECES)).toEqual({ refused: 'closed' });
    expect(await commit(2 * PAGE_PIECES, 'other')).toEqual({ refused: 'closed' });
    expect(await commit(2 * PAGE_PIECES)).toMatchObject({ etag: 'tag-2' });
    expect(await append(2 * PAGE_PIECES)).toEqual({ refused: 'closed' });
    await expectContent('demo/box/a', Buffer.alloc(2 * PAGE_PIECES));
  });

  it('that has begun to lose pages is refused, even by an owner that finds its generation open again', async () => {
    await append(0);
    isOpen = false;
    let changes = 0;
    world.table.fault = () => (++changes === 3 ? 'fails' : 'none');
    await expect(world.objects.lists.dismantleUnheld()).rejects.toMatchObject({ code: 'unavailable' });
    expect(keysOf('l')).toHaveLength(1);
    isOpen = true;
    expect(await commit(PAGE_PIECES)).toEqual({ refused: 'closed' });
    await world.objects.lists.dismantleUnheld();
    expect(keysOf('lt')).toEqual([]);
  });
});
