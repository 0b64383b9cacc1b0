/**
 * Encrypts the block objects, pages and registry backups of any driver.
 *
 * Terms: a block object is encrypted with XTS, under a key of its generation. A page or a part of a registry backup is
 * sealed: encrypted and authenticated under a key of its own, which depends on its name and its own salt.
 *
 * Invariant: ciphertext depends on the name in the store, never on its user, so clones share blocks as in a plain
 * store. Logs and status records pass unchanged: a caller must seal any journal record that has names or secrets.
 */
import {
  ArchipelagoError,
  BoundedMap,
  BufferPool,
  type Generation,
  hex16,
  isPageAligned,
  isZero,
  pageAlignedBytes,
  SECTOR_BYTES,
} from '../../base/index.ts';
import type { MasterKey } from '../../crypto/master-key.ts';
import type { BackupParts, PartName } from '../backup-parts.ts';
import type { NodeStore, ObjectName, VolumeStore } from '../store.ts';
import { storeCall } from '../store-call.ts';
import { EncryptedObject, WritableEncryptedObject } from './encrypted-object.ts';
import { installedCipher } from './native-xts.ts';
import { overriding } from './overriding.ts';
import { type ObjectKey, roundUpToSectors, type SectorCipher } from './xts.ts';

const CACHED_KEYS = 4096;
const SPARE_BLOCK_BYTES = 32 << 20;

const buffers = new BufferPool();
const pageAlignedBuffers = new BufferPool(SPARE_BLOCK_BYTES, pageAlignedBytes);

type KeyOf = (generation: Generation) => Uint8Array;

export function encryptStore(store: NodeStore, master: MasterKey, xts = installedCipher().cipher): NodeStore {
  const keys = new BoundedMap<Generation, Uint8Array>(CACHED_KEYS);
  const keyOf: KeyOf = (generation) => keys.get(generation) ?? keys.set(generation, master.blockKey(generation));
  return overriding(store, {
    cipher: {
      seal: (name, content) => master.encrypt(name, content),
      unseal: (name, sealed) => unseal(master, name, sealed),
    },
    backups: sealParts(store.backups, master),
    immutableObject: (generation, index, reader) =>
      new EncryptedObject(store.immutableObject(generation, index, reader), keyOf(generation), xts),
    writeBlock: (generation, index, bytes, className) =>
      writeBlock(store, xts, { generation, index, key: keyOf(generation) }, bytes, className),
    restoreBlock: (name, bytes) => restoreBlock(store, xts, keyOf(name.generation), name, bytes),
    readPage: async (generation, sequence) =>
      unseal(master, pageName(generation, sequence), await store.readPage(generation, sequence)),
    async takeOver(volume, epoch, clean, classOf) {
      const takeover = await store.takeOver(volume, epoch, clean, classOf);
      return { ...takeover, store: encryptVolumeStore(takeover.store, master, keyOf, xts) };
    },
  });
}

function encryptVolumeStore(store: VolumeStore, master: MasterKey, keyOf: KeyOf, xts: SectorCipher): VolumeStore {
  return overriding(store, {
    object: (generation, index) => new WritableEncryptedObject(store.object(generation, index), keyOf(generation), xts),
    // A failed write may still arrive during its retry, and two ciphertexts must not be mixed.
    writePage: (generation, sequence, bytes) =>
      store.writePage(generation, sequence, master.encryptRepeatably(pageName(generation, sequence), bytes)),
  });
}

function sealParts(parts: BackupParts, master: MasterKey): BackupParts {
  const nameOf = ({ set, part }: PartName) => `registry backup ${hex16(set)}/${hex16(part)}`;
  return overriding(parts, {
    writePart: (name, bytes) => parts.writePart(name, master.encrypt(nameOf(name), bytes)),
    async readPart(name) {
      const sealed = await parts.readPart(name);
      return sealed && unseal(master, nameOf(name), sealed);
    },
  });
}

const pageName = (generation: Generation, sequence: number) => `page ${hex16(generation)}/${hex16(sequence)}`;

/** The error is `corrupt`, so that garbage collection stops. */
function unseal(master: MasterKey, name: string, { buffer, byteOffset, length }: Uint8Array): Uint8Array {
  const content = master.decrypt(name, Buffer.from(buffer, byteOffset, length), length);
  if (content !== null) return content;
  throw new ArchipelagoError('corrupt', `${name} fails its authentication`);
}

/** `block` has the length of `plaintext` in whole sectors. The padding is encrypted zeros. */
function encryptBlock(xts: SectorCipher, object: ObjectKey, plaintext: Uint8Array, block: Uint8Array): void {
  const wholeBytes = plaintext.length - (plaintext.length % SECTOR_BYTES);
  xts.encryptSectors(object, 0, plaintext.subarray(0, wholeBytes), block.subarray(0, wholeBytes));
  const last = block.subarray(wholeBytes).fill(0);
  last.set(plaintext.subarray(wholeBytes));
  xts.encryptSectors(object, wholeBytes, last, last);
}

async function writeBlock(
  store: NodeStore,
  xts: SectorCipher,
  object: ObjectName & ObjectKey,
  plaintext: Uint8Array,
  className: string | undefined,
): Promise<void> {
  // The alignment of the buffer decides whether the file store uses direct I/O.
  const pool = isPageAligned(plaintext) ? pageAlignedBuffers : buffers;
  const block = pool.take(roundUpToSectors(plaintext.length));
  try {
    encryptBlock(xts, object, plaintext, block);
    await store.writeBlock(object.generation, object.index, block, className);
  } finally {
    pool.release(block);
  }
}

/**
 * A sector of zeros keeps its ciphertext if that is intact, and otherwise becomes a hole. An intact sector thus never
 * changes, which a concurrent reader could see half done, and holes take no space afterwards.
 */
async function restoreBlock(
  store: NodeStore,
  xts: SectorCipher,
  key: Uint8Array,
  name: ObjectName,
  plaintext: Uint8Array,
): Promise<void> {
  const block = Buffer.alloc(roundUpToSectors(plaintext.length));
  encryptBlock(xts, { key, index: name.index }, plaintext, block);
  const stored = Buffer.alloc(block.length);
  store.evict?.(name);
  const object = store.immutableObject(name.generation, name.index);
  // An unreadable object has no sector to keep.
  await storeCall((waiter) => object.read(0, stored, waiter)).catch(() => stored.fill(0));
  object.release();
  for (let start = 0; start < block.length; start += SECTOR_BYTES) {
    const end = start + SECTOR_BYTES;
    const isIntact = block.compare(stored, start, end, start, end) === 0;
    if (!isIntact && isZero(plaintext.subarray(start, end))) block.fill(0, start, end);
  }
  await store.restoreBlock(name, block);
  store.evict?.(name);
}
