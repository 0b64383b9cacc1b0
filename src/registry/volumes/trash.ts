/**
 * The trash. A trashed volume or snapshot stays a record, under a hidden name, so GC and registry backups keep its data
 * like any other. Commands for users do not find it. It can still get an owner, because GC must have a log taken over
 * after a recovery or an interrupted takeover.
 *
 * Retention is measured on the trash clock, which the leader advances by its monotonic time. A wrong wall clock
 * therefore cannot empty the trash, and downtime does not count.
 */
import { z } from 'zod';
import { labelRemovals, PAST_FEATURES } from '../../base/index.ts';
import { command } from '../command.ts';
import { refusal, removableVolume, storedVolumeOf, update, volumeOf } from '../lookup.ts';
import { checkTime, isHidden, quote } from '../names.ts';
import { withoutOwner } from '../ownership/ownerships.ts';
import { withOwnersStopped } from '../ownership/seal-requests.ts';
import { counter, epoch, time, type VolumeRecord, volumeId, volumeRecord } from '../records.ts';
import type { State } from '../state.ts';
import { changedLabels } from './labels.ts';
import { nameInTrash, type TrashedRecord, trashRecord } from './trash-records.ts';
import { checkNew } from './volumes.ts';

export const trashCommands = {
  /**
   * Moves a record to the trash, and ends its ownership. The proposer must have stopped all owners, as for `remove`.
   * With `isDrained`, the owner has done what a release requires. Otherwise the next owner replays and fences.
   */
  trash: command(
    {
      id: volumeId,
      epoch,
      isDrained: z.boolean(),
      removedAt: time,
      retentionMs: counter,
      blocks: counter.nullable(),
    },
    volumeRecord,
    (state, { id, epoch, isDrained, removedAt, retentionMs, blocks }) => {
      const { record } = removableVolume(state, id, epoch);
      refuseInternal(record);
      checkTime(removedAt);
      const trashed = { name: record.name, removedAt, retentionMs, dueMs: state.trash().clockMs + retentionMs, blocks };
      const released =
        isDrained && record.owner !== null
          ? { ...withOwnersStopped(record), clean: true, openGenerations: [] }
          : record;
      return state.putVolume(withoutOwner(intoTrash(released, trashed)));
    },
    PAST_FEATURES.trash,
  ),

  restoreFromTrash: command(
    { id: volumeId, name: z.string() },
    volumeRecord,
    (state, { id, name }) => {
      const volume = storedVolumeOf(state, id);
      const { trashed, ...record } = volume.record;
      if (trashed === undefined) throw refusal('not-found', `${quote(record.name)} is not in the trash`);
      checkNew(state, name);
      return state.putVolume({ ...volume, record: { ...record, name } });
    },
    PAST_FEATURES.trash,
  ),

  /**
   * Removes records from the trash permanently, and returns their ids. `removedAt` makes a late command spare a record
   * that was restored and removed again.
   */
  purgeTrash: command(
    { entries: z.array(z.strictObject({ id: volumeId, removedAt: time })), isExpiry: z.boolean() },
    z.array(volumeId),
    (state, { entries }) =>
      entries
        // Clones go first. One that outlives its snapshot would need a full scan.
        .toSorted((a, b) => b.id - a.id)
        .flatMap(({ id, removedAt }) =>
          state.volume(id)?.record.trashed?.removedAt === removedAt ? state.removeVolume(id).id : [],
        ),
    PAST_FEATURES.trash,
  ),

  /** Applies to later removals only. */
  setTrashRetention: command(
    { retentionMs: counter },
    trashRecord,
    (state, { retentionMs }) =>
      retentionMs === state.trash().retentionMs ? state.trash() : state.putTrash({ ...state.trash(), retentionMs }),
    PAST_FEATURES.trash,
  ),

  advanceTrashClock: command(
    { clockMs: counter },
    trashRecord,
    (state, { clockMs }) =>
      clockMs <= state.trash().clockMs ? state.trash() : state.putTrash({ ...state.trash(), clockMs }),
    PAST_FEATURES.trash,
  ),

  protect: command(
    { id: volumeId, isProtected: z.boolean() },
    volumeRecord,
    (state, { id, isProtected }) => {
      const volume = volumeOf(state, id);
      refuseInternal(volume.record);
      const { protected: wasProtected = false, ...record } = volume.record;
      if (isProtected === wasProtected) return volume.record;
      return state.putVolume({ ...volume, record: isProtected ? { ...record, protected: true } : record });
    },
    PAST_FEATURES.trash,
  ),
};

/**
 * Returns the record as it is in the trash. Clients that attached during the removal are disconnected. A snapshot
 * leaves its schedule, which would otherwise prune it right after a restore.
 */
export function intoTrash(live: VolumeRecord, trashed: TrashedRecord['trashed']): VolumeRecord {
  const { protected: _protected, scheduled: _scheduled, writers: _writers, ...record } = live;
  return {
    ...record,
    name: nameInTrash(record.id, trashed),
    hold: null,
    labels: changedLabels(record.labels, labelRemovals(record, 'trash') ?? {}),
    disconnected: { count: (record.disconnected?.count ?? 0) + 1, client: null },
    trashed,
  };
}

/** Keeps everything in the trash until an operator purges it, because a recovery may have lost a restore. */
export function cancelExpiries(state: State): void {
  for (const { id, trashed } of state.trashed.records())
    update(state, storedVolumeOf(state, id), { trashed: { ...trashed, dueMs: null } });
}

/** The cluster removes hidden snapshots and unfinished imports by itself. */
function refuseInternal({ name, importer }: VolumeRecord): void {
  if (isHidden(name)) throw refusal('invalid-argument', `${quote(name)} belongs to the object index`);
  if (importer !== null)
    throw refusal('in-use', `volume ${quote(name)} is still being imported`, 'wait until the import has ended');
}
