/** What a journal can take while its store is full: records that say whose the volume is, or that give room back. */
import { type Batch, type ContentChange, newBatch } from './open-log-types.ts';

/** True when something in the batch follows new data, which a full store refuses. */
export function needsRoom({ changes }: Batch): boolean {
  return changes.some(({ kind }) => kind === 'plain' || kind === 'layered');
}

/**
 * Two batches: first what needs no room, so that it does not fail with the rest. Nothing of a batch depends on the
 * order of its changes, except that generations are named first.
 */
export function splitByRoom<Change extends ContentChange>(
  batch: Batch<Change>,
): [first: Batch<Change>, rest: Batch<Change>] {
  const first = { ...newBatch<Change>(), mark: batch.mark };
  const rest = newBatch<Change>();
  batch.changes.forEach((change, place) => {
    const part = change.kind === 'plain' || change.kind === 'layered' ? rest : first;
    part.changes.push(change);
    part.waiters.push(batch.waiters[place] ?? null);
  });
  return [first, rest];
}
