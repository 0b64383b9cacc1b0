/** The superblock, the list of classes, and what encryption adds: key slots, sealed data and encrypted sectors. */
import assert from 'node:assert/strict';
import { hash } from 'node:crypto';
import { ArchipelagoError, type Generation, hex16, SECTOR_BYTES, type VolumeId } from '../../../src/base/index.ts';
import { decodeClassList, encodeClassList, withClosed } from '../../../src/blocker/classes/class-list.ts';
import { unlockStore } from '../../../src/blocker/encryption/unlock.ts';
import { portableCipher } from '../../../src/blocker/encryption/xts.ts';
import { encryptStore, installedCipher, type NodeStore } from '../../../src/blocker/index.ts';
import { decodeSuperblock, encodeSuperblock } from '../../../src/blocker/superblock.ts';
import { addSlot, type SlotFiles } from '../../../src/crypto/key-slots.ts';
import { MasterKey } from '../../../src/crypto/master-key.ts';
import { RecordCodec } from '../../../src/mapper/table/core/record-codec.ts';
import { parseSealedBackup, sealBackup, unsealBackup } from '../../../src/recovery/registry-backup/sealed-backup.ts';
import { MemoryFiles } from '../../fixtures/memory-target.ts';
import type { Mutator } from '../mutator.ts';

const master = new MasterKey(Buffer.alloc(32));
const CLUSTER_ID = 'c'.repeat(32);

export function fuzzSuperblock(mutator: Mutator): void {
  const keyId = mutator.pick([master.id, undefined]);
  const sample = encodeSuperblock('store', { clusterId: CLUSTER_ID, incarnation: mutator.pick([0, 3]), keyId });
  const text = mutator.bytes(Buffer.from(mutator.json(JSON.parse(Buffer.from(sample).toString()))), 0.1);
  const found = decodeSuperblock(text, 'store', 'the superblock', mutator.pick([CLUSTER_ID, null]));
  assert(found.incarnation >= 0, 'a recovery counts on from the incarnation');
  assert.equal(found.keyId === undefined, JSON.parse(text.toString()).version !== 3, 'version 3 means encrypted');
  const reread = decodeSuperblock(encodeSuperblock('store', found), 'store', 'the superblock', null);
  // JSON has -0, which equals 0.
  assert.equal(JSON.stringify(reread), JSON.stringify(found));
}

const CLASSES = [
  { id: 1, name: 'cold', pool: 'blocks-ec', s3Name: 'GLACIER' },
  { id: 2, name: 'old', pool: 'disks', closedAt: 3 },
];

export function fuzzClassList(mutator: Mutator): void {
  const sample = JSON.parse(Buffer.from(encodeClassList({ revision: 4, classes: CLASSES })).toString());
  const list = decodeClassList(mutator.bytes(Buffer.from(mutator.json(sample)), 0.1));
  assert.deepEqual(decodeClassList(encodeClassList(list)), list);
  assert.equal(withClosed(list, 'cold').length, list.classes.length);
}

export function fuzzSealedBackup(mutator: Mutator): void {
  const plain = Buffer.from('a registry backup');
  const file = sealBackup(plain, CLUSTER_ID, master, [Buffer.alloc(8)]);
  const end = file.indexOf('\n');
  const header = Buffer.from(mutator.json(JSON.parse(file.toString('utf8', 0, end)), 0.6));
  const backup = parseSealedBackup(mutator.bytes(Buffer.concat([header, file.subarray(end)]), 0.5), 'the file');
  if (backup === null) throw new ArchipelagoError('invalid-argument', 'the file is not sealed');
  assert.deepEqual(unsealBackup(backup, master, 'the file'), plain);
}

const USER_KEY = Buffer.from('the key of a user');
const slotted = new MemoryFiles();
const slotFilesOf = (files: MemoryFiles) => files.connect() as unknown as SlotFiles;
const { name: slotName, wrapped } = await addSlot(slotFilesOf(slotted), master, USER_KEY);

/** Most inputs open the store with the exported store key, because a user's key takes a derivation for each slot. */
export async function fuzzKeySlots(mutator: Mutator): Promise<void> {
  const damaged = mutator.bytes(wrapped!, 0.3);
  const checksum = hash('sha256', damaged).slice(0, 16);
  const entries = mutator.list([...slotted.files], 0.2).map(([key, content]): [string, Buffer] => {
    const name = mutator.text(key.replace(slotName, `${master.id}.${checksum}`), 0.1);
    return [name, mutator.bytes(content.equals(wrapped!) ? damaged : content, 0.2)];
  });
  const bytes = mutator.bytes(mutator.chance(0.005) ? USER_KEY : master.export(), 0.002);
  const superblock = { clusterId: CLUSTER_ID, incarnation: 0, keyId: master.id };
  const keys = await unlockStore(slotFilesOf(new MemoryFiles(entries)), { file: 'key', bytes }, superblock);
  assert.deepEqual(keys!.master.export(), master.export());
  for (const { intactCopies } of await keys!.list()) assert(intactCopies >= 0 && intactCopies <= 2);
}

/** The store returns bytes of any kind, but a reader gets only what was sealed under the same name. */
export async function fuzzSealed(mutator: Mutator): Promise<void> {
  const content = Buffer.alloc(mutator.pick([0, 1, 100, 4096, 4097, 9000]), 'content');
  const number = mutator.number(1, 0.1) % 2 ** 53;
  const damage = (sealed: Uint8Array) => mutator.bytes(sealed, 0.7);
  const seal = (name: string) => async () => damage(master.encryptRepeatably(name, content));
  const backups = { readPart: seal(`registry backup ${hex16(1)}/${hex16(1)}`) };
  const plain = { readPage: seal(`page ${hex16(1)}/${hex16(1)}`), backups };
  const store = encryptStore(plain as unknown as NodeStore, master);
  const readRecord = () => {
    const changes = [['key', null]] as const;
    const { bytes } = new RecordCodec(store, 1 as VolumeId).encode(changes);
    assert.deepEqual(
      new RecordCodec(store, number as VolumeId).decode({ kind: 'keys', bytes: damage(bytes) }),
      changes,
    );
    return content;
  };
  const read = mutator.pick([
    () => store.readPage(number as Generation, 1),
    () => store.backups.readPart({ set: 1, part: number }),
    readRecord,
  ]);
  assert.deepEqual(await read(), content);
  assert.equal(number, 1);
}

/** Compares the installed cipher, which is the native one after a build, with the portable one. */
export function fuzzSectors(mutator: Mutator): void {
  const object = { key: master.blockKey(1), index: mutator.number(1, 0.3) % 2 ** 53 };
  const offset = (mutator.number(mutator.below(32), 0.2) % 2 ** 16) * SECTOR_BYTES;
  const sectors = mutator.several(20, () => Buffer.alloc(SECTOR_BYTES, mutator.pick([0, 0, 1, 'data'])));
  const stored = mutator.bytes(Buffer.concat(sectors), 0.7);
  if (stored.length % SECTOR_BYTES !== 0) throw new ArchipelagoError('invalid-argument', 'a sector is incomplete');
  const [installed, portable] = [installedCipher().cipher, portableCipher].map((cipher) => {
    const [decrypted, encrypted] = [Buffer.from(stored), Buffer.alloc(stored.length)];
    cipher.decryptSectors(object, offset, decrypted);
    cipher.encryptSectors(object, offset, stored, encrypted);
    const restored = Buffer.from(encrypted);
    cipher.decryptSectors(object, offset, restored);
    assert.deepEqual(restored, stored);
    return [decrypted, encrypted];
  });
  assert.deepEqual(installed, portable);
}
