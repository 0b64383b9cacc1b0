/**
 * An owner without a lease acknowledges I/O until its log is sealed (ADR 32). The end of an ownership in the registry
 * therefore stops nothing by itself: a command that relies on it must seal the log, unless it takes the volume over.
 */
import { type Epoch, forEachBounded, type VolumeId } from '../../base/index.ts';
import type { BlockStore } from '../../blocker/index.ts';
import { logOf, type VolumeRecord } from '../../registry/index.ts';

const PARALLEL_SEALS = 8;

/** Seals `log` for all owners with an epoch below `below`. */
export interface Seal {
  readonly log: VolumeId;
  readonly below: Epoch;
}

/**
 * Returns the seal that stops every owner up to that of the record. There is none after a release, because the owner
 * has drained, and its takeover has stopped all earlier ones.
 */
export function sealOfAllOwners(record: VolumeRecord): Seal[] {
  return record.kind !== 'volume' || record.clean ? [] : [{ log: logOf(record), below: (record.epoch + 1) as Epoch }];
}

/** Like `sealOfAllOwners`, but spares the current owner, which may not have taken the log over yet. */
export function sealOfPreviousOwners(record: VolumeRecord): Seal[] {
  return sealOfAllOwners(record).map((seal) => (record.owner === null ? seal : { ...seal, below: record.epoch }));
}

/** Returns the due part of the record's seal request: the current owner is sealed once it has lost the volume. */
export function requestedSeal(record: VolumeRecord): Seal[] {
  const { sealBelow } = record;
  if (sealBelow === undefined) return [];
  return sealOfPreviousOwners(record).map(({ log, below }) => ({ log, below: Math.min(below, sealBelow) as Epoch }));
}

export function sealLogs(store: Pick<BlockStore, 'sealLog'>, seals: readonly Seal[]): Promise<void> {
  return forEachBounded(seals, PARALLEL_SEALS, ({ log, below }) => store.sealLog(log, below));
}
