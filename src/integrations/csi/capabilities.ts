/** How a volume can be used: as a file system by the pods of one node, as a device by those of any. */
import { status } from '@grpc/grpc-js';
import { FILE_SYSTEMS, type FileSystem } from '../host-device/file-system-names.ts';
import { ACCESS_MODE, type VolumeCapability } from './messages.ts';
import { Refusal } from './refusal.ts';

const READERS: readonly number[] = [ACCESS_MODE.singleNodeReaderOnly, ACCESS_MODE.multiNodeReaderOnly];
const SEVERAL_NODES: readonly number[] = [
  ACCESS_MODE.multiNodeReaderOnly,
  ACCESS_MODE.multiNodeSingleWriter,
  ACCESS_MODE.multiNodeMultiWriter,
];

export function isForReading({ accessMode }: VolumeCapability): boolean {
  return READERS.includes(accessMode?.mode ?? 0);
}

export function isForSeveralNodes({ accessMode }: VolumeCapability): boolean {
  return SEVERAL_NODES.includes(accessMode?.mode ?? 0);
}

/** Null where none is asked for. */
export function fileSystemOf({ mount }: VolumeCapability): FileSystem | null {
  return FILE_SYSTEMS.find((each) => each === mount?.fsType) ?? null;
}

/** Null for what can be done; else why not. */
export function capabilityProblem(capability: VolumeCapability): string | null {
  const { block, mount, accessMode } = capability;
  if (!Object.values<number>(ACCESS_MODE).includes(accessMode?.mode ?? 0)) return 'it has no known access mode';
  if (block) return null;
  if (!mount) return 'it is neither for a device nor for a file system';
  if (mount.fsType !== '' && fileSystemOf(capability) === null)
    return `there is no file system '${mount.fsType}', only ${FILE_SYSTEMS.join(' and ')}`;
  if (!isForSeveralNodes(capability) || isForReading(capability)) return null;
  return 'two nodes that write to one file system destroy it; several nodes can share a volume with `volumeMode: Block`';
}

/** Throws for what is missing or cannot be done. */
export function checked(capability: VolumeCapability | null): VolumeCapability {
  if (capability === null) throw new Refusal(status.INVALID_ARGUMENT, 'the request lacks a volume capability');
  const problem = capabilityProblem(capability);
  if (problem !== null) throw new Refusal(status.INVALID_ARGUMENT, `a volume cannot be used like this: ${problem}`);
  return capability;
}
