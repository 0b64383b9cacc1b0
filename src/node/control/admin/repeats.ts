/**
 * Requests that are sent again because nobody knows what became of the first. Who asks with `ifMissing` gets what is
 * there by the name, if it is what was asked for.
 */
import { ArchipelagoError } from '../../../base/index.ts';
import { ACCOUNT_LABEL, type Registry, type VolumeRecord } from '../../../registry/index.ts';

/** What is undefined was left open. */
export interface Wanted {
  readonly kind: VolumeRecord['kind'];
  /** A name, or an id as `id:42`; null for an empty volume. */
  readonly origin: string | null;
  readonly sizeBytes?: number | undefined;
  readonly blockSizeBytes?: number | undefined;
  readonly account?: string | undefined;
}

/** What is there by the name, after `error` has kept it from being made. Throws that, or how the two differ. */
export function madeBefore(registry: Registry, name: string, wanted: Wanted, error: unknown): VolumeRecord {
  const { code } = ArchipelagoError.from(error, 'making a volume');
  // The origin may have been removed since the first request.
  const there = (code === 'exists' || code === 'not-found') && registry.isTaken(name) ? registry.byName(name) : null;
  if (there === null || there.importer !== null) throw error;
  const difference = differenceOf(registry, there, wanted);
  if (difference === null) return there;
  throw new ArchipelagoError('exists', `there is another ${there.kind} '${name}': ${difference}`, {
    cause: error,
    hint: 'choose another name',
  });
}

function differenceOf(
  registry: Registry,
  there: VolumeRecord,
  { kind, origin, sizeBytes, blockSizeBytes, account }: Wanted,
): string | null {
  if (there.kind !== kind) return `what was asked for is a ${kind}`;
  if (there.originId !== (origin === null ? null : registry.idOf(origin))) {
    return there.originId === null
      ? 'it was made empty'
      : `it was made of '${registry.originName(there) ?? `id:${there.originId}`}'`;
  }
  if (sizeBytes !== undefined && there.sizeBytes !== sizeBytes)
    return `it has ${there.sizeBytes} bytes, not ${sizeBytes}`;
  if (blockSizeBytes !== undefined && there.blockSizeBytes !== blockSizeBytes)
    return `its blocks have ${there.blockSizeBytes} bytes, not ${blockSizeBytes}`;
  if (account !== undefined && there.labels[ACCOUNT_LABEL] !== account)
    return `it does not belong to account '${account}'`;
  return null;
}
