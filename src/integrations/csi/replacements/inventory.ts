/** The volumes and snapshots of a cluster, with the handles that they had before a restore. */
import type { AdminRequest } from '../../../api/client/client.ts';
import type { VolumeDescription } from '../../../api/volumes/descriptions.ts';
import { list } from '../lists.ts';
import { volumeIdOf } from '../volume-ids.ts';

export interface InventoryItem extends Pick<VolumeDescription, 'name' | 'kind' | 'labels'> {
  readonly handle: string;
  /** Null unless it was restored under its old name. */
  readonly oldHandle: string | null;
  readonly originHandle: string | null;
  readonly sizeBytes: number;
}

export interface Inventory {
  readonly clusterId: string;
  readonly items: readonly InventoryItem[];
}

export async function readInventory(api: AdminRequest): Promise<Inventory> {
  const node = await api('identity');
  const oldHandles = new Map<string, string>();
  let after: string | undefined;
  do {
    const page: VolumeDescription[] = await api('describeVolumes', { query: { after } });
    for (const { id, restoredFrom } of page)
      if (restoredFrom !== null) oldHandles.set(id, volumeIdOf(restoredFrom, restoredFrom.id));
    after = page.at(-1)?.name;
  } while (after !== undefined);
  const items: InventoryItem[] = [];
  for (const kind of ['volume', 'snapshot'] as const) {
    const { found } = await list(api, kind, { maxEntries: 0, startingToken: '' });
    for (const { id, name, labels, size, originId } of found)
      items.push({
        name,
        kind,
        labels,
        handle: volumeIdOf(node, id),
        oldHandle: oldHandles.get(id) ?? null,
        originHandle: originId === null ? null : volumeIdOf(node, originId),
        sizeBytes: size,
      });
  }
  return { clusterId: node.clusterId, items };
}
