/**
 * Decides whether a process may open a store, and creates the key of a new one.
 *
 * Terms: the store key is the random master key that encrypts everything. A user's key opens a slot, which wraps the
 * store key. The superblock names the store key by its id.
 *
 * Invariants: a store is opened with a key exactly if it is encrypted, and only once that key has opened a slot of the
 * id in the superblock: XTS with another key would return garbage without an error. A superblock names a key only after
 * a slot of that key is durable.
 */
import { ArchipelagoError } from '../../base/index.ts';
import {
  addSlot,
  type KeySlot,
  openSlot,
  readSlots,
  removeSlot,
  SLOT_DIRECTORIES,
  type SlotFiles,
} from '../../crypto/key-slots.ts';
import { MasterKey } from '../../crypto/master-key.ts';
import type { Superblock } from '../superblock.ts';
import { StoreKeys } from './store-keys.ts';

export interface UserKey {
  /** For messages. */
  readonly file: string;
  readonly bytes: Buffer;
}

/** Reads nothing but the slots, and writes nothing. Returns undefined for a plain store. */
export async function unlockStore(
  files: SlotFiles,
  key: UserKey | undefined,
  { keyId, class: className }: Superblock,
): Promise<StoreKeys | undefined> {
  if (keyId === undefined && key === undefined) return undefined;
  if (keyId === undefined) throw notEncrypted(files);
  if (key === undefined) throw lacksKey(files);
  let slots: KeySlot[] = [];
  // The spare copies are in the pool of the default class, whose outage must not stop the others.
  for (const source of className === undefined ? [files] : [withoutSpares(files), files]) {
    slots = (await readSlots(source)).filter(({ masterId }) => masterId === keyId);
    for (const slot of slots) {
      const master = await openSlot(slot, key.bytes);
      if (master !== null) return new StoreKeys(files, master, slot, key.bytes);
    }
  }
  throw opensNoSlot(files, key, keyId, slots);
}

function withoutSpares(files: SlotFiles): SlotFiles {
  const isSpare = (key: string) => key.split('/')[0] === SLOT_DIRECTORIES[1];
  return {
    ...files,
    async *list(directory) {
      if (!isSpare(directory)) yield* files.list(directory);
    },
    read: async (key, maxBytes) => (isSpare(key) ? null : files.read(key, maxBytes)),
  };
}

/**
 * Several processes may do this concurrently, each with a store key of its own.
 * @param createSuperblock returns the superblock of the first creator.
 */
export async function createStore(
  files: SlotFiles,
  key: UserKey | undefined,
  createSuperblock: (keyId: string | undefined) => Promise<Superblock>,
): Promise<StoreKeys | undefined> {
  if (key === undefined) return unlockStore(files, key, await createSuperblock(undefined));
  const master = new MasterKey();
  const slot = await addSlot(files, master, key.bytes);
  const superblock = await createSuperblock(master.id);
  if (superblock.keyId === master.id) return new StoreKeys(files, master, slot, key.bytes);
  await removeSlot(files, slot);
  return unlockStore(files, key, superblock);
}

function notEncrypted({ name }: SlotFiles): ArchipelagoError {
  return new ArchipelagoError('conflict', `${name} is not encrypted, but this node has a key for it`, {
    hint:
      "encryption is chosen when a cluster is created: if this one is plain, omit --key-file and 'store.keyFile'. " +
      'Otherwise the store has been replaced',
  });
}

function lacksKey({ name }: SlotFiles): ArchipelagoError {
  return new ArchipelagoError('conflict', `${name} is encrypted, but this node has no key for it`, {
    hint: "put your copy of the key on this host, and name it in 'store.keyFile' of node.toml",
  });
}

function opensNoSlot({ name }: SlotFiles, { file }: UserKey, keyId: string, slots: readonly KeySlot[]) {
  const damaged = slots.filter(({ wrapped }) => wrapped === null).length;
  if (damaged === slots.length) {
    return new ArchipelagoError('corrupt', `${name} has no intact key slot of its store key ${keyId}`, {
      hint:
        'do not stop nodes that still run: `archipelago store-key add` creates a slot from the key in their memory. ' +
        'Otherwise restore the slots and the superblock from a copy of the store',
    });
  }
  const damage = damaged === 0 ? '' : `; damaged slots: ${damaged} of ${slots.length}`;
  return new ArchipelagoError('conflict', `the key in ${file} is wrong: it opens no key slot of ${name}${damage}`, {
    hint: 'restore the file from your copy of the key; a new key needs `archipelago store-key add` on a running node',
  });
}
