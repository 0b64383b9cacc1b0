/** The RPC methods for the key slots of an encrypted store. The data process serves them. */
import type { StoreSlot } from '../blocker/index.ts';
import { method, type None } from '../rpc/index.ts';

/** A call derives a key for each slot, on a host that may be busy. */
export const STORE_KEY_TIMEOUT_MS = 20_000;
const OPTIONS = { timeoutMs: STORE_KEY_TIMEOUT_MS, idempotent: true, replyBytes: 16 << 10 };

export const STORE_KEY_METHODS = {
  /** Reads the node's key file again, and returns the slots that it opens. Fails if there are none. */
  usedKeySlots: method<None, string[]>(OPTIONS),
};

/** Other nodes cannot call these. */
export const LOCAL_STORE_KEY_METHODS = {
  listKeySlots: method<None, StoreSlot[]>(OPTIONS),
  /** `key` is in base64. */
  addKeySlot: method<{ key: string }, { id: string; created: boolean }>(OPTIONS),
  removeKeySlot: method<{ id: string }>(OPTIONS),
};
