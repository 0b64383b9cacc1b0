/** The class that a request names for a new volume. */
import { DEFAULT_CLASS, requireFeature, supports } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';

/** Returns the field for the registry's command. The default class is valid at every feature level. */
export async function requestedClass(cluster: ClusterAccess, name: string | undefined): Promise<{ class?: string }> {
  if (name === undefined) return {};
  const { registry } = cluster;
  if (!supports(registry.level, 'classes')) await cluster.barrier();
  if (name === DEFAULT_CLASS && !supports(registry.level, 'classes')) return {};
  requireFeature(registry.level, 'classes', 'a storage class');
  return { class: name };
}
