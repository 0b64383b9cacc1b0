/**
 * The CSI node service. Staging maps a volume to a block device and, except for raw block volumes, mounts its file
 * system; pods get bind mounts. The service is stateless: the kernel and the device helpers hold all state, and both
 * outlive this process.
 */
import { mkdir, stat, statfs } from 'node:fs/promises';
import { status } from '@grpc/grpc-js';
import type { VolumeInfoView } from '../../api/admin.ts';
import type { AdminRequest } from '../../api/client/client.ts';
import { ArchipelagoError, type Clock, retryUntil } from '../../base/index.ts';
import { growFileSystem, mountVolume, sizeOf } from '../host-device/file-systems.ts';
import type { HostDevices } from '../host-device/host-devices.ts';
import { mountProblem, probeMount } from '../host-device/mount-health.ts';
import { type Mount, mountAt, mounts, unmount } from '../host-device/mounts.ts';
import { checkCapability, fileSystemOf, isForReading } from './capabilities.ts';
import { isFinal, requireFields, StatusError } from './errors.ts';
import { ACCESS_MODE, type Methods, NODE_CAPABILITY, USAGE_UNIT, type VolumeCapability } from './messages.ts';
import type { NodeIds } from './node-ids.ts';
import { findOtherMount, publish, unpublish } from './target-mounts.ts';
import { clusterIn, get, numberIn, refuseOutdated, topologyOf } from './volume-ids.ts';

const GROWN_TIMEOUT_MS = 30_000;
const POLL_MS = 100;

export interface NodeServiceOptions {
  readonly api: AdminRequest;
  readonly devices: HostDevices;
  readonly clock: Clock;
  readonly nodeIds: NodeIds;
}

interface Attachment {
  readonly volume: VolumeInfoView;
  readonly device: string;
}

type Node = Methods<'Node'>;

export function nodeService(options: NodeServiceOptions): Node {
  return { ...stagingMethods(options), ...publishMethods(options), ...volumeMethods(options) };
}

function stagingMethods({ api, devices }: NodeServiceOptions): Pick<Node, 'NodeStageVolume' | 'NodeUnstageVolume'> {
  return {
    async NodeStageVolume({ volumeId, stagingTargetPath: path, volumeCapability }) {
      requireFields({ volumeId, 'the staging path': path });
      const capability = checkCapability(volumeCapability);
      const attachment = await attachForStaging(api, devices, volumeId, path, capability);
      try {
        await mountStaged(api, devices, attachment, path, capability);
      } catch (error) {
        // After a final error kubelet never unstages.
        if (!isFinal(error) || (await findOtherMount(path)) !== null) throw error;
        // A failure of the cleanup must not hide the cause from the pod's events.
        await unstage(devices, volumeId, path).catch(() => undefined);
        throw error;
      }
      return {};
    },

    async NodeUnstageVolume({ volumeId, stagingTargetPath }) {
      requireFields({ volumeId, 'the staging path': stagingTargetPath });
      await unstage(devices, volumeId, stagingTargetPath);
      return {};
    },
  };
}

async function unstage(devices: HostDevices, volumeId: string, path: string): Promise<void> {
  await unmount(path);
  // A volume of this cluster may have the number of a lost cluster's handle.
  const [id, clusterId] = [numberIn(volumeId), clusterIn(volumeId)];
  if (id === null || clusterId === null) return;
  await devices.removeMountCopies(id, path);
  await devices.detach(id, clusterId);
}

function attachForStaging(
  api: AdminRequest,
  devices: HostDevices,
  volumeId: string,
  path: string,
  capability: VolumeCapability,
): Promise<Attachment> {
  return attach(api, devices, volumeId, capability).catch(async (error: unknown) => {
    // The volume may still be staged from before this node was fenced, and the host's cached file system state is then
    // stale.
    if (ArchipelagoError.from(error, 'staging').code !== 'in-use') throw error;
    await unmount(path);
    await devices.removeMountCopies((await get(api, volumeId, 'volume')).id, path);
    return attach(api, devices, volumeId, capability);
  });
}

async function mountStaged(
  api: AdminRequest,
  devices: HostDevices,
  { volume, device }: Attachment,
  path: string,
  capability: VolumeCapability,
): Promise<void> {
  if (capability.mount === null) return;
  await unmountIfBroken(path);
  if ((await mountAt(path)) === null) await mkdir(path, { recursive: true, mode: 0o750 });
  const options = capability.mount.mountFlags;
  await mountVolume(
    api,
    { volume, device, path, fileSystem: fileSystemOf(capability), readOnly: isForReading(capability), options },
    devices,
  );
}

/** Unmounts a failed file system. While a pod still has it mounted, a new mount would reuse the failed superblock. */
async function unmountIfBroken(path: string): Promise<void> {
  const staged = await mountAt(path);
  const problem = staged === null ? null : await probeMount(staged);
  if (problem === null) return;
  const pod = await findOtherMount(path);
  if (pod !== null)
    throw new StatusError(
      status.FAILED_PRECONDITION,
      `${problem}, and is still mounted at ${pod}: delete the pods that use it`,
    );
  await unmount(path);
}

/** Maps the volume. A late call, after the volume was published to another node, creates no device. */
async function attach(
  api: AdminRequest,
  devices: HostDevices,
  volumeId: string,
  capability: VolumeCapability,
): Promise<Attachment> {
  const volume = await get(api, volumeId, 'volume');
  // A sticky open from before the replacement may still exist.
  refuseOutdated(volume);
  const { id, name, hold } = volume;
  const node = (await api('identity')).name;
  const opening = hold.openings[node];
  if (opening === undefined)
    throw new StatusError(status.FAILED_PRECONDITION, `volume '${name}' is not published to node ${node}`);
  const isForMount = capability.mount !== null;
  const { device } = await devices.attach({ id, name, readOnly: isForReading(capability), opening, isForMount });
  return { volume, device };
}

function publishMethods({ api, devices }: NodeServiceOptions): Pick<Node, 'NodePublishVolume' | 'NodeUnpublishVolume'> {
  return {
    async NodePublishVolume({ volumeId, stagingTargetPath, targetPath: path, volumeCapability, readonly: readOnly }) {
      requireFields({ volumeId, 'the target path': path });
      const capability = checkCapability(volumeCapability);
      const exclusive = capability.accessMode?.mode === ACCESS_MODE.singleNodeSingleWriter;
      if (capability.block !== null) {
        const { volume, device } = await attach(api, devices, volumeId, capability);
        const source = readOnly && !isForReading(capability) ? await devices.readOnlyView(volume.id, device) : device;
        await devices.use(volume.id, device, () => publish({ source, kind: 'device', path, readOnly, exclusive }));
        return {};
      }
      requireFields({ 'the staging path': stagingTargetPath });
      if ((await mountAt(stagingTargetPath)) === null) {
        throw new StatusError(
          status.FAILED_PRECONDITION,
          `nothing is staged at ${stagingTargetPath}: stage the volume first`,
        );
      }
      // When a pod is replaced on the same host, kubelet neither unstages nor stages the volume.
      const attachment =
        (await findOtherMount(stagingTargetPath)) === null
          ? await attachForStaging(api, devices, volumeId, stagingTargetPath, capability)
          : await attach(api, devices, volumeId, capability);
      const staged = await mountAt(stagingTargetPath);
      if (staged?.source !== attachment.device || (await probeMount(staged)) !== null)
        await mountStaged(api, devices, attachment, stagingTargetPath, capability);
      await publish({ source: stagingTargetPath, kind: 'directory', path, readOnly, exclusive });
      return {};
    },

    async NodeUnpublishVolume({ volumeId, targetPath }) {
      requireFields({ volumeId, 'the target path': targetPath });
      await unpublish(targetPath);
      return {};
    },
  };
}

function volumeMethods({
  api,
  clock,
  nodeIds,
}: NodeServiceOptions): Pick<Node, 'NodeGetVolumeStats' | 'NodeExpandVolume' | 'NodeGetCapabilities' | 'NodeGetInfo'> {
  return {
    async NodeGetVolumeStats({ volumeId, volumePath: path }) {
      requireFields({ volumeId, 'the path': path });
      const problem = await mountProblem(await mountedAt(volumeId, path));
      const volumeCondition = { abnormal: problem !== null, message: problem ?? 'the volume is mounted' };
      // Kubelet ignores a response without usage.
      const sizeOnly = (total: number) => ({
        usage: [{ unit: USAGE_UNIT.bytes, total, used: 0, available: 0 }],
        volumeCondition,
      });
      if (problem !== null) return sizeOnly(0);
      if ((await stat(path)).isBlockDevice()) return sizeOnly(await sizeOf(path));
      const { bsize, blocks, bfree, bavail, files, ffree } = await statfs(path);
      return {
        usage: [
          { unit: USAGE_UNIT.bytes, total: blocks * bsize, used: (blocks - bfree) * bsize, available: bavail * bsize },
          { unit: USAGE_UNIT.inodes, total: files, used: files - ffree, available: ffree },
        ],
        volumeCondition,
      };
    },

    async NodeExpandVolume({ volumeId, volumePath: path, capacityRange }) {
      requireFields({ volumeId, 'the path': path });
      const { source, fileSystem } = await mountedAt(volumeId, path);
      const isDevice = (await stat(path)).isBlockDevice();
      const device = isDevice ? path : source;
      const { name, size } = await get(api, volumeId, 'volume');
      if ((capacityRange?.requiredBytes ?? 0) > size) {
        throw new StatusError(
          status.OUT_OF_RANGE,
          `volume '${name}' has ${size} bytes: the controller must expand it first`,
        );
      }
      // The pod's own mount may be read-only. If all are, the file system grows at its next writable mount.
      const writable = (await mounts()).findLast((each) => each.source === source && !each.options.includes('ro'));
      if (!isDevice && writable === undefined) return { capacityBytes: size };
      const hasGrown = async () => (await sizeOf(device)) >= size;
      if (!(await retryUntil({ clock, timeoutMs: GROWN_TIMEOUT_MS, intervalMs: POLL_MS }, hasGrown)))
        throw new StatusError(
          status.UNAVAILABLE,
          `${device} has not yet grown to the ${size} bytes of volume '${name}'`,
        );
      if (!isDevice && writable) await growFileSystem(device, writable.path, fileSystem);
      return { capacityBytes: size };
    },

    NodeGetCapabilities: async () => ({
      capabilities: Object.values(NODE_CAPABILITY).map((type) => ({ rpc: { type } })),
    }),
    async NodeGetInfo() {
      const nodeId = await nodeIds.own();
      return { nodeId, accessibleTopology: topologyOf(await api('identity')) };
    },
  };
}

async function mountedAt(volumeId: string, path: string): Promise<Mount> {
  const mount = await mountAt(path);
  if (mount === null) throw new StatusError(status.NOT_FOUND, `volume ${volumeId} is not mounted at ${path}`);
  return mount;
}
