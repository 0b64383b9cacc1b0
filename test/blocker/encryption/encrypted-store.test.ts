/** What the driver below an encrypted store sees. */
import { beforeEach, expect, it } from 'vitest';
import { encryptStore, type NodeStore, openMemoryStore } from '../../../src/blocker/index.ts';
import { MasterKey } from '../../../src/crypto/master-key.ts';
import {
  done,
  expectBytes,
  expectCode,
  generationOf,
  joined,
  owner,
  pattern,
  readOf,
  zeros,
} from '../../contract/store-support.ts';

const generation = generationOf(7);
const SECRET = new Uint8Array(Buffer.alloc(8192, 'a planted secret'));

let driver: NodeStore;
let store: NodeStore;
beforeEach(() => {
  driver = openMemoryStore();
  store = encryptStore(driver, new MasterKey());
});

const blockOf = (from: NodeStore, index: number, length = SECRET.length, of = generation) =>
  readOf(from.immutableObject(of, index), 0, length);

it('stores no plaintext, and no ciphertext twice', async () => {
  const volume = await owner(store);
  await done((waiter) => volume.object(generation, 0).create(0, SECRET, waiter));
  await done((waiter) => volume.object(generation, 1).createRanges([{ offset: 0, bytes: SECRET }], waiter));
  await store.writeBlock(generationOf(8), 0, SECRET);
  await store.writeBlock(generation, 2 ** 32, SECRET);
  await store.restoreBlock({ generation, index: 2 }, SECRET);
  for (const sequence of [1, 2]) await volume.writePage(generation, sequence, SECRET);
  await store.backups.writePart({ set: 1, part: 1 }, SECRET);
  const stored = await Promise.all([
    ...[0, 1, 2, 2 ** 32].map((index) => blockOf(driver, index)),
    blockOf(driver, 0, SECRET.length, generationOf(8)),
    ...[1, 2].map((sequence) => driver.readPage(generation, sequence)),
    driver.backups.readPart({ set: 1, part: 1 }),
  ]);
  const pieces = stored.flatMap((bytes) => Buffer.from(bytes!).toString('hex').match(/.{32}/g)!);
  expect(new Set(pieces).size).toBe(pieces.length);
  expect(Buffer.concat(stored as Uint8Array[]).includes('planted')).toBe(false);
});

it('gives a sector the same ciphertext in any write', async () => {
  const object = (await owner(store)).object(generation, 1);
  const data = pattern(1, 8192);
  await done((waiter) => object.create(0, data, waiter));
  const whole = await blockOf(driver, 1);
  for (let offset = 0; offset < 7168; offset += 512)
    await done((waiter) => object.write(offset, data.subarray(offset, offset + 1536), waiter));
  expectBytes(await blockOf(driver, 1), whole);
});

it('refuses to change a part of a sector', async () => {
  const object = (await owner(store)).object(generation, 1);
  await done((waiter) => object.create(0, SECRET, waiter));
  for (const change of [
    done((waiter) => object.write(1, pattern(1, 512), waiter)),
    done((waiter) => object.write(0, pattern(1, 511), waiter)),
    done((waiter) => object.zero(0, 16, waiter)),
    done((waiter) => object.createRanges([{ offset: 16, bytes: pattern(1, 512) }], waiter)),
  ].map((each) => expectCode(each, 'invalid-argument')))
    await change;
  expectBytes(await blockOf(store, 1), SECRET);
});

it('restores a block without changing an intact sector, in either encoding of zeros', async () => {
  const object = (await owner(store)).object(generation, 1);
  const plaintext = joined(pattern(1, 512), zeros(1536), pattern(2, 512));
  await done((waiter) => object.create(0, plaintext, waiter));
  await done((waiter) => object.zero(512, 512, waiter));
  const intact = await blockOf(driver, 1, 2560);
  await driver.restoreBlock(object, joined(intact.subarray(0, 1536), pattern(3, 1024)));
  await store.restoreBlock(object, plaintext);
  expectBytes(await blockOf(driver, 1, 2560), joined(intact.subarray(0, 1536), zeros(512), intact.subarray(2048)));
  expectBytes(await blockOf(store, 1, 2560), plaintext);
});

it('reports a page or a registry backup that was changed, moved or sealed with another key', async () => {
  await (await owner(store)).writePage(generation, 1, SECRET);
  const sealed = await driver.readPage(generation, 1);
  const below = await owner(driver, 2);
  await below.writePage(generation, 2, sealed);
  await below.writePage(generation, 3, SECRET);
  for (const sequence of [2, 3]) await expectCode(store.readPage(generation, sequence), 'corrupt');
  await expectCode(encryptStore(driver, new MasterKey()).readPage(generation, 1), 'corrupt');

  const name = { set: 1, part: 1 };
  await store.backups.writePart(name, SECRET);
  const part = (await driver.backups.readPart(name))!;
  for (const damaged of [part.subarray(0, -1), part.with(100, part[100]! ^ 1), joined(part, zeros(1)), zeros(0)]) {
    await driver.backups.writePart(name, damaged);
    await expectCode(store.backups.readPart(name), 'corrupt');
  }
});

it('repeats the ciphertext of a page only for the same name and content', () => {
  const master = new MasterKey();
  const saltOf = (name: string, content: Uint8Array) => master.encryptRepeatably(name, content).toString('hex', 8, 32);
  expect(master.encryptRepeatably('a', SECRET)).toEqual(master.encryptRepeatably('a', SECRET.slice()));
  expect(new Set([saltOf('a', SECRET), saltOf('b', SECRET), saltOf('a', SECRET.with(8000, 0))]).size).toBe(3);
});
