/**
 * Commands for the object index, which has the names of all stored objects. It is owned like a volume, through the same
 * commands. Other processes write the data that its entries refer to, each in its own generations. The owner opens
 * those generations, and closes them once no upload in them can still be committed.
 */
import { z } from 'zod';
import { ACCOUNT_LABEL, type Epoch, MIN_BLOCK_BYTES, PAST_FEATURES, type VolumeId, wasEnabled } from '../base/index.ts';
import { inheritClass } from './classes/classes.ts';
import { givenClass } from './classes/records.ts';
import { command } from './command.ts';
import { scopeOfObjectClone, scopeOfSnapshot } from './gc/scopes.ts';
import { ownedVolume, refusal, update, volumeOf } from './lookup.ts';
import { checkBlockSize, checkLabels, checkSize, checkTime, quote } from './names.ts';
import { counter, epoch, generation, pageRef, type StoredVolume, time, volumeId, volumeRecord } from './records.ts';
import type { State } from './state.ts';
import { markOfNewVolume } from './volumes/tenant-data.ts';
import { addVolume, checkNew } from './volumes/volumes.ts';

/** Not a valid volume name, so it cannot collide with one. */
export const OBJECT_INDEX_NAME = '/files';
/** Maximum number of generations opened by one command. */
const MAX_OPENED = 1024;

export const objectIndexCommands = {
  /** Creates the object index, or returns the existing one. */
  createTable: command(
    { createdAt: time },
    volumeRecord,
    (state, { createdAt }) => {
      const id = state.idOfName(OBJECT_INDEX_NAME);
      if (id !== undefined) return volumeOf(state, id).record;
      // An earlier object index may still be waiting for adoption.
      if (state.gc().suspended)
        throw refusal('unavailable', 'files are stored again when everything was adopted', 'archipelago gc adopt');
      checkTime(createdAt);
      const nothing = {
        sizeBytes: 0,
        blockSizeBytes: MIN_BLOCK_BYTES,
        originId: null,
        root: null,
        importer: null,
        labels: {},
      };
      return addVolume(state, { name: OBJECT_INDEX_NAME, kind: 'table', createdAt, class: undefined, ...nothing });
    },
    PAST_FEATURES.objects,
  ),

  /** Opens generations for uploads. Each is used by one upload at a time. */
  openUploads: command(
    { id: volumeId, epoch, count: counter },
    z.array(generation),
    (state, { id, epoch, count }) => {
      const table = ownedObjectIndex(state, id, epoch);
      if (count < 1 || count > MAX_OPENED)
        throw refusal('invalid-argument', `${count} generations are not from 1 to ${MAX_OPENED}`);
      const opened = Array.from({ length: count }, () => state.takeGeneration());
      update(state, table, { uploads: [...(table.record.uploads ?? []), ...opened] });
      return opened;
    },
    PAST_FEATURES.objects,
  ),

  /**
   * Creates a volume from a stored object. The owner of the object index built its map in `generation`, from the
   * object's blocks at that time. While that generation is open, the index still refers to those blocks, at least from
   * a tombstone, so GC reaches them through either the index or this volume.
   */
  cloneFile: command(
    {
      generation,
      root: pageRef.nullable(),
      name: z.string(),
      account: z.string(),
      sizeBytes: z.number(),
      blockSizeBytes: z.number(),
      createdAt: time,
      class: givenClass,
    },
    volumeRecord,
    (state, { generation, root, name, account, sizeBytes, blockSizeBytes, createdAt, class: given }) => {
      const table = state.idOfName(OBJECT_INDEX_NAME);
      const isHeld = table !== undefined && volumeOf(state, table).record.uploads?.includes(generation);
      if (!isHeld) throw refusal('conflict', 'the map of the file was made too long ago', 'try again');
      checkBlockSize(blockSizeBytes);
      checkSize(sizeBytes, blockSizeBytes);
      checkTime(createdAt);
      checkNew(state, name);
      const labels = account === '' && wasEnabled(state.level, 'accountClones') ? {} : { [ACCOUNT_LABEL]: account };
      checkLabels(labels);
      return addVolume(state, {
        name,
        kind: 'volume',
        sizeBytes,
        blockSizeBytes,
        originId: null,
        root,
        importer: null,
        labels,
        createdAt,
        class: inheritClass(state, given, null),
        ...scopeOfObjectClone(state, generation, root),
        ...markOfNewVolume(state.level, labels),
      });
    },
    PAST_FEATURES.objects,
  ),

  /** Creates a hidden copy of a snapshot to back one stored object. It outlives the original snapshot. */
  keepSnapshot: command(
    { id: volumeId, epoch, snapshotId: volumeId, createdAt: time },
    volumeRecord,
    (state, { id, epoch, snapshotId, createdAt }) => {
      ownedObjectIndex(state, id, epoch);
      const { record } = volumeOf(state, snapshotId);
      if (record.kind !== 'snapshot') throw refusal('invalid-argument', `${quote(record.name)} is no snapshot`);
      checkTime(createdAt);
      const { sizeBytes, blockSizeBytes, root } = record;
      const name = hiddenSnapshotName(epoch, state.nextNumbers().nextVolumeId);
      return addVolume(state, {
        name,
        kind: 'snapshot',
        sizeBytes,
        blockSizeBytes,
        originId: null,
        root,
        importer: null,
        labels: {},
        createdAt,
        // The object records the class.
        class: undefined,
        ...scopeOfSnapshot(record),
      });
    },
    PAST_FEATURES.objects,
  ),

  /** Removes hidden snapshots whose objects were deleted. */
  dropSnapshots: command(
    { id: volumeId, epoch, snapshots: z.array(volumeId) },
    z.array(volumeId),
    (state, { id, epoch, snapshots }) => {
      ownedObjectIndex(state, id, epoch);
      const dropped = [...new Set(snapshots)].filter(
        (snapshot) => hiddenSnapshotEpoch(state.volume(snapshot)?.record.name) !== null,
      );
      for (const snapshot of dropped) state.removeVolume(snapshot);
      return dropped;
    },
    PAST_FEATURES.objects,
  ),

  /**
   * Removes hidden snapshots that earlier owners created but never referenced: those with ids in [`from`, `to`) that
   * are not in `named`. A null `to` means no upper bound. An owner never adds a reference to a snapshot from an earlier
   * epoch.
   */
  dropUnnamed: command(
    { id: volumeId, epoch, from: volumeId, to: volumeId.nullable(), named: z.array(volumeId) },
    z.array(volumeId),
    (state, { id, epoch, from, to, named }) => {
      ownedObjectIndex(state, id, epoch);
      const kept = new Set(named);
      const isUnnamed = (snapshot: VolumeId): boolean => {
        if (snapshot < from || (to !== null && snapshot >= to) || kept.has(snapshot)) return false;
        const createdEpoch = hiddenSnapshotEpoch(volumeOf(state, snapshot).record.name);
        return createdEpoch !== null && createdEpoch < epoch;
      };
      const dropped = state.indexes.byTrait.ids('hidden').filter(isUnnamed);
      for (const snapshot of dropped) state.removeVolume(snapshot);
      return dropped;
    },
    PAST_FEATURES.objects,
  ),

  /**
   * Closes generations to which the object index will gain no more references. The owner's own generation stays open.
   */
  closeGenerations: command(
    { id: volumeId, epoch, generations: z.array(generation) },
    volumeRecord,
    (state, { id, epoch, generations }) => {
      const table = ownedObjectIndex(state, id, epoch);
      const { openGenerations, uploads = [] } = table.record;
      const closed = new Set(generations);
      const isOpen = (each: (typeof openGenerations)[number]) => !closed.has(each);
      return update(state, table, {
        openGenerations: openGenerations.filter((each) => isOpen(each) || each === openGenerations.at(-1)),
        uploads: uploads.filter(isOpen),
      });
    },
    PAST_FEATURES.objects,
  ),
};

export const imageCommands = {
  /** Like `cloneFile`, and records the path of the object. */
  cloneImage: command(
    { ...objectIndexCommands.cloneFile.fields, image: z.string() },
    volumeRecord,
    (state, { image, ...clone }, term) => {
      const { id } = objectIndexCommands.cloneFile.execute(state, clone, term);
      return update(state, volumeOf(state, id), { image });
    },
    PAST_FEATURES.lineage,
  ),
};

export const hiddenSnapshotName = (epoch: Epoch, id: VolumeId) => `${OBJECT_INDEX_NAME}/${epoch}/${id}`;

/** Returns the object index epoch in which a hidden snapshot was created, or null for any other name. */
export function hiddenSnapshotEpoch(name: string | undefined): number | null {
  const [, epoch] = /^\/files\/(\d+)\/\d+$/.exec(name ?? '') ?? [];
  return epoch === undefined ? null : Number(epoch);
}

function ownedObjectIndex(state: State, id: VolumeId, of: Epoch): StoredVolume {
  const table = ownedVolume(state, id, of);
  if (table.record.kind !== 'table')
    throw refusal('invalid-argument', `volume ${quote(table.record.name)} has no files`);
  return table;
}
