/** Selects the records that a journal accepts while its store is full: those that change ownership or free space. */
import { type Batch, type ContentChange, newBatch } from './open-log-types.ts';

/** Returns true if the batch refers to new data, which a full store rejects. */
export function needsFreeSpace({ changes }: Batch): boolean {
  return changes.some(({ kind }) => kind === 'plain' || kind === 'partial');
}

/**
 * Splits a batch so that the changes that need no free space go first and do not fail with the rest. The order of
 * changes within a batch does not matter, except that naming records must come first.
 */
export function splitByFreeSpace<Change extends ContentChange>(
  batch: Batch<Change>,
): [first: Batch<Change>, rest: Batch<Change>] {
  const first = { ...newBatch<Change>(), syncMarker: batch.syncMarker };
  const rest = newBatch<Change>();
  batch.changes.forEach((change, place) => {
    const part = change.kind === 'plain' || change.kind === 'partial' ? rest : first;
    part.changes.push(change);
    part.waiters.push(batch.waiters[place] ?? null);
  });
  return [first, rest];
}
