/**
 * Rebuilds the resources of a lost Kubernetes cluster from the labels of volumes and snapshots. The driver never
 * receives their deletion policies, so all get Retain.
 */

import { ACCOUNT_LABEL, CLAIM_LABEL, SNAPSHOT_LABEL, USAGE_LABEL } from '../../../base/index.ts';
import { DRIVER_NAME } from '../identity.ts';
import { parseReference, parseUsage } from '../labels.ts';
import type { Inventory, InventoryItem } from './inventory.ts';
import { nodeAffinityOf, Replacements } from './replacements.ts';
import { formatQuantity } from './resources.ts';

const ASSUMED_USAGE = 'filesystem:ReadWriteOnce';
const RESOURCE_NAME = /^[a-z\d]([a-z\d-]{0,251}[a-z\d])?$/;
/** The snapshotter names a snapshot after the uid of its VolumeSnapshot. */
const SNAPSHOTTER_NAME = /^snapshot-[\da-f-]+$/;

export function rebuildResources(inventory: Inventory, storageClassName: string): Replacements {
  const result = new Replacements();
  addVolumes(result, inventory, storageClassName);
  addSnapshots(result, inventory);
  return result;
}

function addVolumes(result: Replacements, { clusterId, items }: Inventory, storageClassName: string): void {
  const volumes = items.filter(({ kind }) => kind === 'volume');
  for (const [volume, claimRef] of withReferences(result, volumes, CLAIM_LABEL)) {
    const { name, labels, handle, sizeBytes } = volume;
    const remedy = `set the label ${USAGE_LABEL} to a value such as block:ReadWriteMany`;
    const usage = parseUsage(labels[USAGE_LABEL] ?? ASSUMED_USAGE);
    if (usage === null) {
      result.omit('volume', name, `its usage is malformed; ${remedy}`);
      continue;
    }
    if (!(USAGE_LABEL in labels))
      result.warnings.push(`volume '${name}' is assumed to be ${ASSUMED_USAGE}; if its claim differs, ${remedy}`);
    const { fsType, ...modes } = usage;
    const account = labels[ACCOUNT_LABEL];
    // Without the annotation, the provisioner would ignore a later change of the policy to Delete.
    const metadata = { name: resourceNameOf(volume), annotations: { 'pv.kubernetes.io/provisioned-by': DRIVER_NAME } };
    result.add('PersistentVolume', metadata, {
      claimRef,
      capacity: { storage: formatQuantity(sizeBytes) },
      ...modes,
      storageClassName,
      persistentVolumeReclaimPolicy: 'Retain',
      csi: { driver: DRIVER_NAME, volumeHandle: handle, fsType, ...(account && { volumeAttributes: { account } }) },
      nodeAffinity: nodeAffinityOf(clusterId),
    });
  }
}

function addSnapshots(result: Replacements, { items }: Inventory): void {
  const labelsByHandle = new Map(items.map(({ handle, labels }) => [handle, labels]));
  const sourceLabel = ({ originHandle }: InventoryItem, key: string) =>
    labelsByHandle.get(originHandle ?? '')?.[key] ?? '';
  // Version 0.5.0 labelled no snapshots, but a VolumeSnapshot is always in the namespace of its claim.
  const deriveLabel = (snapshot: InventoryItem) => {
    const claim = parseReference(sourceLabel(snapshot, CLAIM_LABEL));
    return claim && SNAPSHOTTER_NAME.test(snapshot.name) ? `${claim.namespace}/${snapshot.name}` : undefined;
  };
  const snapshots = items.filter(({ kind }) => kind === 'snapshot');
  for (const [snapshot, volumeSnapshotRef] of withReferences(result, snapshots, SNAPSHOT_LABEL, deriveLabel)) {
    const metadata = { name: resourceNameOf(snapshot) };
    result.add('VolumeSnapshot', volumeSnapshotRef, { source: { volumeSnapshotContentName: metadata.name } });
    result.add('VolumeSnapshotContent', metadata, {
      driver: DRIVER_NAME,
      deletionPolicy: 'Retain',
      source: { snapshotHandle: snapshot.handle },
      sourceVolumeMode: parseUsage(sourceLabel(snapshot, USAGE_LABEL))?.volumeMode,
      volumeSnapshotRef,
    });
  }
}

/** Yields the items whose label names a resource that no other item names: a retained volume outlives its claim. */
function* withReferences(
  result: Replacements,
  items: readonly InventoryItem[],
  key: string,
  deriveLabel?: (item: InventoryItem) => string | undefined,
) {
  for (const [label, group] of Map.groupBy(items, (item) => item.labels[key] ?? deriveLabel?.(item))) {
    if (label === undefined) continue;
    const reference = parseReference(label);
    for (const item of group) {
      const { kind, name } = item;
      if (reference === null) result.omit(kind, name, `its label ${key} must be a complete NAMESPACE/NAME`);
      else if (group.length > 1)
        result.omit(kind, name, `${group.length} ${kind}s have the label ${key}=${label}; remove it from all but one`);
      else yield [item, reference] as const;
    }
  }
}

function resourceNameOf({ name, handle }: InventoryItem): string {
  return RESOURCE_NAME.test(name) ? name : `archipelago-${handle}`;
}
