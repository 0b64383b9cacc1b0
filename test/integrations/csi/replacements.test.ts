import { createReadStream } from 'node:fs';
import { Readable } from 'node:stream';
import { describe, expect, it } from 'vitest';
import { REPLACED_LABEL } from '../../../src/base/index.ts';
import { claimLabels } from '../../../src/integrations/csi/labels.ts';
import type { VolumeCapability } from '../../../src/integrations/csi/messages.ts';
import { rebuildResources } from '../../../src/integrations/csi/replacements/from-labels.ts';
import { replaceResources } from '../../../src/integrations/csi/replacements/from-resources.ts';
import type { InventoryItem } from '../../../src/integrations/csi/replacements/inventory.ts';
import { readResources } from '../../../src/integrations/csi/replacements/resources.ts';
import { dynamicSnapshot } from '../../e2e/support/kubernetes/snapshots.ts';
import { block, fileSystem, MODE } from './driver.ts';

const driver = 'csi.archipelago';
const item = (id: number, fields: Partial<InventoryItem> = {}): InventoryItem => ({
  name: `pvc-${id}`,
  kind: 'volume',
  labels: {},
  handle: `new-10${id}`,
  oldHandle: `old-${id}`,
  originHandle: null,
  sizeBytes: 2 ** 30,
  ...fields,
});
const affinity = (cluster: string, ...others: object[]) => ({
  required: {
    nodeSelectorTerms: [
      { matchExpressions: [...others, { key: `${driver}/cluster`, operator: 'In', values: [cluster] }] },
    ],
  },
});
const read = (text: string) => readResources(Readable.from([Buffer.from(text)]), 'the input');

describe('the resources of a surviving Kubernetes', () => {
  const claimRef = { namespace: 'shop', name: 'db', uid: '7' };
  const volume = (volumeHandle: string, spec: object = {}) => ({
    kind: 'PersistentVolume',
    metadata: { name: 'pv' },
    spec: {
      claimRef,
      capacity: { storage: '1Gi' },
      persistentVolumeReclaimPolicy: 'Retain',
      csi: { driver, volumeHandle, fsType: 'xfs' },
      ...spec,
    },
  });
  const attachment = { kind: 'VolumeAttachment', spec: { nodeName: 'host2', source: { persistentVolumeName: 'pv' } } };
  const inventory = [
    item(1),
    item(2, { kind: 'snapshot' }),
    item(3),
    item(4, { oldHandle: 'old-3' }),
    item(5, { oldHandle: 'new-5' }),
    // Two failbacks, and an older copy that a restore has set aside.
    item(6, { oldHandle: null, labels: { [REPLACED_LABEL]: 'old-7' } }),
    item(7, { labels: { [REPLACED_LABEL]: 'old-8' } }),
    item(8),
    item(9, { oldHandle: 'old-8', labels: { [REPLACED_LABEL]: 'old-8' } }),
    item(10, { labels: { [REPLACED_LABEL]: 'old-10' } }),
  ];
  const replace = async (...items: object[]) =>
    replaceResources({ clusterId: 'new', items: inventory }, await read(JSON.stringify({ items })));

  it('keep everything but the handle, the cluster and the identity of the old resource', async () => {
    const rack = { key: 'rack', operator: 'Exists' };
    const metadata = { name: 'pv', labels: { tier: 'gold' }, annotations: { note: 'kept' } };
    const annotations = { note: 'kept', 'kubectl.kubernetes.io/last-applied-configuration': 'old-1' };
    const old = volume('old-1', { mountOptions: ['nosuid'], nodeAffinity: affinity('old', rack) });
    const wanted = volume('new-101', { mountOptions: ['nosuid'], nodeAffinity: affinity('new', rack) });
    expect(await replace({ ...old, metadata: { ...metadata, annotations, uid: '1', finalizers: ['a'] } })).toEqual({
      items: [{ apiVersion: 'v1', ...wanted, metadata }],
      warnings: [],
      isComplete: true,
    });
  });

  it('are replaced after a restore into the same cluster', async () => {
    expect((await replace(volume('new-5'))).items).toMatchObject([volume('new-105')]);
  });

  it.each(['new-106', 'old-7', 'new-107', 'old-8', 'new-109'])('never get a replaced volume for %s', async (handle) => {
    expect((await replace(volume(handle))).items).toMatchObject([volume('new-108')]);
  });

  it('stay if their handle is valid, or that of another driver', async () => {
    const other = volume('', { csi: { driver: 'other', volumeHandle: 'old-1' } });
    const result = await replace(volume('new-101'), other, volume('', { csi: undefined }), attachment);
    expect(result).toEqual({ items: [], warnings: [], isComplete: true });
  });

  it('are refused while a volume is attached', async () => {
    await expect(replace(volume('old-1'), attachment)).rejects.toThrow("'pv' is still attached to host2");
  });

  it.each([
    ['old-101 has not been restored', volume('old-101')],
    ["restored as 'pvc-3' and 'pvc-4'", volume('old-3')],
    ['old-10 has not been restored', volume('old-10')],
    ['set its claimRef', volume('old-1', { claimRef: undefined })],
  ])('are left out: %s', async (reason, old) => {
    expect(await replace(old)).toEqual({ items: [], warnings: [expect.stringContaining(reason)], isComplete: false });
  });

  it.each([
    ['Released', undefined],
    ['Bound', { 'csi.archipelago/former-policy': 'Delete' }],
  ])('never delete a restored volume, whose claim may be gone if it was %s', async (phase, labels) => {
    const old = { ...volume('old-1', { persistentVolumeReclaimPolicy: 'Delete' }), status: { phase } };
    const { items, warnings } = await replace(old);
    expect(items).toMatchObject([{ spec: { persistentVolumeReclaimPolicy: 'Retain' } }]);
    expect([items[0]!.metadata.labels, warnings]).toEqual([labels, [expect.stringContaining('Retain')]]);
  });

  it('do not offer Delete again for a volume that has had Retain since an earlier replacement', async () => {
    const old = volume('old-1', { persistentVolumeReclaimPolicy: 'Retain' });
    const labels = { 'csi.archipelago/former-policy': 'Delete', team: 'web' };
    const { items } = await replace({ ...old, metadata: { ...old.metadata, labels } });
    expect(items[0]!.metadata.labels).toEqual({ team: 'web' });
  });

  it('keep a snapshot whose VolumeSnapshot may be gone', async () => {
    const [, content] = dynamicSnapshot('old-1', 'old-2');
    expect((await replace(content!)).items).toMatchObject([{ spec: { deletionPolicy: 'Retain' } }]);
  });

  it.each([
    ['2Gi', 1],
    ['1074M', 1],
    ['2147483648', 1],
    ['1073M', 0],
  ])('with the capacity %s get %i warnings of a smaller backup', async (storage, count) => {
    expect((await replace(volume('old-1', { capacity: { storage } }))).warnings).toHaveLength(count);
  });

  it('turn a snapshot into a pre-provisioned pair, even without its source volume', async () => {
    const { items } = await replace(...dynamicSnapshot('old-99', 'old-2').toReversed());
    expect(items.map(({ spec }) => spec)).toEqual([
      { volumeSnapshotClassName: 'archipelago', source: { volumeSnapshotContentName: 'snapcontent-1' } },
      {
        driver,
        deletionPolicy: 'Delete',
        source: { snapshotHandle: 'new-102' },
        volumeSnapshotRef: { namespace: 'default', name: 'monday' },
      },
    ]);
  });

  it('leave their group, whose deletion must not delete the restored snapshots', async () => {
    const [owner, content] = dynamicSnapshot('old-1', 'old-2');
    const other = { kind: 'Backup', uid: '4' };
    const ownerReferences = [{ kind: 'VolumeGroupSnapshot', uid: '3' }, other];
    const annotations = { 'groupsnapshot.storage.k8s.io/volumeGroupSnapshotHandle': 'group-old-2' };
    const { items } = await replace(
      { ...owner, metadata: { ...owner.metadata, ownerReferences } },
      { ...content, metadata: { ...content.metadata, annotations } },
    );
    expect(items.map(({ metadata }) => metadata)).toEqual([
      { namespace: 'default', name: 'monday', ownerReferences: [other] },
      { name: 'snapcontent-1' },
    ]);
  });

  it('give a retained content to no later VolumeSnapshot of the same name', async () => {
    const [owner, content] = dynamicSnapshot('old-1', 'old-2');
    expect(await replace({ ...owner, status: { boundVolumeSnapshotContentName: 'later' } }, content)).toMatchObject({
      items: [{ spec: { volumeSnapshotRef: { uid: '1' } } }],
      warnings: [expect.stringContaining('lacks VolumeSnapshot default/monday')],
    });
  });

  it.each([
    ['', 'is empty'],
    ['kind: List', 'is not JSON'],
    ['null', 'items.0'],
    ['{"items":[{"kind":"Pod"}]}', 'items.0.kind'],
  ])('are not %j', async (text, problem) => {
    await expect(read(text)).rejects.toMatchObject({
      code: 'invalid-argument',
      message: expect.stringContaining(problem),
    });
  });

  it('need a readable input of limited size', async () => {
    await expect(readResources(createReadStream(import.meta.dirname), 'it')).rejects.toThrow('reading it');
    await expect(readResources(Readable.from(Array(257).fill(Buffer.alloc(2 ** 20))), 'it')).rejects.toThrow('256 MiB');
  });
});

describe('the resources of a lost Kubernetes', () => {
  const rebuild = (...items: InventoryItem[]) => rebuildResources({ clusterId: 'new', items }, 'gold');
  const labelsOf = (capability: VolumeCapability, name = 'db') =>
    claimLabels({ 'csi.storage.k8s.io/pvc/namespace': 'shop', 'csi.storage.k8s.io/pvc/name': name }, [capability]);
  const mountOptions = ['discard', 'context="a:b:c1,c2"'];

  it.each([
    [block(MODE.multiWriter), { volumeMode: 'Block', accessModes: ['ReadWriteMany'] }],
    [
      fileSystem(MODE.singleWriter, 'xfs', mountOptions),
      { accessModes: ['ReadWriteOncePod'], csi: { fsType: 'xfs' }, mountOptions },
    ],
    [fileSystem(MODE.multiReader, '', ['x'.repeat(255)]), { accessModes: ['ReadOnlyMany'], mountOptions: undefined }],
  ])('fit their claim, and are reserved for it (%#)', (capability, modes) => {
    const spec = {
      claimRef: { namespace: 'shop', name: 'db' },
      storageClassName: 'gold',
      persistentVolumeReclaimPolicy: 'Retain',
      nodeAffinity: affinity('new'),
      ...modes,
    };
    expect(rebuild(item(1, { name: 'My DB', labels: labelsOf(capability) }), item(2))).toMatchObject({
      items: [{ metadata: { name: 'archipelago-new-101' }, spec }],
      warnings: [],
    });
  });

  it('are derived for the volumes and snapshots of version 0.5.0', () => {
    const snapshot = (id: number, name: string) => item(id, { name, kind: 'snapshot', originHandle: 'new-101' });
    const volume = item(1, { labels: { 'kubernetes/claim': 'shop/db' } });
    expect(rebuild(volume, snapshot(2, 'snapshot-0a'), snapshot(3, 'hourly'))).toMatchObject({
      items: [
        { spec: { volumeMode: 'Filesystem' } },
        { metadata: { namespace: 'shop', name: 'snapshot-0a' } },
        { spec: { source: { snapshotHandle: 'new-102' } } },
      ],
      warnings: [expect.stringContaining('is assumed to be filesystem:ReadWriteOnce')],
    });
  });

  it.each([
    ['a claim with two volumes', [labelsOf(block()), labelsOf(block())]],
    ['a truncated claim', [labelsOf(block(), 'x'.repeat(253))]],
    ['a malformed usage', [{ ...labelsOf(block()), 'kubernetes/usage': 'block:RWX' }]],
  ])('leave out %s', (_, all) => {
    expect(rebuild(...all.map((labels, id) => item(id, { labels })))).toMatchObject({ items: [], isComplete: false });
  });
});
