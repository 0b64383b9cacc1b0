/** The subset of the Container Storage Interface (CSI) v1 messages that the driver uses. */
import { FLAG, INT32, INT64, list, type Message, message, TEXT, TEXTS } from './protobuf.ts';

export const PLUGIN_CAPABILITY = {
  controllerService: 1,
  accessibilityConstraints: 2,
  groupControllerService: 3,
  onlineExpansion: 1,
} as const;
export const CONTROLLER_CAPABILITY = {
  createDeleteVolume: 1,
  publishUnpublishVolume: 2,
  listVolumes: 3,
  getCapacity: 4,
  createDeleteSnapshot: 5,
  listSnapshots: 6,
  cloneVolume: 7,
  expandVolume: 9,
  singleNodeMultiWriter: 13,
  modifyVolume: 14,
} as const;
/** The controller capability with which the attacher publishes a volume again that has lost its node. */
export const LIST_PUBLISHED_NODES = 10;
export const GROUP_CONTROLLER_CAPABILITY = { createDeleteGetGroupSnapshot: 1 } as const;
export const NODE_CAPABILITY = {
  stageUnstageVolume: 1,
  getVolumeStats: 2,
  expandVolume: 3,
  volumeCondition: 4,
  singleNodeMultiWriter: 5,
} as const;
export const ACCESS_MODE = {
  singleNodeWriter: 1,
  singleNodeReaderOnly: 2,
  multiNodeReaderOnly: 3,
  multiNodeSingleWriter: 4,
  multiNodeMultiWriter: 5,
  singleNodeSingleWriter: 6,
  singleNodeMultiWriter: 7,
} as const;
export const USAGE_UNIT = { bytes: 1, inodes: 2 } as const;

const nothing = (name: string) => message(name, {});

const capabilityType = message('CapabilityType', { type: [1, INT32] });
/** The field is called `rpc`, except in a plugin capability, where it is `service`. */
const capability = message('Capability', { rpc: [1, capabilityType] });
const pluginCapability = message('PluginCapability', {
  service: [1, capabilityType],
  volumeExpansion: [2, capabilityType],
});
const booleanValue = message('BoolValue', { value: [1, FLAG] });
const timestamp = message('Timestamp', { seconds: [1, INT64], nanos: [2, INT32] });

const capacityRange = message('CapacityRange', { requiredBytes: [1, INT64], limitBytes: [2, INT64] });
const mountVolume = message('MountVolume', { fsType: [1, TEXT], mountFlags: [2, list(TEXT)] });
const accessMode = message('AccessMode', { mode: [1, INT32] });
const volumeCapability = message('VolumeCapability', {
  block: [1, nothing('BlockVolume')],
  mount: [2, mountVolume],
  accessMode: [3, accessMode],
});
const snapshotSource = message('SnapshotSource', { snapshotId: [1, TEXT] });
const volumeSource = message('VolumeSource', { volumeId: [1, TEXT] });
const contentSource = message('VolumeContentSource', { snapshot: [1, snapshotSource], volume: [2, volumeSource] });
/** Accessibility of a volume: the hosts that have these labels. */
const topology = message('Topology', { segments: [1, TEXTS] });
const volume = message('Volume', {
  capacityBytes: [1, INT64],
  volumeId: [2, TEXT],
  volumeContext: [3, TEXTS],
  contentSource: [4, contentSource],
  accessibleTopology: [5, list(topology)],
});
const snapshot = message('Snapshot', {
  sizeBytes: [1, INT64],
  snapshotId: [2, TEXT],
  sourceVolumeId: [3, TEXT],
  creationTime: [4, timestamp],
  readyToUse: [5, FLAG],
  groupSnapshotId: [6, TEXT],
});
const groupSnapshot = message('VolumeGroupSnapshot', {
  groupSnapshotId: [1, TEXT],
  snapshots: [2, list(snapshot)],
  creationTime: [3, timestamp],
  readyToUse: [4, FLAG],
});
const volumeUsage = message('VolumeUsage', {
  available: [1, INT64],
  total: [2, INT64],
  used: [3, INT64],
  unit: [4, INT32],
});
const volumeCondition = message('VolumeCondition', { abnormal: [1, FLAG], message: [2, TEXT] });

export type CapacityRange = MessageValue<typeof capacityRange>;
export type VolumeCapability = MessageValue<typeof volumeCapability>;
export type ContentSource = MessageValue<typeof contentSource>;
export type CsiVolume = MessageValue<typeof volume>;
export type Snapshot = MessageValue<typeof snapshot>;
export type GroupSnapshot = MessageValue<typeof groupSnapshot>;

type MessageValue<M> = M extends Message<infer Value> ? Value : never;

function call<Request, Response>(request: Message<Request>, response: Message<Response>) {
  return { request, response };
}

const target = { volumeId: [1, TEXT], nodeId: [2, TEXT] } as const;
const groupReference = { groupSnapshotId: [1, TEXT], snapshotIds: [2, list(TEXT)] } as const;

/** Request and response types by service and method. */
export const SERVICES = {
  Identity: {
    GetPluginInfo: call(
      nothing('GetPluginInfoRequest'),
      message('GetPluginInfoResponse', { name: [1, TEXT], vendorVersion: [2, TEXT] }),
    ),
    GetPluginCapabilities: call(
      nothing('GetPluginCapabilitiesRequest'),
      message('GetPluginCapabilitiesResponse', { capabilities: [1, list(pluginCapability)] }),
    ),
    Probe: call(nothing('ProbeRequest'), message('ProbeResponse', { ready: [1, booleanValue] })),
  },
  Controller: {
    CreateVolume: call(
      message('CreateVolumeRequest', {
        name: [1, TEXT],
        capacityRange: [2, capacityRange],
        volumeCapabilities: [3, list(volumeCapability)],
        parameters: [4, TEXTS],
        volumeContentSource: [6, contentSource],
        mutableParameters: [8, TEXTS],
      }),
      message('CreateVolumeResponse', { volume: [1, volume] }),
    ),
    DeleteVolume: call(message('DeleteVolumeRequest', { volumeId: [1, TEXT] }), nothing('DeleteVolumeResponse')),
    ControllerPublishVolume: call(
      message('ControllerPublishVolumeRequest', {
        ...target,
        volumeCapability: [3, volumeCapability],
        readonly: [4, FLAG],
      }),
      nothing('ControllerPublishVolumeResponse'),
    ),
    ControllerUnpublishVolume: call(
      message('ControllerUnpublishVolumeRequest', target),
      nothing('ControllerUnpublishVolumeResponse'),
    ),
    ValidateVolumeCapabilities: call(
      message('ValidateVolumeCapabilitiesRequest', {
        volumeId: [1, TEXT],
        volumeContext: [2, TEXTS],
        volumeCapabilities: [3, list(volumeCapability)],
        parameters: [4, TEXTS],
        mutableParameters: [6, TEXTS],
      }),
      message('ValidateVolumeCapabilitiesResponse', {
        confirmed: [
          1,
          message('Confirmed', {
            volumeContext: [1, TEXTS],
            volumeCapabilities: [2, list(volumeCapability)],
            parameters: [3, TEXTS],
            mutableParameters: [4, TEXTS],
          }),
        ],
        message: [2, TEXT],
      }),
    ),
    ListVolumes: call(
      message('ListVolumesRequest', { maxEntries: [1, INT32], startingToken: [2, TEXT] }),
      message('ListVolumesResponse', {
        entries: [
          1,
          list(
            message('VolumeEntry', {
              volume: [1, volume],
              status: [2, message('VolumeStatus', { publishedNodeIds: [1, list(TEXT)] })],
            }),
          ),
        ],
        nextToken: [2, TEXT],
      }),
    ),
    GetCapacity: call(
      message('GetCapacityRequest', { volumeCapabilities: [1, list(volumeCapability)], parameters: [2, TEXTS] }),
      message('GetCapacityResponse', { availableCapacity: [1, INT64] }),
    ),
    ControllerGetCapabilities: call(
      nothing('ControllerGetCapabilitiesRequest'),
      message('ControllerGetCapabilitiesResponse', { capabilities: [1, list(capability)] }),
    ),
    CreateSnapshot: call(
      message('CreateSnapshotRequest', { sourceVolumeId: [1, TEXT], name: [2, TEXT], parameters: [4, TEXTS] }),
      message('CreateSnapshotResponse', { snapshot: [1, snapshot] }),
    ),
    DeleteSnapshot: call(
      message('DeleteSnapshotRequest', { snapshotId: [1, TEXT] }),
      nothing('DeleteSnapshotResponse'),
    ),
    ListSnapshots: call(
      message('ListSnapshotsRequest', {
        maxEntries: [1, INT32],
        startingToken: [2, TEXT],
        sourceVolumeId: [3, TEXT],
        snapshotId: [4, TEXT],
      }),
      message('ListSnapshotsResponse', {
        entries: [1, list(message('SnapshotEntry', { snapshot: [1, snapshot] }))],
        nextToken: [2, TEXT],
      }),
    ),
    ControllerExpandVolume: call(
      message('ControllerExpandVolumeRequest', {
        volumeId: [1, TEXT],
        capacityRange: [2, capacityRange],
        volumeCapability: [4, volumeCapability],
      }),
      message('ControllerExpandVolumeResponse', { capacityBytes: [1, INT64], nodeExpansionRequired: [2, FLAG] }),
    ),
    ControllerModifyVolume: call(
      message('ControllerModifyVolumeRequest', { volumeId: [1, TEXT], mutableParameters: [3, TEXTS] }),
      nothing('ControllerModifyVolumeResponse'),
    ),
  },
  GroupController: {
    GroupControllerGetCapabilities: call(
      nothing('GroupControllerGetCapabilitiesRequest'),
      message('GroupControllerGetCapabilitiesResponse', { capabilities: [1, list(capability)] }),
    ),
    CreateVolumeGroupSnapshot: call(
      message('CreateVolumeGroupSnapshotRequest', {
        name: [1, TEXT],
        sourceVolumeIds: [2, list(TEXT)],
        parameters: [4, TEXTS],
      }),
      message('CreateVolumeGroupSnapshotResponse', { groupSnapshot: [1, groupSnapshot] }),
    ),
    DeleteVolumeGroupSnapshot: call(
      message('DeleteVolumeGroupSnapshotRequest', groupReference),
      nothing('DeleteVolumeGroupSnapshotResponse'),
    ),
    GetVolumeGroupSnapshot: call(
      message('GetVolumeGroupSnapshotRequest', groupReference),
      message('GetVolumeGroupSnapshotResponse', { groupSnapshot: [1, groupSnapshot] }),
    ),
  },
  Node: {
    NodeStageVolume: call(
      message('NodeStageVolumeRequest', {
        volumeId: [1, TEXT],
        stagingTargetPath: [3, TEXT],
        volumeCapability: [4, volumeCapability],
      }),
      nothing('NodeStageVolumeResponse'),
    ),
    NodeUnstageVolume: call(
      message('NodeUnstageVolumeRequest', { volumeId: [1, TEXT], stagingTargetPath: [2, TEXT] }),
      nothing('NodeUnstageVolumeResponse'),
    ),
    NodePublishVolume: call(
      message('NodePublishVolumeRequest', {
        volumeId: [1, TEXT],
        stagingTargetPath: [3, TEXT],
        targetPath: [4, TEXT],
        volumeCapability: [5, volumeCapability],
        readonly: [6, FLAG],
      }),
      nothing('NodePublishVolumeResponse'),
    ),
    NodeUnpublishVolume: call(
      message('NodeUnpublishVolumeRequest', { volumeId: [1, TEXT], targetPath: [2, TEXT] }),
      nothing('NodeUnpublishVolumeResponse'),
    ),
    NodeGetVolumeStats: call(
      message('NodeGetVolumeStatsRequest', { volumeId: [1, TEXT], volumePath: [2, TEXT] }),
      message('NodeGetVolumeStatsResponse', { usage: [1, list(volumeUsage)], volumeCondition: [2, volumeCondition] }),
    ),
    NodeExpandVolume: call(
      message('NodeExpandVolumeRequest', {
        volumeId: [1, TEXT],
        volumePath: [2, TEXT],
        capacityRange: [3, capacityRange],
      }),
      message('NodeExpandVolumeResponse', { capacityBytes: [1, INT64] }),
    ),
    NodeGetCapabilities: call(
      nothing('NodeGetCapabilitiesRequest'),
      message('NodeGetCapabilitiesResponse', { capabilities: [1, list(capability)] }),
    ),
    NodeGetInfo: call(
      nothing('NodeGetInfoRequest'),
      message('NodeGetInfoResponse', { nodeId: [1, TEXT], accessibleTopology: [3, topology] }),
    ),
  },
} as const;

type Service = keyof typeof SERVICES;

/** The handlers of a service. Fields omitted from a response get their protobuf defaults. */
export type Methods<S extends Service> = {
  readonly [M in keyof (typeof SERVICES)[S]]: (typeof SERVICES)[S][M] extends {
    request: Message<infer Request>;
    response: Message<infer Response>;
  }
    ? (request: Request) => Promise<Partial<Response>>
    : never;
};
