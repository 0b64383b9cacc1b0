/** Brings the volumes of a recovered registry up to date with a registry backup: names, larger sizes and reverts. */

import { logOf, type Registry, type VolumeRecord } from '../../registry/index.ts';
import { adoptedRecord } from '../fates/adopted-record.ts';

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
    if (before === null || !isUpdate(before, record)) return [];
    // A pending shrink must not cut the log of the revert, which the adoption then adds as a separate volume.
    const { reverted: _, ...unreverted } = record;
    return [{ before, record: before.zeroFromBytes === null ? record : unreverted }];
  });
  // One rename may free the name for another.
  for (let count = Number.POSITIVE_INFINITY; waiting.length < count; ) {
    count = waiting.length;
    const blocked: typeof waiting = [];
    for (const { before, record } of waiting) {
      const isReserved = (registry.byReservedName(record.name) ?? record).id !== record.id;
      if (record.name !== before.name && (registry.isTaken(record.name) || isReserved))
        blocked.push({ before, record });
      else updates.push({ before, after: await adopt(adoptedRecord(record)) });
    }
    waiting = blocked;
  }
  // A volume whose new name is taken still needs its size and its log.
  for (const { before, record } of waiting)
    updates.push({
      before,
      after: await adopt({ ...adoptedRecord(record), name: before.name }),
    });
  return updates;
}

function isUpdate(known: VolumeRecord, backedUp: VolumeRecord): boolean {
  // Each revert takes a higher log id, so this record is older than the registry's.
  if (logOf(backedUp) < logOf(known)) return false;
  return backedUp.name !== known.name || backedUp.sizeBytes > known.sizeBytes || logOf(backedUp) !== logOf(known);
}
