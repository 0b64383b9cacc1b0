/**
 * Idempotent creation, for a client that retries after a timeout. With `ifMissing`, an existing volume or snapshot that
 * matches the request is the result.
 */
import type { VolumeView } from '../../../api/admin.ts';
import { ArchipelagoError } from '../../../base/index.ts';
import { ACCOUNT_LABEL, type Registry, type VolumeRecord } from '../../../registry/index.ts';
import type { ClusterAccess } from './cluster-access.ts';
import { viewVolume } from './volume-lists.ts';
import { volumeView } from './volume-views.ts';

/** The requested properties. An undefined one matches any value. */
interface VolumeSpec {
  readonly name: string;
  readonly kind: VolumeRecord['kind'];
  /** A name, or an id as `id:42`; null for an empty volume. */
  readonly origin: string | null;
  readonly sizeBytes?: number | undefined;
  readonly blockSizeBytes?: number | undefined;
  readonly account?: string | undefined;
}

export async function createIfMissing(
  cluster: ClusterAccess,
  spec: VolumeSpec,
  { ifMissing }: { ifMissing: boolean },
  create: () => Promise<VolumeRecord>,
): Promise<VolumeView> {
  try {
    return volumeView(cluster.registry, await create());
  } catch (error) {
    if (!ifMissing) throw error;
    return viewVolume(cluster, findMatching(cluster.registry, spec, error));
  }
}

/** Returns the existing record after `error` has prevented its creation. Otherwise throws that or the mismatch. */
function findMatching(registry: Registry, spec: VolumeSpec, error: unknown): VolumeRecord {
  const { name } = spec;
  const { code } = ArchipelagoError.from(error, 'creating a volume');
  // The origin may have been removed since the first request.
  const there = (code === 'exists' || code === 'not-found') && registry.isTaken(name) ? registry.byName(name) : null;
  if (there === null || there.importer !== null) throw error;
  const difference = differenceOf(registry, there, spec);
  if (difference === null) return there;
  throw new ArchipelagoError('exists', `there is another ${there.kind} '${name}': ${difference}`, {
    cause: error,
    hint: 'choose another name',
  });
}

function differenceOf(
  registry: Registry,
  there: VolumeRecord,
  { kind, origin, sizeBytes, blockSizeBytes, account }: VolumeSpec,
): string | null {
  if (there.kind !== kind) return `the request is for a ${kind}`;
  if (there.originId !== (origin === null ? null : registry.idOf(origin))) {
    return there.originId === null
      ? 'it was created empty'
      : `it was created from '${registry.originName(there) ?? `id:${there.originId}`}'`;
  }
  if (sizeBytes !== undefined && there.sizeBytes !== sizeBytes)
    return `it has ${there.sizeBytes} bytes, not ${sizeBytes}`;
  if (blockSizeBytes !== undefined && there.blockSizeBytes !== blockSizeBytes)
    return `its blocks have ${there.blockSizeBytes} bytes, not ${blockSizeBytes}`;
  if (account !== undefined && there.labels[ACCOUNT_LABEL] !== account)
    return `it does not belong to account '${account}'`;
  return null;
}
