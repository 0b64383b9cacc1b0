/** The result of `archipelago kubernetes replacements`. */
import { TOPOLOGY_KEY } from '../../kubernetes/topology.ts';
import type { Metadata, NodeSelectorTerm } from './resources.ts';

const API_VERSIONS = {
  PersistentVolume: 'v1',
  VolumeSnapshot: 'snapshot.storage.k8s.io/v1',
  VolumeSnapshotContent: 'snapshot.storage.k8s.io/v1',
};
/** These annotations record an old handle, or an operation on the old resource. */
const STALE_ANNOTATIONS =
  /\/(last-applied-configuration|volumeGroupSnapshotHandle|volumesnapshot-being-(created|deleted))$/;

export class Replacements {
  readonly items: { apiVersion: string; kind: string; metadata: Metadata; spec: object }[] = [];
  readonly warnings: string[] = [];
  isComplete = true;

  add(kind: keyof typeof API_VERSIONS, { annotations = {}, ...metadata }: Metadata, spec: object): void {
    const kept = Object.entries(annotations).filter(([key]) => !STALE_ANNOTATIONS.test(key));
    this.items.push({
      apiVersion: API_VERSIONS[kind],
      kind,
      metadata: { ...metadata, ...(kept.length > 0 && { annotations: Object.fromEntries(kept) }) },
      spec,
    });
  }

  omit(kind: string, name: string, reason: string): void {
    this.warnings.push(`${kind} '${name}' is left out: ${reason}`);
    this.isComplete = false;
  }
}

/** Limits a PersistentVolume to the hosts of a cluster, and keeps the other conditions of `terms`. */
export function nodeAffinityOf(clusterId: string, terms: readonly NodeSelectorTerm[] = [{}]) {
  const nodeSelectorTerms = terms.map(({ matchExpressions = [], ...term }) => ({
    ...term,
    matchExpressions: [
      ...matchExpressions.filter(({ key }) => key !== TOPOLOGY_KEY),
      { key: TOPOLOGY_KEY, operator: 'In', values: [clusterId] },
    ],
  }));
  return { required: { nodeSelectorTerms } };
}
