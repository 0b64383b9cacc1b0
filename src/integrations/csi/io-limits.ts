/** The I/O limits of a claim. A VolumeAttributesClass ("mutable parameters" in CSI) overrides the StorageClass. */
import { status } from '@grpc/grpc-js';
import type { VolumeView } from '../../api/admin.ts';
import type { AdminRequest } from '../../api/client/client.ts';
import { LIMIT_OPTIONS, parseLimits } from '../../api/text/io-limits.ts';
import { StatusError } from './errors.ts';

/** An undefined limit keeps its value, and 0 removes it. */
export type LimitChange = NonNullable<ReturnType<typeof parseLimits>>;

type Texts = Readonly<Record<string, string>>;

/** The resizer adds these with `--extra-modify-metadata`. */
const METADATA = ['pvc/name', 'pvc/namespace', 'pv/name'].map((key) => `csi.storage.k8s.io/${key}`);
const MUTABLE_PARAMETERS: ReadonlySet<string> = new Set([...LIMIT_OPTIONS, ...METADATA]);

/** Returns null if the parameters have no limit. */
export function parseMutableParameters(parameters: Texts): LimitChange | null {
  const unknown = Object.keys(parameters).filter((key) => !MUTABLE_PARAMETERS.has(key));
  if (unknown.length === 0) return parseLimits(parameters, 'parameter ');
  throw new StatusError(
    status.INVALID_ARGUMENT,
    `unknown parameter ${unknown.join(', ')}; a VolumeAttributesClass takes only ${LIMIT_OPTIONS.join(', ')}`,
  );
}

/** Returns the limits that a volume of the StorageClass would have after a change to the VolumeAttributesClass. */
export function parseInitialLimits(parameters: Texts, mutableParameters: Texts): LimitChange | null {
  const base = parseLimits(parameters, 'parameter ');
  const change = parseMutableParameters(mutableParameters);
  if (base === null && change === null) return null;
  const [iops, bandwidth] = [change?.iops ?? base?.iops, change?.bandwidth ?? base?.bandwidth];
  const burstSeconds = change?.burstSeconds ?? base?.burstSeconds;
  if (iops || bandwidth || !burstSeconds) return { iops, bandwidth, burstSeconds };
  // Removing the last limit of the StorageClass also removes its burst.
  if (!change?.burstSeconds && (base?.iops || base?.bandwidth)) return { iops, bandwidth, burstSeconds: 0 };
  throw new StatusError(status.INVALID_ARGUMENT, 'parameter burst needs iops or bandwidth');
}

/** Keeps existing limits, so that a late retry of `CreateVolume` does not undo a later `ControllerModifyVolume`. */
export async function setInitialLimits(
  api: AdminRequest,
  { id }: Pick<VolumeView, 'id'>,
  limits: LimitChange,
): Promise<void> {
  const name = `id:${id}`;
  if (!(await api('volumeInfo', { name })).limits) await api('limitVolume', { name, body: limits });
}
