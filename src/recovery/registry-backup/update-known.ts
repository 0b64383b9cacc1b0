/** Brings the volumes of a recovered registry up to date with a registry backup: names, larger sizes and reverts. */

import { supports } from '../../base/index.ts';
import { logOf, type Registry, type VolumeRecord } from '../../registry/index.ts';

export interface Update {
  readonly before: VolumeRecord;
  readonly after: VolumeRecord;
}

/** `adopt` applies the registry command of that name. Records that are not in `registry` are skipped. */
export async function updateKnown(
  registry: Registry,
  backedUp: readonly VolumeRecord[],
  adopt: (volume: VolumeRecord) => Promise<VolumeRecord>,
): Promise<Update[]> {
  const updates: Update[] = [];
  let waiting = backedUp.flatMap((record) => {
    const before = registry.recordById(record.id);
    // An earlier adoption has turned that log into a volume, and two volumes must never share a log.
    if (record.reverted !== undefined && registry.recordById(record.reverted.logId) !== null) return [];
    return before !== null && isUpdate(before, record) ? [{ before, record }] : [];
  });
  // One rename may free the name for another.
  for (let count = Number.POSITIVE_INFINITY; waiting.length < count; ) {
    count = waiting.length;
    const blocked: typeof waiting = [];
    for (const { before, record } of waiting) {
      const isReserved = (registry.byReservedName(record.name) ?? record).id !== record.id;
      if (record.name !== before.name && (registry.isTaken(record.name) || isReserved))
        blocked.push({ before, record });
      else updates.push({ before, after: await adopt(withoutTransientFields(record, registry.level)) });
    }
    waiting = blocked;
  }
  // A volume whose new name is taken still needs its size and its log.
  for (const { before, record } of waiting)
    updates.push({
      before,
      after: await adopt({ ...withoutTransientFields(record, registry.level), name: before.name }),
    });
  return updates;
}

function isUpdate(known: VolumeRecord, backedUp: VolumeRecord): boolean {
  // Each revert takes a higher log id, so this record is older than the registry's.
  if (logOf(backedUp) < logOf(known)) return false;
  return backedUp.name !== known.name || backedUp.sizeBytes > known.sizeBytes || logOf(backedUp) !== logOf(known);
}

/**
 * Returns the record without the fields that were valid only in its own incarnation, and without those that a registry
 * at `level` must not store.
 */
export function withoutTransientFields(backedUp: VolumeRecord, level: number): VolumeRecord {
  // Grants stay lost, like tokens: there was no way to revoke them since the recovery.
  const {
    logEnd,
    image,
    ancestorIds,
    limits,
    restoredFrom,
    gcScope: _,
    access: _access,
    sealBelow: _seal,
    expiredOwners: _owners,
    staged: _staged,
    writers: _writers,
    ...record
  } = backedUp;
  const unused = { owner: null, importer: null, hold: null, fenced: [], openGenerations: [], reservation: null };
  return {
    ...record,
    ...unused,
    ...(supports(level, 'ioLimits') && limits !== undefined && { limits }),
    ...(supports(level, 'logEnds') && logEnd !== undefined && { logEnd }),
    ...(supports(level, 'lineage') && image !== undefined && { image }),
    ...(supports(level, 'lineage') && ancestorIds !== undefined && { ancestorIds }),
    ...(supports(level, 'siteBackups') && restoredFrom !== undefined && { restoredFrom }),
  };
}
