/** The CSI driver with real daemons, devices and file systems. The variants are in kubernetes*.long.test.ts. */
import { randomBytes } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { ACCESS_MODE } from '../../../src/integrations/csi/messages.ts';
import { longOnly } from '../../support/long-only.ts';
import { requireTools } from '../../support/tools.ts';
import { temporaryDirectory } from '../support/clients.ts';
import { startCluster } from '../support/cluster.ts';
import { Driver } from '../support/csi.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { dynamicSnapshot } from '../support/kubernetes/snapshots.ts';

interface Replacements {
  items: [{ spec: { csi: { volumeHandle: string } } }, object, { spec: { source: { snapshotHandle: string } } }];
}

const volumeCapability = {
  accessMode: { mode: ACCESS_MODE.singleNodeMultiWriter },
  mount: { fsType: 'ext4', mountFlags: ['discard'] },
  block: null,
};

const metadataOf = (kind: string, name: string) => ({
  [`csi.storage.k8s.io/${kind}/namespace`]: 'default',
  [`csi.storage.k8s.io/${kind}/name`]: name,
});

async function startPod(driver: Driver, volumeId: string) {
  const paths = { stagingTargetPath: driver.path('staging', volumeId), targetPath: driver.path('pods', volumeId) };
  const request = { volumeId, volumeCapability, nodeId: 'n1', ...paths };
  await driver.controller.ControllerPublishVolume(request);
  await driver.node.NodeStageVolume(request);
  await driver.node.NodePublishVolume(request);
  return { ...request, file: join(paths.targetPath, 'file') };
}

requireTools(['root', 'perl', 'losetup', 'mkfs.ext4', 'resize2fs', 'blkid', 'fsck'])('the CSI driver', () => {
  daemonTest("serves a claim's data again from a restored site, and detaches the old handle", async () => {
    const [host, files] = [temporaryDirectory(), temporaryDirectory()];
    const [lost, restored] = await Promise.all([startCluster({ nodes: 1 }), startCluster({ nodes: 1 })]);
    const oldDriver = await Driver.start(lost, 'n1', host);
    const { volume } = await oldDriver.controller.CreateVolume({
      name: 'pvc-1',
      capacityRange: { requiredBytes: 2 ** 25, limitBytes: 0 },
      volumeCapabilities: [volumeCapability],
      parameters: metadataOf('pvc', 'data'),
    });
    const oldPod = await startPod(oldDriver, volume!.volumeId);
    const data = randomBytes(2 ** 16).toString('hex');
    // The snapshot syncs the mount.
    writeFileSync(oldPod.file, data);
    const { snapshot } = await oldDriver.controller.CreateSnapshot({
      sourceVolumeId: oldPod.volumeId,
      name: 'snapshot-1',
      parameters: metadataOf('volumesnapshot', 'monday'),
    });
    await lost.json('backup', 'create', '--all', '--to', join(files, 'backups'));
    await oldDriver.kill();
    await restored.json('backup', 'restore', '--all', '--from', join(files, 'backups'));

    const claimRef = { namespace: 'default', name: 'data' };
    const spec = { claimRef, csi: { driver: 'csi.archipelago', volumeHandle: oldPod.volumeId } };
    const items = [
      { kind: 'PersistentVolume', metadata: { name: 'pvc-1' }, spec },
      ...dynamicSnapshot(oldPod.volumeId, snapshot!.snapshotId),
    ];
    writeFileSync(join(files, 'old.json'), JSON.stringify({ items }));
    const replaced = await restored.json<Replacements>('kubernetes', 'replacements', '--from', join(files, 'old.json'));
    const [{ csi }, { source }] = [replaced.items[0].spec, replaced.items[2].spec];
    expect((await restored.json<Replacements>('kubernetes', 'replacements')).items).toMatchObject([
      { spec: { claimRef, csi, volumeMode: 'Filesystem', mountOptions: ['discard'], capacity: { storage: '32Mi' } } },
      { kind: 'VolumeSnapshot', metadata: { name: 'monday' } },
      { spec: { source } },
    ]);

    const driver = await Driver.start(restored, 'n1', host);
    expect((await driver.controller.ListSnapshots({ snapshotId: source.snapshotHandle })).entries).toHaveLength(1);
    const pod = await startPod(driver, csi.volumeHandle);
    await driver.node.NodeUnpublishVolume(oldPod);
    await driver.node.NodeUnstageVolume(oldPod);
    await driver.controller.ControllerUnpublishVolume(oldPod);
    const sameNumber = oldPod.volumeId.replace(/\d+$/, pod.volumeId.split('-')[1]!);
    await driver.node.NodeUnstageVolume({ ...oldPod, volumeId: sameNumber });
    expect(await driver.devices.list()).toHaveLength(1);
    expect(readFileSync(pod.file, 'utf8')).toBe(data);
    writeFileSync(pod.file, 'not fenced', { flush: true });
  });

  longOnly(daemonTest)("returns a group's members and the limits of its claims to a restored site", async () => {
    const [host, backups] = [temporaryDirectory(), join(temporaryDirectory(), 'backups')];
    const [lost, restored] = await Promise.all([startCluster({ nodes: 1 }), startCluster({ nodes: 1 })]);
    const driver = await Driver.start(lost, 'n1', host);
    const sourceVolumeIds: string[] = [];
    for (const claim of ['data', 'log']) {
      const { volume } = await driver.controller.CreateVolume({
        name: `pvc-${claim}`,
        volumeCapabilities: [volumeCapability],
        parameters: metadataOf('pvc', claim),
        mutableParameters: { iops: '500' },
      });
      sourceVolumeIds.push(volume!.volumeId);
    }
    const parameters = metadataOf('volumegroupsnapshot', 'monday');
    await driver.groups.CreateVolumeGroupSnapshot({ name: 'groupsnapshot-1', sourceVolumeIds, parameters });
    await lost.json('backup', 'create', '--all', '--to', backups);
    await restored.json('backup', 'restore', '--all', '--from', backups);

    const { items } = await restored.json<{ items: { kind: string }[] }>('kubernetes', 'replacements');
    expect(items.filter(({ kind }) => kind === 'VolumeSnapshot')).toMatchObject([
      { metadata: { name: 'monday-data' } },
      { metadata: { name: 'monday-log' } },
    ]);
    expect(await restored.json('volume', 'info', 'pvc-data')).toMatchObject({ limits: { iops: 500 } });
  });
});
