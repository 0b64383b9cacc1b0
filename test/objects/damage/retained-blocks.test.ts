/** What an upload by hashmap sends and reads of the object that it replaces. */
import { beforeEach, expect, it, vi } from 'vitest';
import { blockHash } from '../../../src/objects/core/hashes.ts';
import { BLOCK_BYTES } from '../../../src/objects/core/pieces.ts';
import { newPithos } from '../../gateway/swift/pithos.ts';
import { StoreFixture, sparse } from '../scrub/store.ts';

const SIZE = BLOCK_BYTES + 512;
const image = (first: string, second: string) => sparse(SIZE, { 0: first, [BLOCK_BYTES]: second });

let fixture: StoreFixture;
beforeEach(async () => {
  fixture = await StoreFixture.create();
});

/** Returns the blocks that each 409 has asked for. */
async function upload(texts: [string, string], query = ''): Promise<string[][]> {
  const hashes = texts.map((text) => blockHash(Buffer.from(text)));
  const hashmap = Buffer.from(JSON.stringify({ bytes: SIZE, hashes }));
  for (const rounds: string[][] = []; ; ) {
    const { status, body } = await fixture.request('PUT', `image?hashmap&format=json${query}`, hashmap);
    if (status === 201) return rounds;
    expect([status, rounds.length < 3]).toEqual([409, true]);
    rounds.push((JSON.parse(String(body)) as string[]).map((hash) => texts[hashes.indexOf(hash)]!));
    for (const text of rounds.at(-1)!)
      await fixture.request('POST', '?update', Buffer.from(text), { 'content-type': 'application/octet-stream' });
  }
}

const has = async (first: string, second: string) =>
  (await fixture.request('GET', 'image')).body.equals(image(first, second));
const verify = async () => JSON.parse(String((await fixture.request('GET', 'image?hashmap&verify')).body)).intact;

async function putSegments(boundary: number): Promise<void> {
  await fixture.put('part/1', image('a', 'b').subarray(0, boundary));
  await fixture.put('part/2', image('a', 'b').subarray(boundary));
  await fixture.put('image', Buffer.alloc(0), { 'x-object-manifest': 'box/part/' });
}

async function putSnapshot() {
  const snapshot = await fixture.snapshot('monday', SIZE, BLOCK_BYTES, { 0: 'a', 1: 'b' });
  await fixture.copySnapshot('image', snapshot);
  return snapshot;
}

it.each([
  ['an object', () => fixture.put('image', image('a', 'b')), false],
  ['an object of 0.3.0', () => fixture.putOld('image', image('a', 'b')), false],
  ['aligned segments', () => putSegments(BLOCK_BYTES), false],
  ['unaligned segments', () => putSegments(1000), true],
  ['the copy of a snapshot', putSnapshot, true],
])('one changed block of %s sends one block', async (_, put, isCopied) => {
  await put();
  await fixture.hashes('image');
  const [reads, writes] = [vi.spyOn(fixture.store, 'immutableObject'), vi.spyOn(fixture.store, 'writeBlock')];
  expect(await upload(['c', 'b'])).toEqual([['c']]);
  expect([new Set(reads.mock.calls.map(String)).size > 1, writes.mock.calls.length > 1]).toEqual([isCopied, isCopied]);
  expect(await has('c', 'b')).toBe(true);
});

it.each([
  ['the content is unchanged', 'a', '', [['b']]],
  ['the client asks for it', 'c', '&verify', [['c'], ['b']]],
])('verifies and heals retained blocks if %s', async (_, first, query, rounds) => {
  await fixture.put('image', image('a', 'b'));
  const block = (await fixture.blocks('image'))[1]!;
  await fixture.damage(block, 'x');
  expect(await upload([first, 'b'], query)).toEqual(rounds);
  expect(await has(first, 'b')).toBe(true);
  expect(blockHash((await fixture.world.core.data.healer.read(block))!)).toBe(blockHash(Buffer.from('b')));
});

it('gives nothing of a segment to a client that may read only the manifest', async () => {
  const { anna, bob } = await newPithos();
  await anna.request('PUT', 'demo/private');
  for (const name of ['a', 'b']) await anna.request('PUT', `demo/private/part/${name}`, {}, name);
  await anna.request('PUT', 'demo/box/image', { 'x-object-manifest': 'private/part/' }, '');
  await anna.request('POST', 'demo/box', { 'x-container-read': 'other', 'x-container-write': 'other' });
  await anna.request('GET', 'demo/box/image?hashmap&format=json');
  const hashmap = { bytes: SIZE, hashes: ['a', 'ab'].map((text) => blockHash(Buffer.from(text))) };
  expect(await bob.putHashmap('demo/box/image', hashmap)).toEqual(hashmap.hashes);
  expect(await anna.putHashmap('demo/box/image', hashmap)).toBe(201);
});

it('asks for a block on record in the first response', async () => {
  await fixture.put('image', image('a', 'b'));
  await fixture.damage((await fixture.blocks('image'))[1], null);
  expect(await verify()).toBe(false);
  expect(await upload(['c', 'b'])).toEqual([['c', 'b']]);
  expect(await verify()).toBe(true);
});

it.each([true, false])('copies no damaged block of a snapshot, and heals it (on record: %s)', async (isRecorded) => {
  const snapshot = await putSnapshot();
  await fixture.hashes('image');
  await fixture.damage(snapshot.block(1), 'x');
  if (isRecorded) expect(await verify()).toBe(false);
  expect(await upload(['a', 'b'])).toEqual([['b']]);
  expect([await has('a', 'b'), (await fixture.scrub()).damagedCount]).toEqual([true, 0]);
});
