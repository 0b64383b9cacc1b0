/** The id and the master key of an open target. Once the id is known, no change of the location can alter either. */
import { ArchipelagoError, SerialQueue } from '../../base/index.ts';
import { refuseWeakKey, weakKeyWarnings } from '../../crypto/key-file.ts';
import {
  addSlot,
  isAuthentic,
  macKeyOf,
  removeSlot,
  replaceSlots,
  writeCopies,
  writeMac,
} from '../../crypto/key-slots.ts';
import { MasterKey } from '../../crypto/master-key.ts';
import { hasCode, notATarget } from './errors.ts';
import { DIRECTORIES, randomId } from './format.ts';
import {
  acceptSlots,
  EMPTY_LOCATION,
  type Inspection,
  inspect,
  missingKey,
  requireSlot,
  requiresEncryption,
  type TargetKeys,
} from './inspect.ts';
import { refuseKeyInTarget } from './key-place.ts';
import { createTargetFile, readTargetFile, TARGET_FILE, writeTargetFile } from './target-file.ts';
import type { Transport } from './transport.ts';

export class TargetIdentity {
  private readonly transport: Transport;
  readonly #keys: TargetKeys;
  private readonly updates = new SerialQueue();
  private state = EMPTY_LOCATION;
  /** The result of `acceptSlots`. */
  acceptedSlots: readonly string[] = [];

  constructor(transport: Transport, keys: TargetKeys) {
    this.transport = transport;
    this.#keys = keys;
  }

  /** Null if the target is not initialized. */
  get id(): string | null {
    return this.state.id;
  }

  /** True if the location has neither a target nor the remains of one. */
  get isEmpty(): boolean {
    return this.state.isEmpty;
  }

  get isEncrypted(): boolean {
    return this.state.master !== null || requiresEncryption(this.#keys);
  }

  /** Null for a plain target. Throws for an encrypted one that is not initialized. */
  get master(): MasterKey | null {
    if (this.isEncrypted && this.id === null) throw notATarget(this.transport);
    return this.state.master;
  }

  /** The damage to the target file and the key slots, as warnings. */
  get defects(): string[] {
    const { id, master, targetFile, slots } = this.state;
    if (id === null || master === null) return [];
    const describe = (key: string, command: string) =>
      `${this.transport.name}/${key} is missing or damaged; repair it with \`archipelago backup ${command}\``;
    const intact = slots.filter(({ wrapped }) => wrapped !== null);
    const unproven =
      `the key slot of ${this.transport.name} was replaced, so the key file may no longer open any backup; ` +
      'run `archipelago backup init` with --key-file, and if that reports a wrong key, `archipelago backup ' +
      "change-key` with the target's file in a node's backup-keys as the old key";
    return [
      ...(intact.length > 0 && this.acceptedSlots.length === 0 ? [unproven] : []),
      ...intact.flatMap((slot) =>
        slot.mac && !isAuthentic(slot, master) ? describe(macKeyOf(slot.name), 'init') : [],
      ),
      ...(targetFile === 'intact' ? [] : [describe(TARGET_FILE, 'init')]),
      ...(slots.length > 0 ? [] : [describe('keys', 'change-key')]),
      ...slots.flatMap(({ lostCopies, wrapped }) =>
        lostCopies.map((key) => describe(key, wrapped ? 'init' : 'change-key')),
      ),
    ];
  }

  /** Warns if the key that the user has given is guessable. */
  get keyWarnings(): string[] {
    return this.#keys.key === undefined ? [] : weakKeyWarnings(this.#keys.key);
  }

  /** Like `read`, but takes a missing directory or bucket for an empty location. */
  open(): Promise<void> {
    return this.updates.run(() => this.refreshIfPresent());
  }

  /** Reads the id from the location. Throws if that is missing, has a newer format, or now holds another target. */
  async read(): Promise<string | null> {
    if (!(await this.isUnchanged())) await this.updates.run(() => this.refresh());
    return this.id;
  }

  /** Prepares a new or existing target for backups, and returns its id. */
  initialize(): Promise<string> {
    return this.updates.run(async () => {
      await this.refreshIfPresent();
      if (this.id === null && this.state.master === null) this.checkNewKey();
      // A prune could not create its directories in a full file system.
      await this.transport.prepare(DIRECTORIES);
      if (this.id === null) await this.create();
      const { id, master, slots, targetFile } = this.state;
      if (id === null) throw notATarget(this.transport);
      // A node could write backups with its master key, but the user's key could not restore them.
      if (master !== null) requireSlot(this.transport, slots);
      if (targetFile === 'missing') await this.rewriteTargetFile();
      await this.repairMac().catch((error: unknown) => {
        // A scheduled run must still be able to free space.
        if (!hasCode(error, 'no-space')) throw error;
      });
      return id;
    });
  }

  /** Rewrites the lost files of an initialized target from their copies, and returns their keys. */
  async repair(): Promise<string[]> {
    const repaired = this.state.targetFile === 'intact' ? [] : [TARGET_FILE];
    if (repaired.length > 0) await this.rewriteTargetFile();
    return [...repaired, ...(await this.repairSlots()), ...(await this.repairMac())];
  }

  /** Replaces the key with which the target was opened. Returns the number of other keys that still open it. */
  async changeKey(newKey: Buffer): Promise<number> {
    const { key } = this.#keys;
    if (key === undefined) throw missingKey(this.transport);
    return replaceSlots(this.transport, this.master!, key, newKey);
  }

  /** A refused key must leave nothing in the location. */
  private checkNewKey(): void {
    const { key, keyFile } = this.#keys;
    if (key !== undefined) refuseWeakKey(key);
    if (keyFile !== undefined) refuseKeyInTarget(keyFile, this.transport.name);
  }

  private async isUnchanged(): Promise<boolean> {
    if (this.id === null) return false;
    const file = await readTargetFile(this.transport);
    return typeof file !== 'string' && file.id === this.id && file.isEncrypted === this.isEncrypted;
  }

  private async refresh(): Promise<void> {
    const { transport } = this;
    const { id, master } = this.state;
    const state = await inspect(transport, id === null ? this.#keys : { key: master?.export() });
    // A plain target keeps its backups without its target file.
    if (id !== null && (state.isEmpty || (state.id ?? id) !== id))
      throw new ArchipelagoError('conflict', `the target ${transport.name} was removed or replaced while in use`, {
        hint: 'check that the file system is still mounted',
      });
    await this.adopt({ ...state, id: state.id ?? id });
  }

  private async adopt(found: Inspection): Promise<void> {
    // Later inspections use the master key.
    const state = { ...found, opened: found.opened ?? this.state.opened };
    this.acceptedSlots = await acceptSlots(this.transport, state, this.#keys);
    this.state = state;
  }

  private async refreshIfPresent(): Promise<void> {
    if (await this.isUnchanged()) return;
    await this.refresh().catch((error: unknown) => {
      if (this.id !== null || !hasCode(error, 'not-found')) throw error;
    });
  }

  private async create(): Promise<void> {
    const { transport, isEncrypted } = this;
    const { key } = this.#keys;
    const isNewKey = isEncrypted && this.state.master === null;
    if (isNewKey && key === undefined)
      throw new ArchipelagoError('invalid-argument', `a new encrypted target at ${transport.name} needs a key`, {
        hint: 'pass one with --key-file',
      });
    const master = isNewKey ? new MasterKey() : this.state.master;
    // The slot comes first, so that any process can finish this initialization.
    const slot = isNewKey ? await addSlot(transport, master!, key!) : null;
    // An interrupted initialization may have written only one copy.
    await this.repairSlots();
    await createTargetFile(transport, { id: master?.id ?? randomId(), isEncrypted });
    const file = await readTargetFile(transport);
    if (typeof file === 'string') throw notATarget(transport);
    const isOwnKey = file.id === master?.id;
    if (slot !== null && !isOwnKey) await removeSlot(transport, slot);
    await this.adopt(await inspect(transport, isOwnKey ? { key: master.export() } : this.#keys));
  }

  private async repairSlots(): Promise<string[]> {
    const slots = this.state.slots.filter(({ wrapped }) => wrapped !== null);
    for (const { wrapped, lostCopies } of slots) await writeCopies(this.transport, lostCopies, wrapped!);
    const repaired = this.state.slots.map((slot) => (slots.includes(slot) ? { ...slot, lostCopies: [] } : slot));
    this.state = { ...this.state, slots: repaired };
    return slots.flatMap(({ lostCopies }) => lostCopies);
  }

  /** Only a user's key proves a slot. With a master key, this would authenticate a replaced one. */
  private async repairMac(): Promise<string[]> {
    const { master, slots, opened } = this.state;
    const slot = slots.find(({ wrapped }) => opened && wrapped?.equals(opened));
    if (master === null || slot === undefined || isAuthentic(slot, master)) return [];
    const repaired = await writeMac(this.transport, master, slot);
    this.state = { ...this.state, slots: slots.with(slots.indexOf(slot), repaired) };
    return [macKeyOf(slot.name)];
  }

  private async rewriteTargetFile(): Promise<void> {
    await writeTargetFile(this.transport, { id: this.id!, isEncrypted: this.isEncrypted });
    this.state = { ...this.state, targetFile: 'intact' };
  }
}
