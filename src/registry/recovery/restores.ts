/**
 * Commands for restoring volumes from backups. A staged volume is an import that may start as a clone, and may have
 * snapshots. Those are imports too: they are hidden, and disappear with their importer unless they are published.
 */
import { z } from 'zod';
import { ACCOUNT_LABEL, type Epoch, PAST_FEATURES } from '../../base/index.ts';
import { MAX_GRANTS } from '../accounts/access.ts';
import { givenClass } from '../classes/records.ts';
import { command } from '../command.ts';
import { INCARNATION_RANGE } from '../incarnations.ts';
import { liveNode, refusal, volumeOf } from '../lookup.ts';
import { checkTime, quote } from '../names.ts';
import { objectIndexCommands } from '../object-index.ts';
import {
  accessGrant,
  counter,
  type Frozen,
  generation,
  labels,
  livenessEpoch,
  node,
  pageRef,
  restoredState,
  time,
  type VolumeRecord,
  volumeId,
  volumeRecord,
} from '../records.ts';
import type { State } from '../state.ts';
import { checkVolumeLabels } from '../volumes/labels.ts';
import { withoutMark } from '../volumes/tenant-data.ts';
import { checkNew, sortedLabels, volumeCommands } from '../volumes/volumes.ts';

const geometry = { sizeBytes: z.number(), blockSizeBytes: z.number() };

/** A snapshot, the map of a stored object, or nothing. */
const stagingSource = z.union([
  z.strictObject({ snapshotId: volumeId }),
  z.strictObject({ generation, root: pageRef.nullable(), ...geometry }),
  z.strictObject(geometry),
]);

export type StagingSource = Frozen<z.output<typeof stagingSource>>;

export const publication = z.strictObject({
  id: volumeId,
  name: z.string(),
  labels,
  /** The tenant that must have the name in the account label. Null skips the check. */
  accountId: z.string().nullable(),
  limits: volumeRecord.shape.limits.unwrap().nullable(),
  protected: z.boolean(),
  access: z.array(accessGrant),
  createdAt: time,
  restoredFrom: volumeRecord.shape.restoredFrom.unwrap().nullable(),
  /** Set if parts of the backup were lost. */
  lostAt: time.nullable(),
  /** From level 7. */
  restoredState: restoredState.optional(),
  /** From level 8. */
  manyWriters: volumeRecord.shape.manyWriters,
});

type Publication = Frozen<z.output<typeof publication>>;

/** Leaves space for the volumes that the lost cluster created after its last backup. */
const ID_MARGIN = 100_000;

/** Returns how far the next id must advance to pass those of another cluster. Half of an incarnation's ids remain. */
export function countSkippedIds(nextId: number, lastForeignId: number): number {
  const first = (Math.ceil((lastForeignId % INCARNATION_RANGE) / ID_MARGIN) + 1) * ID_MARGIN;
  return Math.max(0, Math.min(first, INCARNATION_RANGE / 2) - (nextId % INCARNATION_RANGE));
}

export const restoreCommands = {
  /** A guest that has survived its cluster keeps reconnecting to `id:42`, which must not become another volume. */
  skipVolumeIds: command(
    { lastForeignId: counter },
    z.null(),
    (state, { lastForeignId }) => {
      const count = countSkippedIds(state.nextNumbers().nextVolumeId, lastForeignId);
      if (count > 0) state.skipVolumeIds(count);
      return null;
    },
    PAST_FEATURES.siteBackups,
  ),

  /** Without `hasOrigin`, a snapshot provides only blocks: the volume joins its GC scope, but not its family. */
  stageVolume: command(
    {
      name: z.string(),
      source: stagingSource,
      hasOrigin: z.boolean(),
      image: z.string().nullable(),
      importer: z.strictObject({ node, livenessEpoch }),
      createdAt: time,
      class: givenClass,
    },
    volumeRecord,
    (state, { source, hasOrigin, image, importer, ...fields }, term) => {
      liveNode(state, importer.node, importer.livenessEpoch);
      const { originId, ancestorIds, image: _, ...created } = createFrom(state, { ...source, ...fields }, term);
      const record: VolumeRecord = {
        ...created,
        originId: hasOrigin ? originId : null,
        importer: importer.node,
        labels: {},
        ...(image !== null && { image }),
        ...(hasOrigin && ancestorIds && { ancestorIds }),
        staged: true,
      };
      // A backup does not record whether its volume has ever had an account.
      return state.putVolume({ record: withoutMark(record), acquired: null });
    },
    PAST_FEATURES.siteBackups,
  ),

  /** Makes imports visible under their names and with their settings, all or none. */
  publishVolumes: command(
    { members: z.array(publication) },
    z.array(volumeRecord),
    (state, { members }) => {
      const repeats = (key: 'id' | 'name') => new Set(members.map((member) => member[key])).size < members.length;
      if (members.length === 0 || repeats('id') || repeats('name'))
        throw refusal('invalid-argument', 'a restore needs distinct volumes and distinct names');
      for (const member of members) checkPublication(state, member);
      return members.map((member) => applySettings(state, member));
    },
    PAST_FEATURES.siteBackups,
  ),
};

function createFrom(
  state: State,
  fields: StagingSource & { name: string; createdAt: string; class?: string },
  term: number,
) {
  if ('snapshotId' in fields) return volumeCommands.clone.execute(state, { ...fields, sizeBytes: null }, term);
  if ('root' in fields) return objectIndexCommands.cloneFile.execute(state, { ...fields, account: '' }, term);
  return volumeCommands.create.execute(state, { ...fields, labels: {}, importer: null, manyWriters: undefined }, term);
}

function checkPublication(state: State, member: Publication): void {
  const { id, name } = member;
  const { record } = volumeOf(state, id);
  if (record.importer === null) throw refusal('conflict', `${record.kind} ${quote(record.name)} is not being restored`);
  if (name !== record.name) checkNew(state, name);
  checkSettings(state, member);
}

export function checkSettings(state: State, { name, labels, accountId, access, createdAt, lostAt }: Publication): void {
  checkVolumeLabels(state.level, labels);
  checkTime(createdAt);
  if (lostAt !== null) checkTime(lostAt);
  if (access.length > MAX_GRANTS || new Set(access.map(({ client }) => client)).size < access.length)
    throw refusal('invalid-argument', `${quote(name)} has too many access grants, or two for one client`);
  const account = labels[ACCOUNT_LABEL];
  if (account !== undefined && accountId !== null && state.accounts.get(account)?.accountId !== accountId) {
    const message = `${quote(name)} belonged to an earlier tenant with the account name ${quote(account)}`;
    throw refusal('conflict', message, 'restore it by its backup id, with the account that should have it');
  }
}

export function applySettings(state: State, member: Publication): VolumeRecord {
  const { id, name, limits, createdAt, restoredFrom, lostAt } = member;
  const volume = volumeOf(state, id);
  const { staged: _, ...imported } = withoutMark(volume.record);
  const isVolume = imported.kind === 'volume';
  const access = member.access
    .map((grant) => (isVolume ? grant : { ...grant, readOnly: true, snapshots: false }))
    .sort((a, b) => (a.client < b.client ? -1 : 1));
  const record: VolumeRecord = {
    ...imported,
    name,
    importer: null,
    labels: sortedLabels(member.labels),
    createdAt,
    // No owner has epoch 0, so this entry fails no flush and hides no later loss.
    ...(lostAt !== null && { lostWrites: imported.lostWrites ?? { epoch: 0 as Epoch, noticedAt: lostAt, told: true } }),
    ...(isVolume && limits !== null && limits.iops + limits.bandwidth > 0 && { limits }),
    ...(access.length > 0 && { access }),
    ...(member.protected && { protected: true }),
    ...(isVolume && member.manyWriters && { manyWriters: true }),
    ...(restoredFrom !== null && { restoredFrom }),
    ...(member.restoredState && { restoredState: member.restoredState }),
  };
  return state.putVolume({ ...volume, record });
}
