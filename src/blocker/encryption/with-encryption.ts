import type { NodeStore } from '../store.ts';
import { encryptStore } from './encrypted-store.ts';
import type { StoreKeys } from './store-keys.ts';

/** The last step of opening any driver. A plain store has no `keys`, and is returned as it is. */
export function withEncryption(store: NodeStore, keys: StoreKeys | undefined): NodeStore {
  return keys === undefined ? store : encryptStore(Object.assign(store, { keys }), keys.master);
}
