/** The labels from which Kubernetes resources can be rebuilt after both the site and Kubernetes were lost. */
import {
  CLAIM_LABEL,
  labelValueProblem,
  MAX_LABEL_VALUE_BYTES,
  SNAPSHOT_LABEL,
  USAGE_LABEL,
} from '../../base/index.ts';
import { FILE_SYSTEMS } from '../host-device/file-system-names.ts';
import { accessModeOf, fileSystemOf, KUBERNETES_ACCESS_MODES } from './capabilities.ts';
import type { VolumeCapability } from './messages.ts';

/** The type of a claim that accepts any file system. */
const ANY_FILE_SYSTEM = 'filesystem';

type Texts = Record<string, string>;

export interface Usage {
  readonly volumeMode: 'Block' | 'Filesystem';
  readonly accessModes: readonly string[];
  readonly fsType?: string | undefined;
  readonly mountOptions?: readonly string[] | undefined;
}

export function claimLabels(parameters: Texts, capabilities: readonly VolumeCapability[]): Texts {
  const claim = referenceIn(parameters, 'pvc');
  return claim === null ? {} : { [CLAIM_LABEL]: claim, [USAGE_LABEL]: formatUsage(capabilities) };
}

export function snapshotLabels(parameters: Texts): Texts | null {
  const snapshot = referenceIn(parameters, 'volumesnapshot');
  return snapshot === null ? null : { [SNAPSHOT_LABEL]: snapshot };
}

/** The driver never receives the name of a member's VolumeSnapshot, so a rebuilt one is named after the group. */
export function groupMemberLabels(parameters: Texts, member: string): Texts | null {
  const group = referenceIn(parameters, 'volumegroupsnapshot');
  return group === null ? null : { [SNAPSHOT_LABEL]: `${group}-${member}`.slice(0, MAX_LABEL_VALUE_BYTES) };
}

/** The sidecars pass these parameters with `--extra-create-metadata`. */
function referenceIn(parameters: Texts, kind: string): string | null {
  const [namespace, name] = ['namespace', 'name'].map((key) => parameters[`csi.storage.k8s.io/${kind}/${key}`]);
  return namespace && name ? `${namespace}/${name}`.slice(0, MAX_LABEL_VALUE_BYTES) : null;
}

/** Returns null for a malformed label, and for one that may have been truncated. */
export function parseReference(label: string): { namespace: string; name: string } | null {
  const [, namespace, name] = /^([a-z\d-]+)\/([a-z\d.-]+)$/.exec(label) ?? [];
  return namespace && name && label.length < MAX_LABEL_VALUE_BYTES ? { namespace, name } : null;
}

/** The capabilities of one claim differ only in their access mode. Mount options that fit no label are left out. */
function formatUsage(capabilities: readonly VolumeCapability[]): string {
  const first = capabilities[0]!;
  const type = first.block ? 'block' : (fileSystemOf(first) ?? ANY_FILE_SYSTEM);
  const usage = `${type}:${[...new Set(capabilities.map(accessModeOf))].join(',')}`;
  const options = first.mount?.mountFlags.join(',');
  return options && labelValueProblem(`${usage}:${options}`) === null ? `${usage}:${options}` : usage;
}

/** Returns null for a malformed label. */
export function parseUsage(label: string): Usage | null {
  const [, type, modes = '', options] = /^(\w+):([\w,]+)(?::(.+))?$/.exec(label) ?? [];
  const accessModes = modes.split(',');
  if (!accessModes.every((mode) => Object.values<string>(KUBERNETES_ACCESS_MODES).includes(mode))) return null;
  if (type === 'block') return { volumeMode: 'Block', accessModes };
  const fsType = FILE_SYSTEMS.find((each) => each === type);
  if (fsType === undefined && type !== ANY_FILE_SYSTEM) return null;
  // An SELinux context is quoted, and may contain commas.
  return {
    volumeMode: 'Filesystem',
    accessModes,
    fsType,
    mountOptions: options?.match(/(?:"[^"]*"|[^,])+/g) ?? undefined,
  };
}
