/**
 * An isolated owner serves until its log is sealed (ADR 32). A command that must stop it records a seal request in the
 * same entry, so that the leader can seal the log if the command's node dies.
 */

import { wasEnabled } from '../../base/index.ts';
import { nextEpoch, update } from '../lookup.ts';
import type { VolumeRecord } from '../records.ts';
import type { State } from '../state.ts';

type SealFields = Pick<VolumeRecord, 'sealBelow' | 'expiredOwners'>;

function mayServeWithoutLease(state: State, { kind, clean }: VolumeRecord): boolean {
  return wasEnabled(state.level, 'seals') && kind === 'volume' && !clean;
}

/** Requests a seal for the current owner and all previous ones. */
export function sealingAllOwners(state: State, record: VolumeRecord): SealFields {
  return mayServeWithoutLease(state, record) ? { sealBelow: nextEpoch(record) } : {};
}

/** Requests a seal for the owners that lost the volume with their lease. */
export function sealingExpiredOwners({ expiredOwners, owner, epoch, sealBelow = epoch }: VolumeRecord): SealFields {
  if (expiredOwners === undefined) return {};
  return { sealBelow: Math.max(sealBelow, owner === null ? epoch + 1 : epoch) as typeof epoch };
}

/** Records that the owner `node` has expired. It may have missed that another node has excluded its clients. */
export function expiringOwner(state: State, record: VolumeRecord, node: string): SealFields {
  if (!mayServeWithoutLease(state, record)) return {};
  const { hold, expiredOwners = [] } = record;
  const isExcluded = hold !== null && hold.mode !== 'shared' && hold.holders[0]?.node !== node;
  return {
    expiredOwners: [...new Set([...expiredOwners, node])],
    ...(isExcluded && sealingAllOwners(state, record)),
  };
}

/** For a release or a handover: the owner has drained, and its takeover has stopped all previous owners. */
export function withOwnersStopped({ sealBelow: _, expiredOwners: __, ...record }: VolumeRecord): VolumeRecord {
  return record;
}

/** Requests a seal for each volume that a node has lost with its lease. */
export function sealLostVolumes(state: State, node: string): void {
  for (const id of state.indexes.byExpiredOwner.ids(node)) {
    const volume = state.volume(id)!;
    update(state, volume, sealingExpiredOwners(volume.record));
  }
}
