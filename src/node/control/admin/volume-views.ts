/** Volumes as the admin API shows them: what the registry says, with what the nodes know of those that are open. */

import type { HoldView, VolumeView } from '../../../api/admin.ts';
import { assert, type VolumeId } from '../../../base/index.ts';
import type { Registry, VolumeRecord } from '../../../registry/index.ts';
import type { VolumeStats } from '../../../volume/index.ts';

/** Of a volume that the store was too slow to tell of. */
export const UNKNOWN = -1;

/** What all nodes that answered know, added up by volume. */
export type GatheredStats = ReadonlyMap<VolumeId, { clients: number; blocks: number | null }>;

export function gatherStats(answers: readonly (readonly VolumeStats[])[]): GatheredStats {
  const gathered = new Map<VolumeId, { clients: number; blocks: number | null }>();
  for (const { id, clients, blocks } of answers.flat()) {
    const sum = gathered.get(id) ?? { clients: 0, blocks: null };
    sum.clients += clients;
    // A volume's map is open at its owner alone; a snapshot's is the same wherever it is.
    sum.blocks ??= blocks;
    gathered.set(id, sum);
  }
  return gathered;
}

/** `stats` may be omitted for a volume that no node can have open. */
export function volumeView(registry: Registry, record: VolumeRecord, stats?: GatheredStats): VolumeView {
  assert(record.kind !== 'table', 'people see no tables');
  const known = stats?.get(record.id);
  const blocks = record.kind === 'snapshot' ? (record.root?.blocks ?? 0) : (known?.blocks ?? record.root?.blocks ?? 0);
  return {
    name: record.name,
    id: String(record.id),
    kind: record.kind,
    size: record.sizeBytes,
    blockSize: record.blockSizeBytes,
    origin: registry.originName(record),
    originId: record.originId === null ? null : String(record.originId),
    owner: record.owner && { node: record.owner.node, epoch: String(record.owner.epoch) },
    clients: known?.clients ?? 0,
    allocatedBytes:
      blocks === UNKNOWN
        ? null
        : Math.min(
            blocks * record.blockSizeBytes,
            Math.ceil(record.sizeBytes / record.blockSizeBytes) * record.blockSizeBytes,
          ),
    createdAt: record.createdAt,
    labels: { ...record.labels },
  };
}

export function holdView({ hold, fenced }: VolumeRecord): HoldView {
  const nodes = hold?.holders.map(({ node }) => node) ?? [];
  const sticky = hold?.holders.flatMap((holder) => (holder.sticky ? holder.node : [])) ?? [];
  const holder = hold === null || hold.mode === 'shared' ? null : (nodes[0] ?? null);
  const openings = Object.fromEntries(
    hold?.holders.flatMap(({ node, opening }) => (opening === undefined ? [] : [[node, opening]])) ?? [],
  );
  return { mode: hold?.mode ?? null, holder, nodes, sticky, openings, fenced: [...fenced] };
}
