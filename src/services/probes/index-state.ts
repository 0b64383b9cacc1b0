/** Combines the registry's record of the object index with the probes of the nodes. */
import type { ClusterView, NodeView } from '../../api/admin.ts';
import type { IndexProbe } from '../../api/probes.ts';
import { INDEX_DAMAGE_LABEL } from '../../base/index.ts';
import type { VolumeRecord } from '../../registry/index.ts';

const FAULTS: readonly (IndexProbe['state'] | undefined)[] = ['no-owner', 'hung', 'failing'];

export function objectIndexState(
  record: Pick<VolumeRecord, 'owner' | 'labels'> | null,
  nodes: readonly Pick<NodeView, 'name' | 'up' | 'probes'>[],
  hasQuorum: boolean,
): NonNullable<ClusterView['objectIndex']> {
  if (record === null) return { state: 'unused', node: null };
  const node = record.owner?.node ?? null;
  const damage = record.labels[INDEX_DAMAGE_LABEL];
  if (damage !== undefined) return { state: 'damaged', node, error: damage };
  if (!hasQuorum) return { state: 'no-owner', node, error: 'an owner needs a quorum' };
  if (node === null) {
    const failed = nodes.find(({ probes }) => FAULTS.includes(probes?.objectIndex.state));
    return failed ? { ...failed.probes!.objectIndex, state: 'no-owner', node: failed.name } : { state: 'idle', node };
  }
  const { up, probes } = nodes.find(({ name }) => name === node) ?? {};
  if (!up) return { state: 'hung', node, error: 'its owner is down' };
  if (probes === undefined) return { state: 'unknown', node };
  if (probes.dataProcess.state === 'hung') return { ...probes.dataProcess, state: 'hung', node };
  // The last sample may precede the ownership.
  return FAULTS.includes(probes.objectIndex.state) ? { ...probes.objectIndex, node } : { state: 'serving', node };
}
