/** Keeps a member from using another store than that of its cluster. */
import { ArchipelagoError } from '../../base/index.ts';

export interface StoreLocation {
  readonly kind: string;
  readonly mapsPool?: string | undefined;
  readonly blocksPool?: string | undefined;
  readonly namespace?: string | undefined;
}

function describe({ kind, mapsPool = 'maps', blocksPool = 'blocks', namespace }: StoreLocation): string {
  return kind === 'rados' ? `the pools '${mapsPool}' and '${blocksPool}', namespace '${namespace}'` : 'a directory';
}

/** Both pools of a cluster have the same superblock, so that alone would accept one in place of the other. */
export function refuseOtherLocation(configured: StoreLocation, used: StoreLocation): void {
  if (describe(configured) === describe(used)) return;
  throw new ArchipelagoError('conflict', `the cluster uses ${describe(used)}, not ${describe(configured)}`, {
    hint: "correct the chart's `store`; a new cluster also needs another `stateDirectory`",
  });
}

/** `found` is the cluster that the store has. */
export function refuseOtherCluster(found: string | null, clusterId: string): void {
  if (found === clusterId) return;
  const content = found === null ? 'no cluster' : `the cluster ${found}`;
  throw new ArchipelagoError('conflict', `the store has ${content}, but the nodes belong to the cluster ${clusterId}`, {
    hint: "check the chart's `store`, and that this host mounts a shared directory",
  });
}
