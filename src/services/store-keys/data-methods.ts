/** The data process's part in the replacement of keys. It has the store, and the store key. */
import { ArchipelagoError, type Clock, SerialQueue } from '../../base/index.ts';
import type { StoreKeys } from '../../blocker/index.ts';
import type { DataMethods } from '../../cluster/protocol.ts';
import { STORE_KEY_TIMEOUT_MS } from '../../cluster/store-key-methods.ts';
import type { Handlers } from '../../rpc/index.ts';
import { notEncryptedError, slotInUseError } from './errors.ts';
import { findUsedSlots, type KeyedNode } from './used-slots.ts';

export function storeKeyMethods(node: () => KeyedNode & { readonly clock: Clock }) {
  // Concurrent additions of one key then share a slot, and key derivations occupy at most one thread.
  const queue = new SerialQueue();
  const inTurn = <Result>(work: (keys: StoreKeys) => Promise<Result>) => {
    const { store, clock } = node();
    const deadlineMs = clock.nowMs() + STORE_KEY_TIMEOUT_MS;
    return queue.run(async () => {
      if (store.keys === undefined) throw notEncryptedError();
      // Its caller has reported a timeout, so it must neither take effect nor delay later requests.
      if (clock.nowMs() >= deadlineMs) throw new ArchipelagoError('unavailable', 'too many key commands are waiting');
      return work(store.keys);
    });
  };
  const usedIds = async (keys: StoreKeys) => (await findUsedSlots(keys, node())).map(({ id }) => id);
  return {
    listKeySlots: () => inTurn((keys) => keys.list()),
    usedKeySlots: () => inTurn(usedIds),
    addKeySlot: ({ key }) =>
      inTurn(async (keys) => {
        const [own] = await Promise.allSettled([usedIds(keys)]);
        return keys.add(Buffer.from(key, 'base64'), own.status === 'rejected');
      }),
    removeKeySlot: ({ id }) =>
      inTurn(async (keys) => {
        // The request may be late. This check keeps it from removing the last slot.
        if ((await usedIds(keys)).includes(id)) throw slotInUseError(id, [node().config.name]);
        await keys.remove(id);
      }),
  } satisfies Partial<Handlers<DataMethods>>;
}
