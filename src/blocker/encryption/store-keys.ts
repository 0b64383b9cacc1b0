/** The key slots of an unlocked store. The caller must serialize changes, and decide which slots the nodes need. */
import { hash } from 'node:crypto';
import { ArchipelagoError, BoundedMap } from '../../base/index.ts';
import {
  addSlot,
  type KeySlot,
  openSlot,
  readSlots,
  removeSlot,
  SLOT_DIRECTORIES,
  SLOT_MACS,
  type SlotFiles,
  writeCopies,
} from '../../crypto/key-slots.ts';
import type { MasterKey } from '../../crypto/master-key.ts';

export const KEY_DIRECTORIES = [...SLOT_DIRECTORIES, SLOT_MACS];
/** Each slot can cost a key derivation at the start of every process. */
const MAX_SLOTS = 8;

export interface StoreSlot {
  readonly id: string;
  /** Of two. */
  readonly intactCopies: number;
}

const idOf = ({ name, masterId }: KeySlot) => name.slice(masterId.length + 1);
const describe = (slot: KeySlot) => ({
  id: idOf(slot),
  intactCopies: SLOT_DIRECTORIES.length - slot.lostCopies.length,
});
const trialOf = ({ name }: KeySlot, key: Buffer) => `${name} ${hash('sha256', key)}`;

export class StoreKeys {
  readonly master: MasterKey;
  private readonly files: SlotFiles;
  /** Whether a key opens a slot, which never changes. A node repeats this test every few seconds. */
  readonly #trials = new BoundedMap<string, boolean>(MAX_SLOTS ** 2);

  /** `key` has opened `slot`. */
  constructor(files: SlotFiles, master: MasterKey, slot: KeySlot, key: Buffer) {
    this.files = files;
    this.master = master;
    this.#trials.set(trialOf(slot, key), true);
  }

  async list(): Promise<StoreSlot[]> {
    return (await this.read()).map(describe);
  }

  /** Returns the content of the intact slots. */
  async exportSlots(): Promise<Buffer[]> {
    return (await this.read()).flatMap(({ wrapped }) => (wrapped === null ? [] : [wrapped]));
  }

  /** Returns the slots that a user's key opens. */
  async openedBy(key: Buffer): Promise<StoreSlot[]> {
    return (await this.select(await this.read(), key)).map(describe);
  }

  /**
   * If the key has a slot already, this only restores that slot's lost copy.
   * @param isRescue lifts the limit on slots. Without a usable key, none can be removed.
   */
  async add(key: Buffer, isRescue = false): Promise<{ id: string; created: boolean }> {
    const slots = await this.read();
    const [existing] = await this.select(slots, key);
    if (existing !== undefined) {
      // Also without a lost copy: an interrupted call may not have synced the directories.
      await writeCopies(this.files, existing.lostCopies, existing.wrapped!);
      return { id: idOf(existing), created: false };
    }
    if (slots.length >= MAX_SLOTS && !isRescue) {
      throw new ArchipelagoError('conflict', `the store has ${slots.length} key slots, and the limit is ${MAX_SLOTS}`, {
        hint: 'remove an unused one with `archipelago store-key rm`',
      });
    }
    return { id: idOf(await addSlot(this.files, this.master, key)), created: true };
  }

  /** Succeeds for a missing slot. */
  async remove(id: string): Promise<void> {
    const slot = (await this.read()).find((each) => idOf(each) === id);
    if (slot !== undefined) await removeSlot(this.files, slot);
  }

  /** Slots of other store keys are left by interrupted creations. */
  private async read(): Promise<KeySlot[]> {
    return (await readSlots(this.files)).filter(({ masterId }) => masterId === this.master.id);
  }

  /** It derives one key at a time, because each takes 32 MiB and a thread that I/O needs. */
  private async select(slots: readonly KeySlot[], key: Buffer): Promise<KeySlot[]> {
    const opened: KeySlot[] = [];
    for (const slot of slots.filter(({ wrapped }) => wrapped !== null)) {
      const trial = trialOf(slot, key);
      if (this.#trials.get(trial) ?? this.#trials.set(trial, (await openSlot(slot, key)) !== null)) opened.push(slot);
    }
    return opened;
  }
}
