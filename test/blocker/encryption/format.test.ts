/**
 * The bytes of an encrypted store. The expected values come from Python's `cryptography` and docs/reference/formats.md.
 * Never update them: a change that fails here makes existing stores unreadable.
 */
import { hash } from 'node:crypto';
import { expect, it } from 'vitest';
import type { Epoch, Generation, VolumeId } from '../../../src/base/index.ts';
import { encryptStore, openMemoryStore, storeCall } from '../../../src/blocker/index.ts';
import { decodeSuperblock, encodeSuperblock } from '../../../src/blocker/superblock.ts';
import { openSlot } from '../../../src/crypto/key-slots.ts';
import { MasterKey } from '../../../src/crypto/master-key.ts';

const KEY_ID = '8adc89f941958303';
const SUPERBLOCK = `{"format":"archipelago-store","version":3,"clusterId":"c","incarnation":0,"keyId":"${KEY_ID}"}\n`;
const SLOT =
  'CQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQlBUkMyAAAAIAgICAgICAgICAgICAgICAgI' +
  'CAgICAgICPuh12wxDIz8E6uXwlGEa3jMeC4xs1Dge0Y8mlpDvaXlTeYsaySIBT+TozaC8lp/pQ==';
const PAGE = 'QVJDMgAAAARQFKTS/CKghnz1iZdltZFDcnpBBokx85sDu3XmkEvbP3+g6Z+JIBB/bB6VAw==';
const BACKUP_PART = 'QVJDMgAAAAQHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwevPdJIKW/+Jy5hhksZkP7rri1+JQ==';
const BLOCK_SHA256 = '6d761124609021ad761faaea4d9ece4fb8efb909c573914e6b3d39ac25e353ed';
/** Its decimal and hexadecimal digits differ. */
const GENERATION = 0x11a as Generation;

const master = new MasterKey(Buffer.from(Array.from({ length: 32 }, (_, index) => index)));

it('names the store key in the superblock, and unwraps it from a slot', async () => {
  const superblock = { clusterId: 'c', incarnation: 0, keyId: master.id };
  expect(Buffer.from(encodeSuperblock('archipelago-store', superblock)).toString()).toBe(SUPERBLOCK);
  expect(decodeSuperblock(Buffer.from(SUPERBLOCK), 'archipelago-store', 'sample', 'c')).toEqual(superblock);
  const wrapped = Buffer.from(SLOT, 'base64');
  const slot = { name: `${KEY_ID}.39016805f9e8a916`, masterId: KEY_ID, wrapped, lostCopies: [], mac: null };
  const opened = await openSlot(slot, Buffer.from('correct horse battery staple'));
  expect(opened?.export()).toEqual(master.export());
});

it('stores a padded block as XTS ciphertext', async () => {
  const driver = openMemoryStore();
  await encryptStore(driver, master).writeBlock(GENERATION, 0x12b, Buffer.from('block'.repeat(1000)));
  const stored = Buffer.alloc(5120);
  const object = driver.immutableObject(GENERATION, 0x12b);
  await storeCall((waiter) => object.read(0, stored, waiter));
  object.release();
  expect(hash('sha256', stored)).toBe(BLOCK_SHA256);
});

it('seals a page with a salt that depends on its name and content', async () => {
  const driver = openMemoryStore();
  const { store } = await encryptStore(driver, master).takeOver(1 as VolumeId, 1 as Epoch, false);
  await store.writePage(GENERATION, 0x2b, Buffer.from('page'));
  await store.close();
  expect(Buffer.from(await driver.readPage(GENERATION, 0x2b)).toString('base64')).toBe(PAGE);
});

it('unseals a part of a registry backup', async () => {
  const [driver, name] = [openMemoryStore(), { set: 0x1c, part: 0xd }];
  await driver.backups.writePart(name, Buffer.from(BACKUP_PART, 'base64'));
  expect(await encryptStore(driver, master).backups.readPart(name)).toEqual(Buffer.from('part'));
});
