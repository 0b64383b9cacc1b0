/**
 * The admin operations for the key slots of an encrypted store.
 *
 * Invariant: a slot is removed only after every member has read its key file again, and has opened another slot with it
 * and not this one. Concurrent removals therefore need no lock: none of them can take a slot that a member uses.
 */
import type { AdminHandlers } from '../../api/handlers.ts';
import type { StoreKeysView } from '../../api/store-keys.ts';
import { ArchipelagoError, shortList } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { DataMethods } from '../../cluster/protocol.ts';
import { STORE_KEY_TIMEOUT_MS } from '../../cluster/store-key-methods.ts';
import { isWeakKey, parseKey } from '../../crypto/key-file.ts';
import { WEAK_KEY_WARNING } from '../../daemon/store-key.ts';
import type { Caller } from '../../rpc/index.ts';
import { slotInUseError } from './errors.ts';

/** The first two operations need no quorum, so that an operator can repair the slots at any time. */
export function storeKeyHandlers(cluster: ClusterAccess, request: Caller<DataMethods>) {
  return {
    listStoreKeys: () => describeSlots(cluster, request),
    async addStoreKey({ body }) {
      const key = parseKey(Buffer.from(body.key, 'base64'), 'the key');
      const slot = await request('addKeySlot', { key: key.toString('base64') });
      return { ...slot, warnings: isWeakKey(key) ? [WEAK_KEY_WARNING] : [] };
    },
    async removeStoreKey({ id }) {
      // The list of members must include every node that has joined.
      await cluster.barrier();
      checkRemoval(id, await describeSlots(cluster, request));
      await request('removeKeySlot', { id });
      return { id };
    },
  } satisfies Partial<AdminHandlers>;
}

async function describeSlots(cluster: ClusterAccess, request: Caller<DataMethods>): Promise<StoreKeysView> {
  const slots = await request('listKeySlots', {});
  const members = cluster.members().toSorted();
  const outcomes = await cluster.atNodes(members, 'usedKeySlots', () => ({}), STORE_KEY_TIMEOUT_MS);
  const nodesOf = (id: string) =>
    members.filter((_, place) => {
      const outcome = outcomes[place]!;
      return 'value' in outcome && outcome.value.includes(id);
    });
  return {
    slots: slots.map((slot) => ({ ...slot, nodes: nodesOf(slot.id) })),
    problems: outcomes.flatMap((outcome, place) =>
      'error' in outcome ? { node: members[place]!, problem: outcome.error.message } : [],
    ),
  };
}

function checkRemoval(id: string, { slots, problems }: StoreKeysView): void {
  const slot = slots.find((each) => each.id === id);
  if (slot === undefined) {
    throw new ArchipelagoError('not-found', `there is no key slot ${id}`, {
      hint: 'list them with `archipelago store-key ls`',
    });
  }
  if (slot.nodes.length > 0) throw slotInUseError(id, slot.nodes);
  const [first] = problems;
  if (first === undefined) return;
  const nodes = shortList(problems.map(({ node }) => node));
  throw new ArchipelagoError(
    'conflict',
    `${nodes} may still need the key slot ${id}; ${first.node}: ${first.problem}`,
    {
      hint: 'start each node with a valid key file, or remove it with `archipelago cluster remove`',
    },
  );
}
