/** Volumes as the admin API shows them: what the registry says, with what the nodes know of those that are open. */

import type { CloneRequest, CloneView, CollectionView, HoldView, VolumeView } from '../../../api/admin.ts';
import { assert, type VolumeId } from '../../../base/index.ts';
import type { CollectionProgress } from '../../../mapper/index.ts';
import { ACCOUNT_LABEL, type CollectionRecord, type Registry, type VolumeRecord } from '../../../registry/index.ts';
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

export function volumeView(registry: Registry, record: VolumeRecord, stats: GatheredStats): VolumeView {
  assert(record.kind !== 'table', 'people see no tables');
  const known = stats.get(record.id);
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

export function cloneView(
  registry: Registry,
  view: VolumeView,
  request: CloneRequest,
  warnings: readonly string[],
): CloneView {
  const account = view.labels[ACCOUNT_LABEL] || null;
  // The account may be created later, so a name that is mistyped is not an error.
  const isUnknown = request.account !== undefined && !registry.users().some((user) => user.account === account);
  const all = [...warnings, ...(isUnknown ? [`account '${account}' has no user`] : [])];
  return { ...view, account, accountInherited: account !== null && request.account === undefined, warnings: all };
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

/**
 * `progress` is null where the node does not answer; it may be of an older cycle, if that node has not heard of the
 * newer one.
 */
export function collectionView(
  running: CollectionRecord['running'],
  progress: CollectionProgress | null,
  last: CollectionRecord['last'],
  totals: CollectionRecord['totals'],
): CollectionView {
  const known = running !== null && progress?.cycle === running.cycle ? progress : null;
  return {
    running: running && {
      cycle: running.cycle,
      node: running.node,
      startedAt: running.startedAt,
      phase: known?.phase ?? 'unknown',
      pass: known?.pass ?? 0,
      volumesRead: known?.volumesRead ?? 0,
      volumes: known?.volumes ?? 0,
      pagesRead: known?.pagesRead ?? 0,
      listed: known?.listed ?? 0,
      freedBytes: known?.freedBytes ?? 0,
      freedObjects: known?.freedObjects ?? 0,
    },
    last,
    cycles: totals.cycles,
    freedBytes: totals.freedBytes,
    freedObjects: totals.freedObjects,
  };
}
