/**
 * Key slots: the master key of a backup target or a store, wrapped with a user's key. A slot is named
 * `MASTER_ID.CHECKSUM`, never changes, and has a copy in each of two directories. Its MAC is a separate file, which
 * version 0.5.0 neither writes nor removes.
 */
import { hash } from 'node:crypto';
import { ArchipelagoError } from '../base/index.ts';
import { refuseWeakKey } from './key-file.ts';
import { MasterKey } from './master-key.ts';

export const SLOT_DIRECTORIES = ['keys', 'spare-keys'];
export const SLOT_MACS = 'slot-macs';
const SLOT_NAME = /^[0-9a-f]{16}\.[0-9a-f]{16}$/;
const MAX_SLOT_BYTES = 1024;
/** Each slot can cost a key derivation. Each of several concurrent initializations has one for a moment. */
const MAX_SLOTS = 256;

/** The files of the slots, by keys of the form `DIRECTORY/NAME`. */
export interface SlotFiles {
  /** For messages. */
  readonly name: string;
  list(directory: string): AsyncIterable<{ readonly key: string }>;
  /** Returns null if there is no such file. Throws `io-error` only for a fault of that file. */
  read(key: string, maxBytes: number): Promise<Buffer | null>;
  /** Creates or replaces a file. A failure may leave a part of the content. */
  write(key: string, content: Uint8Array): Promise<void>;
  /** Succeeds for a missing file. */
  remove(key: string): Promise<void>;
  /** Makes the writes and removals in a directory durable. The empty string names the parent of the directories. */
  sync(directory: string): Promise<void>;
}

export interface KeySlot {
  readonly name: string;
  readonly masterId: string;
  /** Null if no copy is intact. */
  readonly wrapped: Buffer | null;
  /** The keys of the missing and damaged copies. */
  readonly lostCopies: readonly string[];
  readonly mac: Buffer | null;
}

const copiesOf = (name: string) => SLOT_DIRECTORIES.map((directory) => `${directory}/${name}`);
const checksumOf = (wrapped: Buffer) => hash('sha256', wrapped).slice(0, 16);
export const macKeyOf = (name: string) => `${SLOT_MACS}/${name}`;

export const isAuthentic = ({ wrapped, mac }: KeySlot, master: MasterKey) =>
  wrapped !== null && mac !== null && master.authenticate(wrapped).equals(mac);

export async function readSlots(files: SlotFiles): Promise<KeySlot[]> {
  const slots = await readListedSlots(files);
  // A concurrent key change looks like damage.
  return slots.some(({ lostCopies, mac }) => lostCopies.length > 0 || mac === null) ? readListedSlots(files) : slots;
}

async function readListedSlots(files: SlotFiles): Promise<KeySlot[]> {
  const listings = await Promise.all(SLOT_DIRECTORIES.map((directory) => listSlotNames(files, directory)));
  const names = new Set(listings.flat());
  if (names.size > MAX_SLOTS)
    throw new ArchipelagoError('corrupt', `${files.name} has more than ${MAX_SLOTS} key slots`);
  return Promise.all(Array.from(names, (name) => readSlot(files, name)));
}

async function listSlotNames(files: SlotFiles, directory: string): Promise<string[]> {
  const names: string[] = [];
  for await (const { key } of files.list(directory)) names.push(key.slice(directory.length + 1));
  return names.filter((name) => SLOT_NAME.test(name)).sort();
}

async function readSlot(files: SlotFiles, name: string): Promise<KeySlot> {
  const [masterId, checksum] = name.split('.');
  const read = (key: string) =>
    files.read(key, MAX_SLOT_BYTES).catch((error: unknown) => {
      if (error instanceof ArchipelagoError && error.code === 'io-error') return null;
      throw error;
    });
  const readIntact = async (key: string) => {
    const content = await read(key);
    return content !== null && checksumOf(content) === checksum ? content : null;
  };
  const [mac, ...copies] = await Promise.all([read(macKeyOf(name)), ...copiesOf(name).map(readIntact)]);
  const lostCopies = copiesOf(name).filter((_, place) => copies[place] === null);
  return { name, masterId: masterId!, wrapped: copies.find(Boolean) ?? null, lostCopies, mac };
}

/** Returns null for a wrong key. A master key opens all of its slots. */
export async function openSlot({ masterId, wrapped }: KeySlot, key: Buffer): Promise<MasterKey | null> {
  const master = MasterKey.parse(key) ?? (wrapped && (await MasterKey.unwrap(wrapped, key)));
  return master?.id === masterId ? master : null;
}

/** Resolves once both copies are durable, and have been read back. */
export async function addSlot(files: SlotFiles, master: MasterKey, key: Buffer): Promise<KeySlot> {
  if (MasterKey.parse(key) !== null)
    throw new ArchipelagoError('invalid-argument', "a node's copy of a master key cannot be used as a user's key", {
      hint: 'use a file with a passphrase or random bytes',
    });
  refuseWeakKey(key);
  const wrapped = await master.wrap(key);
  const name = `${master.id}.${checksumOf(wrapped)}`;
  await writeCopies(files, copiesOf(name), wrapped);
  const slot = await readSlot(files, name);
  if (slot.lostCopies.length === 0) return writeMac(files, master, slot);
  throw new ArchipelagoError('io-error', `${files.name} has not stored ${slot.lostCopies[0]} correctly`);
}

/** The caller must have created the slot, or opened it with a user's key. */
export async function writeMac(files: SlotFiles, master: MasterKey, slot: KeySlot): Promise<KeySlot> {
  const mac = master.authenticate(slot.wrapped!);
  await files.write(macKeyOf(slot.name), mac);
  for (const directory of [SLOT_MACS, '']) await files.sync(directory);
  return { ...slot, mac };
}

export async function removeSlot(files: SlotFiles, { name }: KeySlot): Promise<void> {
  for (const key of copiesOf(name)) await files.remove(key);
  for (const directory of SLOT_DIRECTORIES) await files.sync(directory);
  await files.remove(macKeyOf(name));
}

export async function writeCopies(files: SlotFiles, keys: readonly string[], wrapped: Buffer): Promise<void> {
  for (const key of keys) await files.write(key, wrapped);
  for (const directory of [...SLOT_DIRECTORIES, '']) await files.sync(directory);
}

/**
 * Replaces the slots that `oldKey` opens, and returns how many slots of other keys remain. It removes only slots that
 * are older than its new one, so neither a crash nor a concurrent change can leave the target without a slot.
 */
export async function replaceSlots(
  files: SlotFiles,
  master: MasterKey,
  oldKey: Buffer,
  newKey: Buffer,
): Promise<number> {
  const slots = (await readSlots(files)).filter(({ masterId }) => masterId === master.id);
  await addSlot(files, master, newKey);
  let others = 0;
  for (const slot of slots) {
    // An interrupted change has left a slot of the new key.
    const isReplaced = slot.wrapped === null || (await openSlot(slot, oldKey)) || (await openSlot(slot, newKey));
    if (isReplaced) await removeSlot(files, slot);
    else others++;
  }
  return others;
}
