/**
 * Supported volume capabilities: a file system is writable on one node only, and a block device on any number of nodes.
 */
import { status } from '@grpc/grpc-js';
import { FILE_SYSTEMS, type FileSystemName } from '../host-device/file-system-names.ts';
import { StatusError } from './errors.ts';
import { ACCESS_MODE, type VolumeCapability } from './messages.ts';

const READERS: readonly number[] = [ACCESS_MODE.singleNodeReaderOnly, ACCESS_MODE.multiNodeReaderOnly];
const SEVERAL_NODES: readonly number[] = [
  ACCESS_MODE.multiNodeReaderOnly,
  ACCESS_MODE.multiNodeSingleWriter,
  ACCESS_MODE.multiNodeMultiWriter,
];

export const KUBERNETES_ACCESS_MODES = {
  [ACCESS_MODE.singleNodeWriter]: 'ReadWriteOnce',
  [ACCESS_MODE.singleNodeReaderOnly]: 'ReadWriteOnce',
  [ACCESS_MODE.singleNodeMultiWriter]: 'ReadWriteOnce',
  [ACCESS_MODE.singleNodeSingleWriter]: 'ReadWriteOncePod',
  [ACCESS_MODE.multiNodeReaderOnly]: 'ReadOnlyMany',
  [ACCESS_MODE.multiNodeSingleWriter]: 'ReadWriteMany',
  [ACCESS_MODE.multiNodeMultiWriter]: 'ReadWriteMany',
} as const;

/** Returns the Kubernetes access mode of a supported capability. */
export function accessModeOf({ accessMode }: VolumeCapability) {
  return KUBERNETES_ACCESS_MODES[accessMode?.mode as keyof typeof KUBERNETES_ACCESS_MODES];
}

export function isForReading({ accessMode }: VolumeCapability): boolean {
  return READERS.includes(accessMode?.mode ?? 0);
}

export function isForSeveralNodes({ accessMode }: VolumeCapability): boolean {
  return SEVERAL_NODES.includes(accessMode?.mode ?? 0);
}

/** Returns the requested file system, or null if there is none. */
export function fileSystemOf({ mount }: VolumeCapability): FileSystemName | null {
  return FILE_SYSTEMS.find((each) => each === mount?.fsType) ?? null;
}

/** Returns why the capability is unsupported, or null if it is supported. */
export function capabilityProblem(capability: VolumeCapability): string | null {
  const { block, mount, accessMode } = capability;
  if (!Object.values<number>(ACCESS_MODE).includes(accessMode?.mode ?? 0)) return 'the access mode is unknown';
  if (block) return null;
  if (!mount) return 'the access type must be block or mount';
  if (mount.fsType !== '' && fileSystemOf(capability) === null)
    return `file system '${mount.fsType}' is not supported, only ${FILE_SYSTEMS.join(' and ')}`;
  if (!isForSeveralNodes(capability) || isForReading(capability)) return null;
  return 'writes from two nodes would corrupt the file system; use `volumeMode: Block` to share a volume between nodes';
}

/** Returns the capability, or throws if it is missing or unsupported. */
export function checkCapability(capability: VolumeCapability | null): VolumeCapability {
  if (capability === null) throw new StatusError(status.INVALID_ARGUMENT, 'the request lacks a volume capability');
  const problem = capabilityProblem(capability);
  if (problem !== null) throw new StatusError(status.INVALID_ARGUMENT, `unsupported volume capability: ${problem}`);
  return capability;
}

/** The attacher must reduce a claim's access modes to one, and never attaches a volume for which it cannot. */
export function checkAccessModes(capabilities: readonly VolumeCapability[]): void {
  const modes = new Set(capabilities.map(accessModeOf));
  if (modes.has('ReadWriteOnce') && modes.has('ReadOnlyMany') && !modes.has('ReadWriteMany'))
    throw new StatusError(
      status.INVALID_ARGUMENT,
      'Kubernetes cannot attach a claim with both ReadWriteOnce and ReadOnlyMany; ' +
        'write to a ReadWriteOnce claim, and clone it into a ReadOnlyMany claim',
    );
}
