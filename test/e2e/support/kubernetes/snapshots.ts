/** Stands in for the resources of the Kubernetes snapshot controller, which Debian and conda-forge lack. */
const GROUP = 'snapshot.storage.k8s.io';

export const SNAPSHOT_DEFINITIONS = [
  ['VolumeSnapshot', 'volumesnapshots', 'Namespaced'],
  ['VolumeSnapshotContent', 'volumesnapshotcontents', 'Cluster'],
  ['VolumeSnapshotClass', 'volumesnapshotclasses', 'Cluster'],
].map(([kind, plural, scope]) => ({
  apiVersion: 'apiextensions.k8s.io/v1',
  kind: 'CustomResourceDefinition',
  metadata: { name: `${plural}.${GROUP}`, annotations: { 'api-approved.kubernetes.io': 'unapproved, for tests' } },
  spec: {
    group: GROUP,
    names: { kind, plural },
    scope,
    versions: [
      {
        name: 'v1',
        served: true,
        storage: true,
        schema: { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } },
      },
    ],
  },
}));

/** The VolumeSnapshot `monday` and its content, as they are once the snapshotter has taken the snapshot. */
export function dynamicSnapshot(volumeHandle: string, snapshotHandle: string) {
  const finalizers = ['snapshot.storage.kubernetes.io/protection'];
  const reference = { namespace: 'default', name: 'monday' };
  return [
    {
      apiVersion: `${GROUP}/v1`,
      kind: 'VolumeSnapshot',
      metadata: { ...reference, finalizers },
      spec: { volumeSnapshotClassName: 'archipelago', source: { persistentVolumeClaimName: 'data' } },
      status: { boundVolumeSnapshotContentName: 'snapcontent-1' },
    },
    {
      apiVersion: `${GROUP}/v1`,
      kind: 'VolumeSnapshotContent',
      metadata: { name: 'snapcontent-1', finalizers },
      spec: {
        driver: 'csi.archipelago',
        deletionPolicy: 'Delete',
        source: { volumeHandle },
        volumeSnapshotRef: { ...reference, uid: '1' },
      },
      status: { snapshotHandle },
    },
  ] as const;
}
