/** The runs that have an encrypted store, and the encryption of a simulated store. */
import { overriding } from '../../src/blocker/encryption/overriding.ts';
import { type BlockStore, encryptStore, type NodeStore, openMemoryStore } from '../../src/blocker/index.ts';
import { MasterKey } from '../../src/crypto/master-key.ts';

/** Planted bugs and tests record lower seeds, and encryption would change their histories. */
export const FIRST_ENCRYPTED_SEED = 10_004;
const ENCRYPTED_EVERY = 5;

/** Draws no random salt, so that a run depends only on its seed. */
class RepeatableKey extends MasterKey {
  override encrypt(name: string, content: Uint8Array): Buffer {
    return this.encryptRepeatably(name, content);
  }
}

export const SIM_KEY: MasterKey = new RepeatableKey(Buffer.alloc(32, 'simulated'));

export const isEncryptedSeed = (seed: number): boolean => encryptedSeedFrom(seed) === seed;

/** Returns the first seed at or after `from` whose store is encrypted. */
export function encryptedSeedFrom(from: number): number {
  return (
    FIRST_ENCRYPTED_SEED + ENCRYPTED_EVERY * Math.max(0, Math.ceil((from - FIRST_ENCRYPTED_SEED) / ENCRYPTED_EVERY))
  );
}

/**
 * Puts the production wrapper around the store's methods. The store keeps its identity, because a simulation sets its
 * fields. Its caches stay below the wrapper, as in production.
 */
export function encryptInPlace<Store extends BlockStore>(store: Store): Store {
  const driver = overriding(store as BlockStore as NodeStore, { backups: openMemoryStore().backups });
  // Only the members that the wrapper overrides are enumerable.
  return Object.assign(store, encryptStore(driver, SIM_KEY));
}
