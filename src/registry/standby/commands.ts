/**
 * Commands for a standby (docs/design/adr/0063-standby.md). It keeps a replica of each volume of another cluster's
 * schedule: a protected snapshot with the data of the newest backup. Each command names the standby, so none takes
 * effect after its end, and no replica changes after its promotion.
 */

import { z } from 'zod';
import { DEFAULT_CLASS, FEATURES, PAST_FEATURES, type VolumeId } from '../../base/index.ts';
import { isUsableClass } from '../classes/records.ts';
import { command } from '../command.ts';
import { refusal, volumeOf } from '../lookup.ts';
import { checkTime, quote } from '../names.ts';
import {
  counter,
  errorBody,
  type Frozen,
  labels,
  type Replica,
  replica,
  time,
  volumeId,
  volumeRecord,
} from '../records.ts';
import { applySettings, checkSettings, publication } from '../recovery/restores.ts';
import { openPromotionsOf } from '../schedules/promotions.ts';
import type { State } from '../state.ts';
import { checkVolumeLabels } from '../volumes/labels.ts';
import { checkNew, sortedLabels, volumeCommands } from '../volumes/volumes.ts';
import { promotedLineage } from './lineage.ts';
import { appliedRun, backlog, type Standby, standbyDefinition, standbyRecord } from './records.ts';
import { currentReplicas, partialsOf, type ReplicaRecord, replicaName, replicasOf } from './replicas.ts';

const standbyId = z.string();
const ids = z.array(volumeId);
const wholeReplica = replica.omit({ state: true, copied: true });
const report = z.strictObject({
  standbyId,
  clusterId: z.string().nullable(),
  applied: appliedRun.nullable(),
  newestRun: z.string().nullable(),
  problem: errorBody.nullable(),
  isWaiting: z.boolean(),
  finishedPass: counter,
  isRecorded: z.boolean(),
});

export const standbyCommands = {
  /** Replaces a standby whose promotion is complete. */
  followStandby: command(
    { standby: standbyDefinition },
    standbyRecord,
    (state, { standby }) => {
      checkTime(standby.createdAt);
      const previous = state.standby;
      if (previous?.standbyId === standby.standbyId) return previous;
      if (previous !== null) {
        if (!previous.promotion?.isRecorded || currentReplicas(state.replicas(), previous).size > 0) {
          const what = previous.promotion
            ? 'has an unfinished promotion'
            : `follows the schedule ${quote(previous.schedule)}`;
          throw refusal('conflict', `this cluster ${what}`, 'see `archipelago standby status`; `standby stop` ends it');
        }
        release(state, previous);
      }
      // Only a standby of the same schedule can continue a first copy.
      for (const record of state.replicas()) {
        const { state: was, schedule, clusterId } = record.replica;
        if (was === 'partial' && (schedule !== standby.schedule || clusterId !== (standby.clusterId ?? clusterId)))
          setState(state, record, 'retired');
      }
      const progress = {
        applied: null,
        newestRun: null,
        problem: null,
        isWaiting: false,
        wantedPass: 0,
        finishedPass: 0,
      };
      return state.putStandby({ ...standby, ...progress, promotion: null });
    },
    PAST_FEATURES.standby,
  ),

  /** The current replicas stay, so that a later standby of the same schedule continues from them. */
  stopStandby: command(
    { standbyId, removesReplicas: z.boolean() },
    standbyRecord,
    (state, { standbyId, removesReplicas }) => {
      const standby = standbyOf(state, standbyId);
      release(state, standby, removesReplicas);
      state.removeStandby();
      return standby;
    },
    PAST_FEATURES.standby,
  ),

  /** Returns the number that `finishedPass` will reach. */
  requestStandbyPass: command(
    { standbyId },
    counter,
    (state, { standbyId }) => {
      const standby = standbyOf(state, standbyId);
      return state.putStandby({ ...standby, wantedPass: standby.wantedPass + 1 }).wantedPass;
    },
    PAST_FEATURES.standby,
  ),

  reportStandby: command(report.shape, standbyRecord, applyReport, PAST_FEATURES.standby),

  /** A promotion keeps the last backlog, from which each repetition names what it omits. */
  reportBacklog: command(
    { ...report.shape, backlog },
    z.null(),
    (state, { backlog, ...fields }) => {
      const standby = applyReport(state, fields);
      if (standby.promotion === null) state.putStandby({ ...standby, backlog });
      return null;
    },
    PAST_FEATURES.standbyProgress,
  ),

  limitStandby: command(
    { standbyId, bytesPerSecond: counter.nullable() },
    z.null(),
    (state, { standbyId, bytesPerSecond }) => {
      const { bytesPerSecond: _, ...standby } = standbyOf(state, standbyId);
      state.putStandby({ ...standby, ...(bytesPerSecond ? { bytesPerSecond } : {}) });
      return null;
    },
    PAST_FEATURES.standbyProgress,
  ),

  /** Records that a plain store follows an encrypted one or, with `allowPlain`, that the operator accepts that. */
  markStandbySource: command(
    { standbyId, allowPlain: z.boolean() },
    z.null(),
    (state, { standbyId, allowPlain }) => {
      const standby = standbyOf(state, standbyId);
      const target = { ...standby.target, allowPlain: true } as const;
      state.putStandby(allowPlain ? { ...standby, target } : { ...standby, exposesSource: true });
      return null;
    },
    FEATURES.plainTargetConsent,
  ),

  /** Lets the follower continue after a recovery. */
  confirmStandby: command(
    { standbyId },
    z.null(),
    (state, { standbyId }) => {
      const { awaitsConfirmation: _, ...standby } = standbyOf(state, standbyId);
      state.putStandby(standby);
      return null;
    },
    FEATURES.recoveryConfirmation,
  ),

  /** Makes a hidden snapshot the only partial replica of its volume, so that it outlasts its session. */
  checkpointReplica: command(
    { standbyId, id: volumeId, replica: wholeReplica, copied: replica.shape.copied.unwrap() },
    z.null(),
    (state, { standbyId, id, replica, copied }) => {
      const standby = followingStandby(state, standbyId);
      const volume = volumeOf(state, id);
      const isFollowed = replica.clusterId === standby.clusterId && replica.schedule === standby.schedule;
      if (volume.record.kind !== 'snapshot' || volume.record.importer === null || !isFollowed) throw overtaken();
      const record = { ...volume.record, replica: { ...replica, copied, state: 'partial' } } as const;
      checkNew(state, replicaName(record));
      retirePartials(state, standby, (each) => each.replica.volumeId === replica.volumeId);
      state.putVolume({ ...volume, record: { ...record, name: replicaName(record), importer: null, protected: true } });
      return null;
    },
    PAST_FEATURES.standbyProgress,
  ),

  /** Describes a hidden snapshot, or moves a current replica to a newer backup with the same data. */
  recordReplica: command(
    { standbyId, id: volumeId, replica: wholeReplica },
    z.null(),
    (state, { standbyId, id, replica }) => {
      const { clusterId, schedule } = followingStandby(state, standbyId);
      const volume = volumeOf(state, id);
      const { record } = volume;
      const { state: was, volumeId, content, snapshotId = 0 } = record.replica ?? {};
      const isRenewal =
        was === 'current' &&
        volumeId === replica.volumeId &&
        content === replica.content &&
        snapshotId <= replica.snapshotId;
      const isFollowed = replica.clusterId === clusterId && replica.schedule === schedule;
      if (record.kind !== 'snapshot' || !isFollowed || !(record.importer !== null || isRenewal)) throw overtaken();
      const protection = record.importer === null && { protected: true as const };
      state.putVolume({ ...volume, record: { ...record, ...protection, replica: { ...replica, state: 'current' } } });
      return null;
    },
    PAST_FEATURES.standby,
  ),

  /**
   * Makes the hidden snapshots of a group current, all or none. `expected` are the replicas of all its members that the
   * proposer has seen, so two leaders cannot mix two instants.
   */
  publishReplicas: command(
    { standbyId, ids, expected: ids },
    z.null(),
    (state, { standbyId, ids, expected }) => {
      const standby = followingStandby(state, standbyId);
      const all = state.replicas();
      const current = currentReplicas(all, standby);
      const currentIds = new Set(Array.from(current.values(), ({ id }) => id));
      const added = ids.map((id) => volumeOf(state, id).record as ReplicaRecord);
      if (added.some(({ importer, replica }) => importer === null || replica === undefined)) throw overtaken();
      const volumeIds = new Set(added.map(({ replica }) => replica.volumeId));
      const replaced = [...volumeIds].flatMap((id) => current.get(id)?.id ?? []);
      const isExpected = expected.every((id) => currentIds.has(id)) && replaced.every((id) => expected.includes(id));
      if (volumeIds.size < ids.length || !isExpected) throw overtaken();
      for (const record of added) checkNew(state, replicaName(record));
      for (const old of replicasOf(all, standby))
        if (volumeIds.has(old.replica.volumeId)) setState(state, old, 'retired');
      retirePartials(state, standby, ({ replica }) => volumeIds.has(replica.volumeId));
      for (const record of added) {
        const published = { ...record, name: replicaName(record), importer: null, protected: true } as const;
        state.putVolume({ ...volumeOf(state, record.id), record: published });
      }
      return null;
    },
    PAST_FEATURES.standby,
  ),

  /** After the promotion, only those that have a volume can retire. */
  retireReplicas: command(
    { standbyId, ids },
    z.null(),
    (state, { standbyId, ids }) => {
      const standby = standbyOf(state, standbyId);
      for (const record of replicasOf(state.replicas(), standby))
        if (ids.includes(record.id) && (standby.promotion === null || record.replica.state === 'promoted'))
          setState(state, record, 'retired');
      retirePartials(state, standby, ({ id }) => ids.includes(id));
      return null;
    },
    PAST_FEATURES.standby,
  ),

  /** Clones replicas for a drill, all or none, so that the members of a group show one instant. */
  cloneReplicas: command(
    { ids, suffix: z.string(), labels, createdAt: time },
    ids,
    (state, { ids, suffix, labels, createdAt }, term) => {
      const records = ids.map((id) => currentReplica(state, id));
      const names = records.map(({ replica }) => replica.settings.name + suffix);
      if (new Set(names).size < names.length)
        throw refusal('conflict', 'two volumes of the standby have one name', 'try again');
      for (const name of names) checkNew(state, name);
      checkVolumeLabels(state.level, labels);
      checkTime(createdAt);
      return records.map(({ id: snapshotId, replica: { settings } }, place) => {
        const clone = volumeCommands.clone.execute(
          state,
          { snapshotId, name: names[place]!, sizeBytes: null, createdAt, class: localClassOf(state, settings) },
          term,
        );
        // The guests of a drill share the disks that the real ones share.
        const record = {
          ...clone,
          labels: sortedLabels(labels),
          ...(settings.manyWriters && { manyWriters: settings.manyWriters }),
        };
        return state.putVolume({ ...volumeOf(state, clone.id), record }).id;
      });
    },
    PAST_FEATURES.standby,
  ),

  beginPromotion: command(
    { standbyId, promotedAt: time },
    standbyRecord,
    (state, { standbyId, promotedAt }) => {
      const standby = standbyOf(state, standbyId);
      checkTime(promotedAt);
      if (standby.promotion !== null) return standby;
      retirePartials(state, standby, () => true);
      const noticedIds = [...state.schedules.values()].flatMap(openPromotionsOf).map(({ id }) => id);
      const others = [...state.promotions.values()].filter(
        ({ id, isAccepted }) => !isAccepted && !noticedIds.includes(id),
      );
      const earlierIds = [...noticedIds, ...others.map(({ id }) => id)];
      return state.putStandby({
        ...standby,
        problem: null,
        isWaiting: false,
        promotion: { promotedAt, isRecorded: false, earlierIds: earlierIds.sort() },
      });
    },
    PAST_FEATURES.standby,
  ),

  /** Creates the volume of the replica `volume.id`, once. */
  promoteReplica: command(
    { standbyId, volume: publication },
    volumeRecord,
    (state, { standbyId, volume }, term) => {
      if (standbyOf(state, standbyId).promotion === null) throw refusal('conflict', 'the promotion has not begun');
      const record = currentReplica(state, volume.id);
      checkSettings(state, volume);
      const { name, createdAt } = volume;
      const { settings } = record.replica;
      const className = localClassOf(state, settings);
      const { id } = volumeCommands.clone.execute(
        state,
        { snapshotId: record.id, name, sizeBytes: null, createdAt, class: className },
        term,
      );
      setState(state, record, 'promoted');
      const clone = volumeOf(state, id);
      const lacking = settings.class !== undefined && settings.class !== className && { sourceClass: settings.class };
      state.putVolume({ ...clone, record: { ...clone.record, ...promotedLineage(state, record), ...lacking } });
      return applySettings(state, { ...volume, id });
    },
    PAST_FEATURES.standby,
  ),
};

/** The class of the same name, else the default one. The replica itself may have an earlier class. */
function localClassOf(state: State, { class: name = DEFAULT_CLASS }: Replica['settings']): string {
  return isUsableClass(state, name) ? name : DEFAULT_CLASS;
}

/** Null leaves `clusterId` and `applied` as they are. The first cluster stays the followed one. */
function applyReport(state: State, fields: Frozen<z.output<typeof report>>): Standby {
  const { standbyId, clusterId, applied, newestRun, problem, isWaiting, finishedPass, isRecorded } = fields;
  const standby = standbyOf(state, standbyId);
  const { promotion } = standby;
  const followed = standby.clusterId ?? clusterId;
  return state.putStandby({
    ...{ ...standby, newestRun, problem, isWaiting, clusterId: followed },
    applied: (followed === clusterId && applied) || standby.applied,
    finishedPass: Math.max(standby.finishedPass, finishedPass),
    promotion: promotion && { ...promotion, isRecorded: promotion.isRecorded || isRecorded },
  });
}

function retirePartials(state: State, standby: Standby, isRetired: (record: ReplicaRecord) => boolean): void {
  for (const record of partialsOf(state.replicas(), standby).filter(isRetired)) setState(state, record, 'retired');
}

function standbyOf(state: State, id: string): Standby {
  if (state.standby?.standbyId === id) return state.standby;
  throw refusal('not-found', 'the standby was stopped');
}

function followingStandby(state: State, id: string): Standby {
  const standby = standbyOf(state, id);
  if (standby.promotion !== null) throw refusal('conflict', 'the standby was promoted');
  return standby;
}

function currentReplica(state: State, id: VolumeId): ReplicaRecord {
  const record = state.volume(id)?.record;
  if (record?.replica?.state !== 'current' || record.importer !== null || record.trashed) throw overtaken();
  return record as ReplicaRecord;
}

const overtaken = () => refusal('stale-epoch', 'another command has changed the replicas of the standby', 'try again');

function setState(
  state: State,
  { id, replica }: ReplicaRecord,
  next: Replica['state'],
  isProtected = next !== 'retired',
) {
  const volume = volumeOf(state, id);
  const { protected: _, ...record } = volume.record;
  state.putVolume({
    ...volume,
    record: { ...record, ...(isProtected && { protected: true }), replica: { ...replica, state: next } },
  });
}

function release(state: State, standby: Standby, retiresAll = false): void {
  for (const record of replicasOf(state.replicas(), standby))
    setState(state, record, retiresAll || record.replica.state === 'promoted' ? 'retired' : 'current', false);
  for (const record of partialsOf(state.replicas(), standby))
    setState(state, record, retiresAll ? 'retired' : 'partial', false);
}
