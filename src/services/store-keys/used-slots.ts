/** Tests the key file of a running node, which the node's next process will need. */
import type { NodeProbes } from '../../api/probes.ts';
import { ArchipelagoError } from '../../base/index.ts';
import type { NodeStore, StoreKeys, StoreSlot } from '../../blocker/index.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { readStoreKey } from '../../daemon/store-key.ts';
import { StoreAccessWatch } from '../probes/store-access.ts';
import { notEncryptedError } from './errors.ts';

export interface KeyedNode {
  readonly config: Pick<NodeConfig, 'name' | 'store'>;
  readonly store: NodeStore;
}

/** Reads the file again, and throws unless it opens a slot. */
export async function findUsedSlots(keys: StoreKeys, { config }: KeyedNode): Promise<StoreSlot[]> {
  const key = await readStoreKey(config.store);
  if (key === undefined) throw notEncryptedError();
  const slots = await keys.openedBy(key.bytes);
  if (slots.length > 0) return slots;
  const hasSlots = (await keys.list()).some(({ intactCopies }) => intactCopies > 0);
  const cause = hasSlots ? `the key in ${key.file} opens no slot` : 'the store has lost all its key slots';
  throw new ArchipelagoError('conflict', `${cause}, so the node cannot start again`, {
    hint: 'give the key a slot with `archipelago store-key add`, or replace the file',
  });
}

/** Returns a sampler that never waits for the store. Its result is undefined unless there is a fault. */
export function watchStoreKey(node: KeyedNode): () => NodeProbes['storeKey'] {
  const { keys } = node.store;
  if (keys === undefined) return () => undefined;
  let damaged: StoreSlot | undefined;
  const watch = new StoreAccessWatch({
    async checkAccess() {
      damaged = (await findUsedSlots(keys, node)).find(({ intactCopies }) => intactCopies === 1);
    },
  });
  return () => {
    const error = watch.sample()?.error;
    if (error !== undefined) return { state: 'unusable', error };
    return damaged && { state: 'damaged', error: `the key slot ${damaged.id} has lost one of its two copies` };
  };
}
