/** Selects the data of a move. Shared data stays with the volume that wrote it, unless the move is `inherited`. */
import type { Generation } from '../../base/index.ts';
import { classOf, type Registry, type VolumeRecord } from '../../registry/index.ts';
import type { MovePlan } from './transfer.ts';

/** The record must have a running move. That of a volume must have its hidden snapshot. */
export function planMove(registry: Registry, record: VolumeRecord, run: Generation): MovePlan {
  const { snapshotId, inherited, bytesPerSecond } = record.move!;
  const volume = record.kind === 'volume' ? record.id : record.originId;
  const others = volume === null ? [] : registry.indexes.byOrigin.ids(volume);
  // The current data goes first, because guests read it.
  const ids = new Set([snapshotId ?? record.id, ...others.toReversed()]);
  return {
    className: classOf(record),
    run,
    snapshots: [...ids].map((id) => ({ id, root: registry.recordById(id)!.root })),
    firstGeneration: inherited ? 0 : firstOwnGeneration(record),
    damaged: registry
      .damageEntries()
      .flatMap(({ generation, index, isHealed }) => (isHealed ? [] : { generation, index })),
    bytesPerSecond,
  };
}

/** Counts the clones whose origin the move has included. They read the moved data too. */
export function countClones(registry: Registry, { snapshots }: MovePlan): number {
  return snapshots.reduce((sum, { id }) => sum + registry.byIds(registry.indexes.byOrigin.ids(id)).length, 0);
}

/** Without a scope, the root from which a clone has started is at least as new as all that it has inherited. */
function firstOwnGeneration({ kind, gcScope, root, originId, image }: VolumeRecord): number {
  if (gcScope !== undefined) return gcScope.firstGeneration;
  const isClone = kind === 'volume' && (originId !== null || image !== undefined);
  return isClone && root !== null ? root.generation + 1 : 0;
}
