/** The data process's part in the replacement of keys. It has the store, and the store key. */
import { SerialQueue } from '../../base/index.ts';
import type { StoreKeys } from '../../blocker/index.ts';
import type { DataMethods } from '../../cluster/protocol.ts';
import type { Handlers } from '../../rpc/index.ts';
import { notEncryptedError, slotInUseError } from './errors.ts';
import { findUsedSlots, type KeyedNode } from './used-slots.ts';

export function storeKeyMethods(node: () => KeyedNode) {
  // Concurrent additions of one key then share a slot, and key derivations occupy at most one thread.
  const queue = new SerialQueue();
  const inTurn = <Result>(work: (keys: StoreKeys) => Promise<Result>) =>
    queue.run(() => {
      const { keys } = node().store;
      return keys === undefined ? Promise.reject(notEncryptedError()) : work(keys);
    });
  const usedIds = async (keys: StoreKeys) => (await findUsedSlots(keys, node())).map(({ id }) => id);
  return {
    listKeySlots: () => inTurn((keys) => keys.list()),
    usedKeySlots: () => inTurn(usedIds),
    addKeySlot: ({ key }) => inTurn((keys) => keys.add(Buffer.from(key, 'base64'))),
    removeKeySlot: ({ id }) =>
      inTurn(async (keys) => {
        // The request may be late. This check keeps it from removing the last slot.
        if ((await usedIds(keys)).includes(id)) throw slotInUseError(id, [node().config.name]);
        await keys.remove(id);
      }),
  } satisfies Partial<Handlers<DataMethods>>;
}
