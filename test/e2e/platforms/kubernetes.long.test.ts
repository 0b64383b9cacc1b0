/**
 * Calls the CSI driver as Kubernetes does, with real daemons, devices and file systems. Each driver represents a host.
 */
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { status } from '@grpc/grpc-js';
import { expect, onTestFinished, vi } from 'vitest';
import { AdminClient } from '../../../src/api/client/client.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { ACCESS_MODE, type ContentSource, type VolumeCapability } from '../../../src/integrations/csi/messages.ts';
import { PREPARING } from '../../../src/integrations/csi/readers.ts';
import { format } from '../../../src/integrations/host-device/formatting.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { requireTools } from '../../support/tools.ts';
import { temporaryDirectory } from '../support/clients.ts';
import { shareCluster } from '../support/cluster.ts';
import { Driver } from '../support/csi.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { FileWriter } from '../support/files.ts';
import { run } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

const MIB = 2 ** 20;
/** The number of files written between two steps. */
const FILES = 20;

const used = (mode: number, fsType = 'ext4'): VolumeCapability => ({
  accessMode: { mode },
  mount: { fsType, mountFlags: [] },
  block: null,
});
const ONE_NODE = used(ACCESS_MODE.singleNodeWriter);
const ONE_POD = used(ACCESS_MODE.singleNodeSingleWriter, 'xfs');
const READERS = used(ACCESS_MODE.multiNodeReaderOnly, 'xfs');
const SHARED_DEVICE: VolumeCapability = {
  accessMode: { mode: ACCESS_MODE.multiNodeMultiWriter },
  mount: null,
  block: {},
};

const refused = (code: status, details = '') =>
  expect.objectContaining({ code, details: expect.stringContaining(details) });
const ofSnapshot = (snapshotId: string): ContentSource => ({ snapshot: { snapshotId }, volume: null });
const ofVolume = (volumeId: string): ContentSource => ({ snapshot: null, volume: { volumeId } });

/** The CSI calls that Kubernetes makes for the volume of a pod on one host. */
class Pod {
  readonly directory: string;
  private readonly driver: Driver;
  private readonly nodeId: string;
  private readonly staging: { volumeId: string; stagingTargetPath: string; volumeCapability: VolumeCapability };
  private readonly controller: Driver['controller'];

  constructor(controller: Driver, driver: Driver, nodeId: string, volumeId: string, volumeCapability = ONE_NODE) {
    this.controller = controller.controller;
    this.driver = driver;
    this.nodeId = nodeId;
    this.staging = { volumeId, stagingTargetPath: driver.path('staging', volumeId), volumeCapability };
    this.directory = driver.path('pods', volumeId);
  }

  publish() {
    return this.controller.ControllerPublishVolume({ ...this.staging, nodeId: this.nodeId });
  }

  stage() {
    return this.driver.node.NodeStageVolume(this.staging);
  }

  mount(targetPath = this.directory, readonly = false) {
    return this.driver.node.NodePublishVolume({ ...this.staging, targetPath, readonly });
  }

  async start(): Promise<void> {
    await this.publish();
    await this.stage();
    await this.mount();
  }

  end() {
    return this.driver.node.NodeUnpublishVolume({ ...this.staging, targetPath: this.directory });
  }

  unpublish() {
    return this.controller.ControllerUnpublishVolume({ ...this.staging, nodeId: this.nodeId });
  }

  async stop(): Promise<void> {
    await this.end();
    await this.driver.node.NodeUnstageVolume(this.staging);
    await this.unpublish();
  }

  async grow(requiredBytes: number): Promise<number> {
    const capacityRange = { requiredBytes, limitBytes: 0 };
    const { nodeExpansionRequired } = await this.controller.ControllerExpandVolume({ ...this.staging, capacityRange });
    expect(nodeExpansionRequired).toBe(true);
    await this.driver.node.NodeExpandVolume({ ...this.staging, volumePath: this.directory, capacityRange });
    return this.size();
  }

  async isAbnormal(): Promise<boolean | undefined> {
    return (await this.driver.node.NodeGetVolumeStats({ ...this.staging, volumePath: this.directory })).volumeCondition
      ?.abnormal;
  }

  async size(): Promise<number> {
    const { usage } = await this.driver.node.NodeGetVolumeStats({ ...this.staging, volumePath: this.directory });
    return usage[0]?.total ?? 0;
  }
}

const tools = [
  'root',
  'perl',
  'losetup',
  'mkfs.ext4',
  'mkfs.xfs',
  'resize2fs',
  'xfs_growfs',
  'blkid',
  'fsck',
  'xfs_io',
  'findmnt',
];

requireTools(tools)('volumes for Kubernetes', () => {
  const shared = shareCluster({ nodes: 3 });

  /** Starts two hosts. The first also runs the controller service. */
  async function hosts(): Promise<[Driver, Driver]> {
    const directory = temporaryDirectory();
    return Promise.all([
      Driver.start(shared(), 'n1', join(directory, 'n1')),
      Driver.start(shared(), 'n2', join(directory, 'n2'), 'node'),
    ]);
  }

  async function create(
    { controller }: Driver,
    name: string,
    requiredBytes: number,
    volumeContentSource: ContentSource | null = null,
    as = ONE_NODE,
  ) {
    const request = {
      name,
      capacityRange: { requiredBytes, limitBytes: 0 },
      volumeCapabilities: [as],
      volumeContentSource,
    };
    const { volume } = await controller.CreateVolume(request);
    expect(volume).toMatchObject({ capacityBytes: requiredBytes, contentSource: volumeContentSource });
    return volume?.volumeId ?? '';
  }

  daemonTest('keep their files when the driver is killed, when they are renamed, and when the pod moves', async () => {
    const [n1, n2] = await hosts();
    const [volumeId, again] = await Promise.all([create(n1, 'pvc-1', 64 * MIB), create(n1, 'pvc-1', 64 * MIB)]);
    expect(again).toBe(volumeId);
    const pod = new Pod(n1, n1, 'n1', volumeId);
    await expect(pod.stage()).rejects.toEqual(refused(status.FAILED_PRECONDITION, 'not published to node n1'));
    await Promise.all([pod.publish(), pod.publish()]);
    const next = new Pod(n1, n2, 'n2', volumeId);
    await expect(next.publish()).rejects.toEqual(refused(status.FAILED_PRECONDITION, 'exclusively at node "n1"'));
    await expect(pod.mount()).rejects.toEqual(refused(status.FAILED_PRECONDITION, 'stage the volume first'));
    await Promise.all([pod.stage(), pod.stage()]);
    await Promise.all([pod.mount(), pod.mount()]);
    const writer = new FileWriter(pod.directory);
    await writer.progress(FILES);
    await n1.kill();
    await writer.progress(FILES);
    await shared().json('volume', 'rename', 'pvc-1', 'orders');
    await shared().killData('n1');
    await writer.progress(FILES);
    await n1.start();
    await Promise.all([pod.stage(), pod.mount()]);
    await writer.progress(FILES);
    await writer.stop();
    await pod.stop();
    await pod.stop();
    expect(await n1.devices.list()).toEqual([]);
    await next.start();
    expect(writer.problemsIn(next.directory)).toEqual([]);
    await expect(n1.controller.DeleteVolume({ volumeId })).rejects.toEqual(
      refused(status.FAILED_PRECONDITION, 'still published to n2'),
    );
    await next.stop();
    await n1.controller.DeleteVolume({ volumeId });
    await n1.controller.DeleteVolume({ volumeId });
    await expect(pod.publish()).rejects.toEqual(refused(status.NOT_FOUND));
  });

  daemonTest('move to another host after theirs has died and was unpublished, which fences the old host', async () => {
    const [n1, n2] = await hosts();
    const volumeId = await create(n1, 'pvc-2', 64 * MIB);
    const pod = new Pod(n1, n2, 'n2', volumeId);
    await pod.start();
    const writer = new FileWriter(pod.directory);
    await writer.progress(FILES);
    await shared().kill('n2');
    const next = new Pod(n1, n1, 'n1', volumeId);
    await expect(next.publish()).rejects.toEqual(refused(status.FAILED_PRECONDITION, 'exclusively at node "n2"'));
    await pod.unpublish();
    await next.start();
    expect(writer.lossesIn(next.directory)).toEqual([]);
    writeFileSync(join(next.directory, 'later'), 'there');
    await next.stop();
    // The host was only partitioned, and still has the old file system mounted. It must not overwrite newer data.
    await shared().start('n2');
    await shared().ready('n2');
    await pod.publish();
    await expect(pod.stage()).rejects.toEqual(refused(status.FAILED_PRECONDITION, 'is in use'));
    await writer.stop();
    await pod.end();
    await pod.stage();
    await pod.mount();
    expect(readFileSync(join(pod.directory, 'later'), 'utf8')).toBe('there');
    expect(writer.lossesIn(pod.directory)).toEqual([]);
    await pod.stop();
  });

  daemonTest('grow, and are copied by snapshots and clones, also for many readers', async () => {
    const [n1, n2] = await hosts();
    const volumeId = await create(n1, 'pvc-3', 320 * MIB, null, ONE_POD);
    const pod = new Pod(n1, n1, 'n1', volumeId, ONE_POD);
    await pod.start();
    await expect(pod.mount(n1.path('pods', 'other'))).rejects.toEqual(
      refused(status.FAILED_PRECONDITION, 'limited to one pod'),
    );
    const size = await pod.size();
    expect(await pod.grow(400 * MIB)).toBeGreaterThan(size + 70 * MIB);
    const writer = new FileWriter(pod.directory);
    await writer.progress(FILES);
    const snapshots = await Promise.all(
      [1, 2].map(() => n1.controller.CreateSnapshot({ sourceVolumeId: volumeId, name: 'snapshot-1' })),
    );
    const snapshotId = snapshots[0]?.snapshot?.snapshotId ?? '';
    expect(snapshots.map(({ snapshot }) => snapshot)).toEqual(
      Array(2).fill(expect.objectContaining({ snapshotId, sourceVolumeId: volumeId })),
    );
    await writer.stop();

    // The snapshot of a running pod needs a journal replay, which read-only mounts cannot do.
    const many = await create(n1, 'pvc-4', 500 * MIB, ofSnapshot(snapshotId), READERS);
    expect(existsSync(join(PREPARING, many))).toBe(false);
    const readers = [new Pod(n1, n1, 'n1', many, READERS), new Pod(n1, n2, 'n2', many, READERS)];
    for (const reader of readers) await reader.start();
    for (const { directory } of readers) {
      expect(readFileSync(join(directory, '1'), 'utf8')).toMatch(/^\d+\n$/);
      expect(() => writeFileSync(join(directory, 'x'), '')).toThrow('EROFS');
    }
    const clones = await Promise.all([1, 2].map(() => create(n1, 'pvc-5', 400 * MIB, ofVolume(volumeId), ONE_POD)));
    expect(new Set(clones).size).toBe(1);
    const clone = new Pod(n1, n1, 'n1', clones[0] ?? '', ONE_POD);
    await clone.start();
    expect(writer.problemsIn(clone.directory)).toEqual([]);
    for (const each of [pod, clone, ...readers]) await each.stop();

    await n1.controller.DeleteVolume({ volumeId });
    const listed = await n1.controller.ListSnapshots({ sourceVolumeId: volumeId });
    expect(listed.entries.map(({ snapshot }) => snapshot?.snapshotId)).toEqual([snapshotId]);
    await n1.controller.DeleteSnapshot({ snapshotId });
    expect((await n1.controller.ListSnapshots({ snapshotId })).entries).toEqual([]);
  });

  daemonTest('can be block devices that several hosts write to', async () => {
    const [n1, n2] = await hosts();
    const volumeId = await create(n1, 'pvc-6', 16 * MIB, null, SHARED_DEVICE);
    const pods = [
      new Pod(n1, n1, 'n1', volumeId, SHARED_DEVICE),
      new Pod(n1, n2, 'n2', volumeId, SHARED_DEVICE),
    ] as const;
    for (const pod of pods) await pod.start();
    expect(await pods[1].size()).toBe(16 * MIB);
    const [written, read] = [n1.path('written'), n2.path('read')];
    writeFileSync(written, Buffer.alloc(4096, 'archipelago'));
    await run('dd', [
      `if=${written}`,
      `of=${pods[0].directory}`,
      'oflag=direct',
      'bs=4096',
      'count=1',
      'seek=5',
      'status=none',
    ]);
    await run('dd', [
      `if=${pods[1].directory}`,
      `of=${read}`,
      'iflag=direct',
      'bs=4096',
      'count=1',
      'skip=5',
      'status=none',
    ]);
    expect(readFileSync(read)).toEqual(readFileSync(written));
    await pods[1].end();
    await pods[1].mount(pods[1].directory, true);
    await run('cmp', ['--bytes=4096', '--ignore-initial=0:20480', written, pods[1].directory]);
    await expect(run('dd', [`if=${written}`, `of=${pods[1].directory}`, 'oflag=direct', 'bs=4096'])).rejects.toThrow(
      /not permitted|Read-only|denied/,
    );
    for (const pod of pods) await pod.stop();
    await n1.kill('SIGTERM');
  });

  daemonTest('are mounted again for a new pod after their file system has shut down', async () => {
    const n1 = await Driver.start(shared(), 'n1', temporaryDirectory());
    for (const fileSystem of ['ext4', 'xfs']) {
      const capability = used(ACCESS_MODE.singleNodeMultiWriter, fileSystem);
      const pod = new Pod(n1, n1, 'n1', await create(n1, `pvc-${fileSystem}`, 320 * MIB, null, capability), capability);
      await pod.start();
      writeFileSync(join(pod.directory, 'file'), 'synced', { flush: true });
      expect(await pod.isAbnormal()).toBe(false);
      await run('xfs_io', ['-x', '-c', 'shutdown', pod.directory]);
      // Before Linux 6.15, ext4 shows a shutdown only to a writer.
      if (fileSystem === 'xfs') expect(await pod.isAbnormal()).toBe(true);
      await expect(pod.mount(n1.path('pods', 'new'))).rejects.toEqual(
        refused(status.FAILED_PRECONDITION, `still mounted at ${pod.directory}`),
      );
      await pod.end();
      await pod.mount();
      writeFileSync(join(pod.directory, 'file'), ' and more', { flag: 'a', flush: true });
      expect(readFileSync(join(pod.directory, 'file'), 'utf8')).toBe('synced and more');
      await pod.stop();
    }
  });

  daemonTest("keep their mount options for a read-only pod, also if kubelet's directory is a bind mount", async () => {
    const n1 = await Driver.start(shared(), 'n1', temporaryDirectory());
    for (const name of ['disk', 'pods', 'staging']) mkdirSync(n1.path(name));
    await run('mount', ['-t', 'tmpfs', '--make-shared', 'disk', n1.path('disk')]);
    for (const name of ['pods', 'staging']) {
      mkdirSync(n1.path('disk', name));
      await run('mount', ['--bind', n1.path('disk', name), n1.path(name)]);
    }
    const withFlags = (...mountFlags: string[]) => ({ ...ONE_POD, mount: { fsType: 'xfs', mountFlags } });
    const volumeId = await create(n1, 'pvc-7', 320 * MIB, null, ONE_POD);
    const pod = new Pod(n1, n1, 'n1', volumeId, withFlags('nosuid', 'nodev', 'noexec'));
    await pod.publish();
    await pod.stage();
    await pod.mount(pod.directory, true);
    expect(await run('findmnt', ['--noheadings', '--output', 'VFS-OPTIONS', pod.directory])).toContain(
      'ro,nosuid,nodev,noexec',
    );
    await expect(pod.mount()).rejects.toEqual(refused(status.ALREADY_EXISTS, 'read-only'));
    await expect(pod.mount(n1.path('pods', 'other'))).rejects.toEqual(
      refused(status.FAILED_PRECONDITION, 'limited to one pod'),
    );
    expect(await pod.grow(400 * MIB)).toBeGreaterThan(320 * MIB);
    await pod.stop();

    // The file system is smaller than this clone, and cannot grow.
    const reader = new Pod(
      n1,
      n1,
      'n1',
      await create(n1, 'pvc-8', 500 * MIB, ofVolume(volumeId), ONE_POD),
      withFlags('ro'),
    );
    await reader.start();
    await reader.grow(600 * MIB);
    await reader.stop();
  });

  daemonTest('leave no device after a bad mount option, and return the space of deleted files', async () => {
    const n1 = await Driver.start(shared(), 'n1', temporaryDirectory());
    const volumeId = await create(n1, 'pvc-9', 512 * MIB);
    const podWith = (flag: string) =>
      new Pod(n1, n1, 'n1', volumeId, { ...ONE_NODE, mount: { fsType: 'ext4', mountFlags: [flag] } });
    await expect(podWith('discrad').start()).rejects.toEqual(refused(status.INTERNAL, 'discrad'));
    expect(await n1.devices.list()).toEqual([]);
    const pod = podWith('discard');
    await pod.start();
    writeFileSync(join(pod.directory, 'file'), Buffer.alloc(64 * MIB, 1), { flush: true });
    const allocatedBytes = async () => (await shared().info('pvc-9')).allocatedBytes!;
    const before = await allocatedBytes();
    rmSync(join(pod.directory, 'file'));
    await run('sync', ['--file-system', pod.directory]);
    await eventually('the blocks are unmapped', async () => (await allocatedBytes()) <= before - 48 * MIB);
    await pod.stop();
  });

  daemonTest('are formatted without reading much more than mkfs wrote', async () => {
    const { devices } = await Driver.start(shared(), 'n1', temporaryDirectory());
    await shared().createVolume('large', '256G');
    const volume = await shared().info('large');
    const { device } = await devices.attach({ id: volume.id, name: 'large', readOnly: false });
    const read = vi.spyOn(NbdClient.prototype, 'read');
    onTestFinished(() => read.mockRestore());
    await format(
      new AdminClient(shared().node('n1').adminSocket, systemClock).request,
      devices,
      { volume, device },
      'ext4',
    );
    expect(read.mock.calls.reduce((sum, [, lengthBytes]) => sum + lengthBytes, 0)).toBeLessThan(32 * MIB);
    await run('fsck', ['-fn', device]);
  });
});
