/** Decides which grants of NBD clients survive a recovery, by the same rule as for tokens. */
import { isDeepStrictEqual } from 'node:util';
import type { VolumeId } from '../../base/index.ts';
import type { RegistryBackupPart } from '../../cluster/recovery-messages.ts';
import type { RevokedGrant } from '../../gateway/cli/accounts/access.ts';
import type { SavedState } from '../registry-backup/newest-state.ts';
import { newerStates } from './tokens.ts';

export interface UnconfirmedGrant extends RevokedGrant {
  readonly id: VolumeId;
}

/** Returns the grants of `state` that may have been revoked or reduced since. */
export function unconfirmedGrants(
  state: SavedState,
  parts: readonly RegistryBackupPart[],
  incarnation: number,
): UnconfirmedGrant[] {
  const records = [...state.registry.records()];
  const grants = records.flatMap(({ id, name, trashed, access = [] }) =>
    access.map((grant) => ({ id, name: trashed?.name ?? name, grant })),
  );
  if (grants.length === 0) return [];
  const newer = newerStates(state, parts, incarnation);
  const isConfirmed = ({ id, grant }: (typeof grants)[number]) =>
    newer?.every(({ registry }) => registry.recordById(id)?.access?.some((each) => isDeepStrictEqual(each, grant)));
  return grants
    .filter((each) => !isConfirmed(each))
    .map(({ id, name, grant }) => ({ id, volume: name, client: grant.client }));
}

/** Returns the part of a recovery's report that concerns grants. It is empty if all of them survive. */
export function grantReport(revoked: readonly UnconfirmedGrant[]): { revokedGrants?: RevokedGrant[] } {
  return revoked.length === 0 ? {} : { revokedGrants: revoked.map(({ volume, client }) => ({ volume, client })) };
}
