/** Determines which target a location holds, and unlocks it. Nothing in the location is trusted. */
import { ArchipelagoError } from '../../base/index.ts';
import { looksEncrypted, prefixSize } from '../../crypto/cipher.ts';
import { isAuthentic, type KeySlot, openSlot, readSlots, SLOT_DIRECTORIES, SLOT_MACS } from '../../crypto/key-slots.ts';
import { MasterKey } from '../../crypto/master-key.ts';
import { KeyError } from './errors.ts';
import { CHUNKS, listNames, MANIFESTS, sha256 } from './format.ts';
import { encodeTargetFile, readTargetFile, refusePlainTargetFile, TARGET_FILE } from './target-file.ts';
import type { Transport } from './transport.ts';

/** The sample has this many manifests, and this many chunks. */
const SAMPLE_FILES = 4;

export interface TargetKeys {
  /** The key that the user has given. The target must then be encrypted, and a new one is created with it. */
  readonly key?: Buffer | undefined;
  /** The file from which `key` was read, if it is on this host. */
  readonly keyFile?: string | undefined;
  /** Returns the keys to try if there is no `key`. */
  readonly keyring?: (() => Promise<Buffer[]>) | undefined;
  readonly mustBeEncrypted?: boolean | undefined;
  /** Returns the SHA-256 of each key slot that this node has accepted for a target. */
  readonly knownSlots?: ((targetId: string) => Promise<string[]>) | undefined;
}

export interface Inspection {
  /** Null if the target is not initialized. */
  readonly id: string | null;
  /** Without an id, that of an initialization that may not have finished. */
  readonly master: MasterKey | null;
  readonly slots: readonly KeySlot[];
  /** The slot that a user's key has opened. A master key needs none. */
  readonly opened?: Buffer | undefined;
  readonly targetFile: 'intact' | 'missing' | 'damaged';
  readonly isEmpty: boolean;
}

export const EMPTY_LOCATION: Inspection = { id: null, master: null, slots: [], targetFile: 'missing', isEmpty: true };

export const requiresEncryption = ({ key, mustBeEncrypted = false }: TargetKeys) =>
  key !== undefined || mustBeEncrypted;

export async function inspect(transport: Transport, keys: TargetKeys): Promise<Inspection> {
  const file = await readTargetFile(transport);
  if (typeof file === 'string') return inspectContent(transport, keys, file);
  const { id } = file;
  const intact = { id, targetFile: 'intact', isEmpty: false } as const;
  if (!file.isEncrypted) {
    if (requiresEncryption(keys)) throw notEncrypted(transport, await readSlots(transport));
    return { ...intact, master: null, slots: [] };
  }
  const allSlots = await readSlots(transport);
  const slots = slotsOf(allSlots, id);
  if (slots.length === 0 && allSlots.length > 0) return inspectContent(transport, keys, 'damaged');
  return { ...intact, slots, ...(await unlock(transport, slots, keys, (master) => master.id === id)) };
}

/** Without a usable target file, the key slots and the data identify the target. */
async function inspectContent(
  transport: Transport,
  keys: TargetKeys,
  targetFile: 'missing' | 'damaged',
): Promise<Inspection> {
  // In this order: an initialization writes its slot before a backup writes data.
  const samples = [...(await readSamples(transport, MANIFESTS)), ...(await readSamples(transport, CHUNKS))];
  const slots = await readSlots(transport);
  const hasData = samples.length > 0;
  if (slots.length > 0 || samples.some(({ start }) => looksEncrypted(start))) {
    // An initialization that lost a race may have left the slot of another master key.
    const isOwn = (master: MasterKey) =>
      hasData ? samples.some(({ key, start }) => master.decrypt(key, start, 1)) : slotsOf(slots, master.id).length > 0;
    const { master, opened } = await unlock(transport, slots, keys, isOwn);
    const id = hasData || targetFile === 'damaged' ? master.id : null;
    return { id, master, opened, slots: slotsOf(slots, master.id), targetFile, isEmpty: false };
  }
  if (targetFile === 'damaged') return refusePlainTargetFile(transport);
  if (hasData && requiresEncryption(keys)) throw notEncrypted(transport, slots);
  return { ...EMPTY_LOCATION, isEmpty: !hasData };
}

const slotsOf = (slots: readonly KeySlot[], id: string) => slots.filter(({ masterId }) => masterId === id);

async function readSamples(transport: Transport, directory: string) {
  const samples: { key: string; start: Buffer }[] = [];
  for await (const { key } of transport.list(directory)) {
    const start = /[/.][0-9a-f]{16}$/.test(key) ? await transport.read(key, prefixSize(1)) : null;
    if (start !== null && samples.push({ key, start }) === SAMPLE_FILES) break;
  }
  return samples;
}

async function unlock(
  transport: Transport,
  slots: readonly KeySlot[],
  { key, keyring }: TargetKeys,
  isOwn: (master: MasterKey) => boolean,
): Promise<{ master: MasterKey; opened?: Buffer }> {
  const candidates = key === undefined ? ((await keyring?.()) ?? []) : [key];
  // Master keys come first, because they need neither a slot nor a key derivation.
  for (const master of candidates.map(MasterKey.parse)) if (master !== null && isOwn(master)) return { master };
  for (const candidate of candidates) {
    for (const slot of slots) {
      const master = await openSlot(slot, candidate);
      if (master !== null && isOwn(master)) return { master, opened: slot.wrapped! };
    }
  }
  requireSlot(transport, slots);
  throw key === undefined ? missingKey(transport) : wrongKey(transport);
}

/**
 * Returns the SHA-256 of the slots that are taken to open with a user's key. A target of version 0.5.0 has no MACs, and
 * neither has one whose host has deleted them. A node then accepts only the slots that it has found before, if any.
 */
export async function acceptSlots(transport: Transport, { master, slots, opened }: Inspection, keys: TargetKeys) {
  if (master === null) return [];
  const digestsOf = (some: readonly KeySlot[]) => some.flatMap(({ wrapped }) => (wrapped ? sha256(wrapped) : []));
  const proven = slots.filter((slot) => isAuthentic(slot, master) || (opened && slot.wrapped?.equals(opened)));
  if (proven.length > 0) return digestsOf(proven);
  const known = (await keys.knownSlots?.(master.id)) ?? [];
  if (known.length > 0) return digestsOf(slots).filter((digest) => known.includes(digest));
  return (await listNames(transport, SLOT_MACS)).some((name) => name.startsWith(master.id)) ? [] : digestsOf(slots);
}

export function requireSlot({ name }: Transport, slots: readonly KeySlot[]): void {
  if (slots.some(({ wrapped }) => wrapped !== null)) return;
  throw new ArchipelagoError('corrupt', `the target ${name} is encrypted, but its key slots are missing or damaged`, {
    hint:
      `put back the directory ${SLOT_DIRECTORIES.join(' or ')}, or run \`archipelago backup change-key\` with the ` +
      "target's file in a node's backup-keys as the old key",
  });
}

export function missingKey({ name }: Transport): KeyError {
  return new KeyError('forbidden', `the target ${name} is encrypted, and its key is missing`, {
    hint: 'pass the key with --key-file',
  });
}

function wrongKey({ name }: Transport): KeyError {
  return new KeyError('forbidden', `wrong key for the encrypted target ${name}`, {
    hint:
      'use the key file with which the target was created, or that of its last `backup change-key`; ' +
      'only that command accepts a sealed file from the backup-keys of a node',
  });
}

function notEncrypted({ name }: Transport, [slot]: readonly KeySlot[]): ArchipelagoError {
  return new ArchipelagoError('conflict', `the target ${name} is not encrypted, but an encrypted one was expected`, {
    hint: slot
      ? `it has a key slot, so its ${TARGET_FILE} may have been replaced; the original content is ` +
        encodeTargetFile({ id: slot.masterId, isEncrypted: true })
      : 'check whether it was replaced; a plain target cannot be converted, and takes no --key-file; ' +
        '`schedule update` needs --allow-plain for it',
  });
}
