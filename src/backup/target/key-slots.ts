/**
 * Key slots: the master key, wrapped with a user's key. A slot is named `TARGET_ID.CHECKSUM`, never changes, and has a
 * copy in each of two directories. Its MAC is a separate file, which version 0.5.0 neither writes nor removes.
 */
import { ArchipelagoError } from '../../base/index.ts';
import { MasterKey } from '../../crypto/master-key.ts';
import { hasCode } from './errors.ts';
import { listNames, sha256 } from './format.ts';
import type { Transport } from './transport.ts';

export const SLOT_DIRECTORIES = ['keys', 'spare-keys'];
export const SLOT_MACS = 'slot-macs';
const SLOT_NAME = /^[0-9a-f]{16}\.[0-9a-f]{16}$/;
const MAX_SLOT_BYTES = 1024;
/** Each slot can cost a key derivation. Each of several concurrent initializations has one for a moment. */
const MAX_SLOTS = 256;

export interface KeySlot {
  readonly name: string;
  readonly targetId: string;
  /** Null if no copy is intact. */
  readonly wrapped: Buffer | null;
  /** The keys of the missing and damaged copies. */
  readonly lostCopies: readonly string[];
  readonly mac: Buffer | null;
}

const copiesOf = (name: string) => SLOT_DIRECTORIES.map((directory) => `${directory}/${name}`);
const checksumOf = (wrapped: Buffer) => sha256(wrapped).slice(0, 16);
export const macKeyOf = (name: string) => `${SLOT_MACS}/${name}`;

export const isAuthentic = ({ wrapped, mac }: KeySlot, master: MasterKey) =>
  wrapped !== null && mac !== null && master.authenticate(wrapped).equals(mac);

export async function readSlots(transport: Transport): Promise<KeySlot[]> {
  const slots = await readListedSlots(transport);
  // A concurrent key change looks like damage.
  return slots.some(({ lostCopies, mac }) => lostCopies.length > 0 || mac === null)
    ? readListedSlots(transport)
    : slots;
}

async function readListedSlots(transport: Transport): Promise<KeySlot[]> {
  const listings = await Promise.all(SLOT_DIRECTORIES.map((directory) => listNames(transport, directory)));
  const names = new Set(listings.flat().filter((name) => SLOT_NAME.test(name)));
  if (names.size > MAX_SLOTS)
    throw new ArchipelagoError('corrupt', `${transport.name} has more than ${MAX_SLOTS} key slots`);
  return Promise.all(Array.from(names, (name) => readSlot(transport, name)));
}

async function readSlot(transport: Transport, name: string): Promise<KeySlot> {
  const [targetId, checksum] = name.split('.');
  const read = (key: string) =>
    transport.read(key, MAX_SLOT_BYTES).catch((error: unknown) => {
      if (hasCode(error, 'io-error')) return null;
      throw error;
    });
  const readIntact = async (key: string) => {
    const content = await read(key);
    return content !== null && checksumOf(content) === checksum ? content : null;
  };
  const [mac, ...copies] = await Promise.all([read(macKeyOf(name)), ...copiesOf(name).map(readIntact)]);
  const lostCopies = copiesOf(name).filter((_, place) => copies[place] === null);
  return { name, targetId: targetId!, wrapped: copies.find(Boolean) ?? null, lostCopies, mac };
}

/** Returns null for a wrong key. A master key opens all slots of its target. */
export async function openSlot({ targetId, wrapped }: KeySlot, key: Buffer): Promise<MasterKey | null> {
  const master = MasterKey.parse(key) ?? (wrapped && (await MasterKey.unwrap(wrapped, key)));
  return master?.id === targetId ? master : null;
}

/** Resolves once both copies are durable, and have been read back. */
export async function addSlot(transport: Transport, master: MasterKey, key: Buffer): Promise<KeySlot> {
  if (MasterKey.parse(key) !== null)
    throw new ArchipelagoError('invalid-argument', "a node's copy of a master key cannot become the key of a target", {
      hint: 'use a file with a passphrase or random bytes',
    });
  const wrapped = await master.wrap(key);
  const name = `${master.id}.${checksumOf(wrapped)}`;
  await writeCopies(transport, copiesOf(name), wrapped);
  const slot = await readSlot(transport, name);
  if (slot.lostCopies.length === 0) return writeMac(transport, master, slot);
  throw new ArchipelagoError('io-error', `${transport.name} has not stored ${slot.lostCopies[0]} correctly`);
}

/** The caller must have created the slot, or opened it with a user's key. */
export async function writeMac(transport: Transport, master: MasterKey, slot: KeySlot): Promise<KeySlot> {
  const mac = master.authenticate(slot.wrapped!);
  await transport.write(macKeyOf(slot.name), mac);
  for (const directory of [SLOT_MACS, '']) await transport.sync(directory);
  return { ...slot, mac };
}

export async function removeSlot(transport: Transport, { name }: KeySlot): Promise<void> {
  for (const key of copiesOf(name)) await transport.remove(key);
  for (const directory of SLOT_DIRECTORIES) await transport.sync(directory);
  await transport.remove(macKeyOf(name));
}

export async function writeCopies(transport: Transport, keys: readonly string[], wrapped: Buffer): Promise<void> {
  for (const key of keys) await transport.write(key, wrapped);
  for (const directory of [...SLOT_DIRECTORIES, '']) await transport.sync(directory);
}

/**
 * Replaces the slots that `oldKey` opens, and returns how many slots of other keys remain. It removes only slots that
 * are older than its new one, so neither a crash nor a concurrent change can leave the target without a slot.
 */
export async function replaceSlots(
  transport: Transport,
  master: MasterKey,
  oldKey: Buffer,
  newKey: Buffer,
): Promise<number> {
  const slots = (await readSlots(transport)).filter(({ targetId }) => targetId === master.id);
  await addSlot(transport, master, newKey);
  let others = 0;
  for (const slot of slots) {
    // An interrupted change has left a slot of the new key.
    const isReplaced = slot.wrapped === null || (await openSlot(slot, oldKey)) || (await openSlot(slot, newKey));
    if (isReplaced) await removeSlot(transport, slot);
    else others++;
  }
  return others;
}
