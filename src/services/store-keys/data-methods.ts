/** The data process's part in the replacement of keys. It has the store, and the store key. */
import { ArchipelagoError, SerialQueue } from '../../base/index.ts';
import type { NodeStore, StoreKeys } from '../../blocker/index.ts';
import type { DataMethods } from '../../cluster/protocol.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { readStoreKey } from '../../daemon/store-key.ts';
import type { Handlers } from '../../rpc/index.ts';
import { notEncryptedError, slotInUseError } from './errors.ts';

type Node = { readonly config: Pick<NodeConfig, 'name' | 'store'>; readonly store: NodeStore };

export function storeKeyMethods(node: () => Node) {
  // Concurrent additions of one key then share a slot, and key derivations occupy at most one thread.
  const queue = new SerialQueue();
  const inTurn = <Result>(work: (keys: StoreKeys) => Promise<Result>) =>
    queue.run(() => {
      const { keys } = node().store;
      return keys === undefined ? Promise.reject(notEncryptedError()) : work(keys);
    });
  return {
    listKeySlots: () => inTurn((keys) => keys.list()),
    usedKeySlots: () => inTurn((keys) => findUsedSlots(keys, node())),
    addKeySlot: ({ key }) => inTurn((keys) => keys.add(Buffer.from(key, 'base64'))),
    removeKeySlot: ({ id }) =>
      inTurn(async (keys) => {
        // The request may be late. This check keeps it from removing the last slot.
        if ((await findUsedSlots(keys, node())).includes(id)) throw slotInUseError(id, [node().config.name]);
        await keys.remove(id);
      }),
  } satisfies Partial<Handlers<DataMethods>>;
}

async function findUsedSlots(keys: StoreKeys, { config }: Node): Promise<string[]> {
  const key = await readStoreKey(config.store);
  if (key === undefined) throw notEncryptedError();
  const slots = await keys.openedBy(key.bytes);
  if (slots.length > 0) return slots;
  throw new ArchipelagoError('conflict', `the key in ${key.file} opens no slot, so the node cannot start again`, {
    hint: 'replace the file, or give its key a slot with `archipelago store-key add`',
  });
}
