/** Damage in an encrypted store, where blocks have whole sectors, zeros have two encodings, and pages are sealed. */
import { beforeEach, expect, it } from 'vitest';
import { isZero, SECTOR_BYTES } from '../../../src/base/index.ts';
import {
  encryptStore,
  type NodeStore,
  type ObjectName,
  openMemoryStore,
  storeCall,
} from '../../../src/blocker/index.ts';
import { MasterKey } from '../../../src/crypto/master-key.ts';
import { decodeHeader } from '../../../src/mapper/index.ts';
import { BLOCK_BYTES } from '../../../src/objects/core/pieces.ts';
import { DamagedIndex, isReportedLost } from '../repair/damaged-index.ts';
import { StoreFixture } from '../scrub/store.ts';

/** Large enough for deduplication. Sectors 1 and 2 are zeros, and the last one has four bytes. */
const IMAGE = Buffer.alloc((64 << 10) + 4, 'data').fill(0, SECTOR_BYTES, 3 * SECTOR_BYTES);
const STORED_BYTES = (64 << 10) + SECTOR_BYTES;

let driver: NodeStore;
let store: NodeStore;
beforeEach(() => {
  driver = openMemoryStore();
  store = encryptStore(driver, new MasterKey());
});

async function readCiphertext({ generation, index }: ObjectName): Promise<Buffer> {
  const bytes = Buffer.alloc(STORED_BYTES);
  await storeCall((waiter) => driver.immutableObject(generation, index).read(0, bytes, waiter));
  return bytes;
}

/** Stores the image with a clone of it, and then changes the ciphertext of its block. */
async function changedImage(change: (ciphertext: Buffer) => Uint8Array) {
  const fixture = await StoreFixture.create(store);
  await fixture.put('image', IMAGE);
  const block = (await fixture.blocks('image'))[0]!;
  await fixture.snapshot('clone', BLOCK_BYTES, BLOCK_BYTES, { 0: block });
  const original = await readCiphertext(block);
  await driver.restoreBlock(block, change(Buffer.from(original)));
  const scrub = async () => (await fixture.scrub()).damaged.map(({ name }) => name);
  return { fixture, block, original, scrub };
}

const flip = (at: number) => (bytes: Buffer) => bytes.fill(bytes[at]! ^ 1, at, at + 1);
const zeroSectors = (bytes: Buffer) => [0, 1, 2, 3].filter((n) => isZero(bytes.subarray(n * 512, (n + 1) * 512)));

it('a hole in the place of encrypted zeros is no damage, and the block is still shared', async () => {
  const { fixture, block, original, scrub } = await changedImage((bytes) => bytes.fill(0, 512, 1024));
  expect(zeroSectors(original)).toEqual([]);
  expect(await scrub()).toEqual([]);
  await fixture.put('copy', IMAGE);
  expect(await fixture.blocks('copy')).toEqual([block]);
});

it.each<[string, (bytes: Buffer) => Uint8Array, number[]]>([
  ['a flipped bit in data', flip(7), []],
  ['a flipped bit in encrypted zeros', flip(600), [1]],
  ['a hole in the place of data', (bytes) => bytes.fill(0, 0, 512), []],
  ['a truncation within a sector', (bytes) => bytes.subarray(0, 1100), [2]],
  ['a truncation to the length of the plaintext', (bytes) => bytes.subarray(0, IMAGE.length), []],
])('the scrub finds %s, and an upload heals it', async (_, damage, holes) => {
  const { fixture, block, original, scrub } = await changedImage(damage);
  expect(await scrub()).toEqual(['/demo/box/image', 'clone']);
  await fixture.put('copy', IMAGE);
  expect(await scrub()).toEqual([]);
  expect((await fixture.request('GET', 'image')).body).toEqual(IMAGE);
  for (const sector of holes) original.fill(0, sector * SECTOR_BYTES, (sector + 1) * SECTOR_BYTES);
  expect(await readCiphertext(block)).toEqual(original);
});

it('damaged padding affects neither the object, nor a longer one with the same block hash', async () => {
  const { fixture, scrub } = await changedImage(flip(STORED_BYTES - 1));
  expect((await fixture.request('GET', 'image')).body).toEqual(IMAGE);
  const longer = Buffer.concat([IMAGE, Buffer.alloc(SECTOR_BYTES)]);
  await fixture.put('longer', longer);
  expect([(await fixture.request('GET', 'longer')).body, await scrub()]).toEqual([longer, []]);
});

async function createIndex() {
  const index = await DamagedIndex.create(30, store);
  const { root } = decodeHeader(index.log.header!, index.cluster.record.id).header;
  return { index, root: root! };
}

it('a page of the object index that fails its authentication names the repair', async () => {
  const { index, root } = await createIndex();
  index.restart();
  index.bytesOf(root)[40]! ^= 1;
  await expect(index.node.stat(index.names[0]!)).rejects.toMatchObject({
    code: 'corrupt',
    hint: expect.stringContaining('objects repair'),
  });
  expect(isReportedLost(await index.repair(), index.names[0]!)).toBe(true);
  await index.expectObjects([]);
});

it('the search for a lost root skips a page that fails its authentication', async () => {
  const { index, root } = await createIndex();
  index.restart();
  await (await driver.takeOver(99 as never, 1 as never, true)).store.writePage(
    (root.generation + 99) as never,
    1,
    Buffer.alloc(100, 'damaged'),
  );
  index.log.header = null;
  expect(await index.repair()).toMatchObject({ repaired: true, lost: [] });
  await index.expectObjects(index.names);
});
