/** Selects the records that a journal accepts while its store is full: those that change ownership or free space. */
import { type Batch, type ContentChange, newBatch } from './open-log-types.ts';

/** Returns true if the batch refers to new data, which a full store rejects. */
export function needsFreeSpace({ changes }: Batch): boolean {
  return changes.some(addsData);
}

function addsData(change: Batch['changes'][number]): boolean {
  return (change.kind === 'plain' || change.kind === 'partial') && change.evenWhenFull !== true;
}

/**
 * Splits a batch so that the changes that need no free space go first and do not fail with the rest. The order of
 * changes within a batch does not matter, except that naming records must come first. A change must not be
 * marked `evenWhenFull` while an unmarked change of its block is in flight, because it would overtake that one.
 */
export function splitByFreeSpace<Change extends ContentChange>(
  batch: Batch<Change>,
): [first: Batch<Change>, rest: Batch<Change>] {
  const first = { ...newBatch<Change>(), syncMarker: batch.syncMarker };
  const rest = newBatch<Change>();
  batch.changes.forEach((change, place) => {
    const part = addsData(change) ? rest : first;
    part.changes.push(change);
    part.waiters.push(batch.waiters[place] ?? null);
  });
  return [first, rest];
}
