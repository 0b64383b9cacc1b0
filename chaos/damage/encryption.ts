/** What the sweep needs for an encrypted store. */
import type { Generation } from '../../src/base/index.ts';
import { storeCall, type UserKey } from '../../src/blocker/index.ts';
import { MasterKey } from '../../src/crypto/master-key.ts';
import type { StoreImage, SweptStore } from './store.ts';

export const SWEEP_KEY: UserKey = { file: 'sweep.key', bytes: Buffer.from('the key of the damage sweep') };

/**
 * Runs scrypt only once for each slot content and key, because it costs more than the rest of a case. Returns the
 * function that ends this.
 */
export function rememberUnwrappedKeys(): () => void {
  const { unwrap } = MasterKey;
  const results = new Map<string, Promise<MasterKey | null>>();
  MasterKey.unwrap = (wrapped, key) => {
    const name = `${wrapped.toString('hex')} ${key.toString('hex')}`;
    if (!results.has(name)) results.set(name, unwrap(wrapped, key));
    return results.get(name)!;
  };
  return () => {
    MasterKey.unwrap = unwrap;
  };
}

/** Returns the content of each block object, by which the sweep selects them. The store must have `image`. */
export async function plaintextBlocks(swept: SweptStore, image: StoreImage): Promise<Map<string, Uint8Array>> {
  const stored = [...image].filter(([name]) => swept.kindOf(name) === 'block');
  const blocks = new Map<string, Uint8Array>(stored.map(([name, { data }]) => [name, data]));
  if (swept.key === undefined) return blocks;
  const store = await swept.open(true);
  for (const [name, { length }] of blocks) {
    const [generation, index] = name
      .split(/[./]/)
      .slice(-2)
      .map((digits) => Number.parseInt(digits, 16));
    const object = store.immutableObject(generation as Generation, index!);
    const plaintext = new Uint8Array(length);
    await storeCall((waiter) => object.read(0, plaintext, waiter)).finally(() => object.release());
    blocks.set(name, plaintext);
  }
  await store.close();
  return blocks;
}
