/**
 * Replaces the resources of a Kubernetes cluster that has survived the site. A handle is matched by the identity that
 * the restore recorded, which neither a rename nor a label changes.
 *
 * Saved resources of a lost Kubernetes cluster look the same, and name claims that no longer exist. So no replacement
 * that depends on a resource outside the result has the policy `Delete`.
 */
import { ArchipelagoError, plural, REPLACED_LABEL } from '../../../base/index.ts';
import { DRIVER_NAME } from '../identity.ts';
import type { Inventory, InventoryItem } from './inventory.ts';
import { nodeAffinityOf, Replacements } from './replacements.ts';
import { formatQuantity, type Metadata, parseQuantity, type Resource, type ResourceOf } from './resources.ts';

const FORMER_POLICY_LABEL = `${DRIVER_NAME}/former-policy`;

type PersistentVolume = ResourceOf<'PersistentVolume'>;
type Content = ResourceOf<'VolumeSnapshotContent'>;

export function replaceResources({ clusterId, items }: Inventory, resources: readonly Resource[]): Replacements {
  const result = new Replacements();
  const current = new Map(items.map(({ handle, labels }) => [handle, labels]));
  const restored = Map.groupBy(items, ({ oldHandle }) => oldHandle);
  const findRestored = ({ kind, metadata: { name } }: PersistentVolume | Content, handle: string | undefined) => {
    if (handle === undefined) return null;
    // After a failback, the old volume still exists, with outdated data.
    const successor = current.get(handle)?.[REPLACED_LABEL];
    if (current.has(handle) && successor === undefined) return null;
    const copies = currentCopies(restored, successor ?? handle);
    if (copies.length === 1) return copies[0]!;
    const reason =
      copies.length === 0
        ? `${handle} has not been restored; restore it under its old name, if it has a backup`
        : `${handle} was restored as ${copies.map((copy) => `'${copy.name}'`).join(' and ')}; remove all but one`;
    result.omit(kind, name, reason);
    return null;
  };

  for (const old of resources.filter((each) => each.kind === 'PersistentVolume')) {
    const volume = old.spec.csi?.driver === DRIVER_NAME && findRestored(old, old.spec.csi.volumeHandle);
    if (volume) replaceVolume(result, old, volume, clusterId);
  }
  refuseAttached(resources, new Set(result.items.map(({ metadata }) => metadata.name)));
  if (result.items.some(({ metadata }) => metadata.labels?.[FORMER_POLICY_LABEL]))
    result.warnings.push(
      `the PersistentVolumes with the label ${FORMER_POLICY_LABEL} have the policy Retain; ` +
        'set Delete again once they are bound, as in docs/guides/kubernetes.md',
    );

  const owners = new Map(
    resources
      .filter((each) => each.kind === 'VolumeSnapshot')
      .map((each) => [each.status?.boundVolumeSnapshotContentName, each]),
  );
  for (const old of resources.filter((each) => each.kind === 'VolumeSnapshotContent')) {
    const handle = old.spec.source.snapshotHandle ?? old.status?.snapshotHandle;
    const snapshot = old.spec.driver === DRIVER_NAME && findRestored(old, handle);
    if (snapshot) replaceSnapshot(result, old, owners.get(old.metadata.name), snapshot);
  }
  return result;
}

/** Returns the volumes that were restored from `handle`. After several switches, the successors stand in for them. */
function currentCopies(restored: ReadonlyMap<string | null, InventoryItem[]>, handle: string): InventoryItem[] {
  const sources = new Set([handle]);
  for (const source of sources) {
    const copies = restored.get(source) ?? [];
    const current = copies.filter(({ labels }) => !(REPLACED_LABEL in labels));
    if (current.length > 0) return current;
    for (const { labels } of copies) sources.add(labels[REPLACED_LABEL]!);
  }
  return [];
}

function replaceVolume(result: Replacements, old: PersistentVolume, volume: InventoryItem, clusterId: string): void {
  const { kind, metadata, spec, status } = old;
  if (spec.claimRef === undefined) {
    result.omit(kind, metadata.name, 'a claim of any namespace could bind it; set its claimRef');
    return;
  }
  const isReleased = status?.phase === 'Released' || status?.phase === 'Failed';
  const deletes = spec.persistentVolumeReclaimPolicy === 'Delete';
  if (isReleased && deletes)
    result.warnings.push(
      `${kind} '${metadata.name}' has lost its claim; it gets the policy Retain, which keeps the restored volume`,
    );
  const capacityBytes = parseQuantity(spec.capacity?.['storage'] ?? '');
  if (capacityBytes > volume.sizeBytes)
    result.warnings.push(
      `volume '${volume.name}' was restored with ${formatQuantity(volume.sizeBytes)}, but its ${kind} has ` +
        `${formatQuantity(capacityBytes)}; grow it with \`archipelago volume resize\``,
    );
  // The claimRef keeps its uid: a bound claim accepts only a volume that has it.
  result.add(kind, withFormerPolicy(metadata, deletes && !isReleased), {
    ...spec,
    csi: { ...spec.csi, volumeHandle: volume.handle },
    nodeAffinity: nodeAffinityOf(clusterId, spec.nodeAffinity?.required.nodeSelectorTerms),
    persistentVolumeReclaimPolicy: 'Retain',
  });
}

/** Drops the label of an earlier replacement, because an operator may have chosen `Retain` since. */
function withFormerPolicy({ labels: old = {}, ...metadata }: Metadata, mayDelete: boolean): Metadata {
  const { [FORMER_POLICY_LABEL]: _, ...others } = old;
  const labels = mayDelete ? { ...others, [FORMER_POLICY_LABEL]: 'Delete' } : others;
  return Object.keys(labels).length === 0 ? metadata : { ...metadata, labels };
}

/** The attacher reads the handle from the PersistentVolume, so a late detach would fence the new pod. */
function refuseAttached(resources: readonly Resource[], replaced: ReadonlySet<string | undefined>): void {
  const [first, ...others] = resources
    .filter((each) => each.kind === 'VolumeAttachment')
    .filter(({ spec }) => replaced.has(spec.source.persistentVolumeName));
  if (first === undefined) return;
  const { source, nodeName } = first.spec;
  const more = others.length === 0 ? '' : ` (and ${plural(others.length, 'more attachment')})`;
  throw new ArchipelagoError(
    'in-use',
    `PersistentVolume '${source.persistentVolumeName}' is still attached to ${nodeName}${more}`,
    {
      hint: 'stop the pods, and repeat the command when `kubectl get volumeattachments` no longer lists their volumes',
    },
  );
}

/**
 * Only a pre-provisioned content can name a snapshot handle, and the snapshot controller binds it only to a
 * VolumeSnapshot that names the content. So both are replaced. The VolumeSnapshot comes first, because the controller
 * would take a new snapshot if the content were deleted before it.
 */
function replaceSnapshot(
  result: Replacements,
  { kind, metadata, spec }: Content,
  owner: ResourceOf<'VolumeSnapshot'> | undefined,
  { handle }: InventoryItem,
): void {
  const { namespace, name, uid } = spec.volumeSnapshotRef;
  if (owner !== undefined)
    result.add(owner.kind, withoutGroup(owner.metadata), {
      ...owner.spec,
      source: { volumeSnapshotContentName: metadata.name },
    });
  else if (uid !== undefined)
    result.warnings.push(
      `the input lacks VolumeSnapshot ${namespace}/${name} of ${kind} '${metadata.name}'; ` +
        'if it still exists, repeat the command with the volumesnapshots of all namespaces',
    );
  const binding = owner === undefined ? { deletionPolicy: 'Retain' } : { volumeSnapshotRef: { namespace, name } };
  result.add(kind, metadata, { ...spec, source: { snapshotHandle: handle }, ...binding });
}

/** The group keeps its old handle, and deleting it would otherwise delete the restored members. */
function withoutGroup({ ownerReferences = [], ...metadata }: Metadata): Metadata {
  const others = ownerReferences.filter(({ kind }) => kind !== 'VolumeGroupSnapshot');
  return others.length === 0 ? metadata : { ...metadata, ownerReferences: others };
}
