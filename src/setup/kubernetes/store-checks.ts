/** Keeps a member from using another store than that of its cluster, or another key. */
import { ArchipelagoError, type Clock } from '../../base/index.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { keyFileOf } from '../../daemon/store-key.ts';
import type { KubernetesNode } from '../../integrations/kubernetes/api.ts';
import { TOPOLOGY_KEY } from '../../integrations/kubernetes/topology.ts';
import { findStoreCluster } from '../host/access.ts';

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

/** Compares with the store that the host's member has last used, and so needs no access to it. */
export function refuseOtherEncryption(configured: NodeConfig['store'], used: { readonly keyFile?: unknown }): void {
  const isEncrypted = used.keyFile !== undefined;
  if (isEncrypted === (keyFileOf(configured) !== undefined)) return;
  if (isEncrypted) {
    throw new ArchipelagoError('conflict', "the cluster's store is encrypted, but the chart has no key for it", {
      hint: 'set `store.encryption.secret` to the Secret with its key',
    });
  }
  throw new ArchipelagoError('conflict', "the cluster's store is not encrypted, but the chart has a key for it", {
    hint: 'unset `store.encryption.secret`; docs/guides/moving-to-encryption.md shows how to move to a new cluster',
  });
}

/** Resolves to the id of the store's cluster, or to null if the store is empty. Rejects unless the key fits. */
export async function findUnlockedCluster(config: NodeConfig, clock: Clock): Promise<string | null> {
  const found = await findStoreCluster(config, clock);
  if (found === null) return null;
  if (found.keyMismatch === null) return found.clusterId;
  throw new ArchipelagoError('conflict', found.keyMismatch, {
    hint:
      "the chart's `store.encryption.secret` must be set exactly if the cluster was created with it, " +
      'and a new key in that Secret needs `archipelago store-key add` first',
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

/** An unmounted store looks like that of a new installation. The labels differ, even while no controller responds. */
export function refuseLabeledNodes(nodes: readonly KubernetesNode['metadata'][]): void {
  const node = nodes.find(({ labels }) => TOPOLOGY_KEY in labels);
  if (node === undefined) return;
  const clusterId = node.labels[TOPOLOGY_KEY];
  const message = `the store has no cluster, but the Node ${node.name} belongs to the cluster ${clusterId}`;
  throw new ArchipelagoError('conflict', message, {
    hint:
      "check the chart's `store`, and that this host mounts a shared directory; " +
      `to create a new cluster instead, run \`kubectl label nodes --all ${TOPOLOGY_KEY}-\``,
  });
}
