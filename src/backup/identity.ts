/** Compares a location with the cluster's records of it: the schedules, and the labels of backed-up snapshots. */
import { isAbsolute } from 'node:path';
import type { ScheduleView } from '../api/admin.ts';
import { ArchipelagoError } from '../base/index.ts';
import type { ClusterContext } from './context.ts';
import { baseLabelOf, partLabelOf } from './create/bases.ts';
import { listHeaders } from './history/list.ts';
import { refuseOriginalTarget } from './history/rollback.ts';
import { lastIdOf } from './history/timeline.ts';
import { isSameLocation } from './target/location.ts';
import type { Target } from './target/target.ts';

/** By name or as `id:42`. */
export type VolumeSelection = readonly string[] | 'all';

const FIELDS = 'id,name,origin,originId,labels';

/**
 * Initializes the target for backups of these volumes, and returns its id. Writes nothing if the location is empty
 * although one of them was backed up there, or if it is plain although the cluster has any record of its encryption.
 * Without `allowPlain`, an encrypted cluster refuses every plain target. An unconfirmed recovery refuses the
 * targets of its original.
 */
export async function prepareForBackup(
  context: ClusterContext,
  volumes: VolumeSelection,
  allowPlain = false,
): Promise<string> {
  const { identity } = context.target;
  if (identity.id === null) await identity.open();
  if (identity.isEmpty) await refuseEmptied(context, volumes);
  else await refuseUnconfirmed(context);
  if (!identity.isEncrypted) await refusePlain(context);
  if (!identity.isEncrypted && !allowPlain) await refuseEncryptedStore(context);
  if (identity.isEmpty) await warnOfEmptied(context);
  const id = await identity.initialize();
  for (const warning of identity.defects) context.onWarning?.(warning);
  return id;
}

/** Does not resolve the paths of the schedules, because the mount of another target may hang. */
export async function schedulesAt(
  { client, target, signal }: ClusterContext,
  timeoutMs?: number,
): Promise<ScheduleView[]> {
  const names = isAbsolute(target.name) ? [target.name, await target.canonicalName()] : [target.name];
  const schedules = await client.request('listSchedules', {}, { signal, ...(timeoutMs && { timeoutMs }) });
  return schedules.filter(({ target: location }) => location && names.some((name) => isSameLocation(location, name)));
}

async function refuseUnconfirmed(context: ClusterContext): Promise<void> {
  const { client, target, signal } = context;
  const { clusterId, firstUnconfirmedId } = await client.request('identity', {}, { signal });
  if (firstUnconfirmedId === undefined) return;
  const own = (await listHeaders(context)).headers.filter((header) => header.clusterId === clusterId);
  refuseOriginalTarget(target.name, lastIdOf(own), firstUnconfirmedId);
}

async function refuseEmptied(context: ClusterContext, volumes: VolumeSelection): Promise<void> {
  const { target } = context;
  const snapshots = await snapshotsOf(context, volumes);
  for (const wasEncrypted of [true, false]) {
    const label = await baseLabelOf(target, wasEncrypted);
    const base = snapshots.find(({ labels }) => label in labels);
    if (base && (await isStillEmpty(target)))
      throw missingTarget(target, `'${base.origin ?? base.name}' was backed up there before`, wasEncrypted);
  }
}

/** A concurrent first backup may have created both the target and its base since the location was inspected. */
async function isStillEmpty({ identity }: Target): Promise<boolean> {
  await identity.open();
  return identity.isEmpty;
}

/** Scripts reuse one staging directory for different volumes, so the backups of others are no reason to refuse. */
async function warnOfEmptied(context: ClusterContext): Promise<void> {
  const { target } = context;
  const keys = [await baseLabelOf(target, true), await baseLabelOf(target, false)];
  const base = (await snapshotsOf(context, 'all')).find(({ labels }) => keys.some((key) => key in labels));
  if (base === undefined || !(await isStillEmpty(target))) return;
  context.onWarning?.(
    `starting a new target at ${target.name}, which no longer has the backups of '${base.origin ?? base.name}'; ` +
      'check that its file system is mounted',
  );
}

async function refusePlain(context: ClusterContext): Promise<void> {
  const { target } = context;
  const record = await findEncryptedUse(context);
  if (record === null) return;
  if (target.identity.isEmpty) throw missingTarget(target, record.history, true);
  throw new ArchipelagoError('conflict', `the target ${target.name} is not encrypted, but ${record.history}`, {
    hint: `check whether the target was replaced; for plain backups, use another location, or ${record.remedy}`,
  });
}

async function refuseEncryptedStore({ client, target, signal }: ClusterContext): Promise<void> {
  if (!(await client.request('identity', {}, { signal })).storeEncrypted) return;
  const { isEmpty } = target.identity;
  const message = `the store is encrypted, but the target ${target.name} ${isEmpty ? 'would be' : 'is'} plain`;
  throw new ArchipelagoError('conflict', message, {
    hint:
      `${isEmpty ? 'check the location, and' : 'use a new location, and'} encrypt it with --key-file; ` +
      "--allow-plain lets the target's readers see all data",
  });
}

async function findEncryptedUse(context: ClusterContext): Promise<{ history: string; remedy: string } | null> {
  const { target } = context;
  const schedule = (await schedulesAt(context)).find(({ encrypted }) => encrypted);
  if (schedule !== undefined)
    return {
      history: `the schedule '${schedule.name}' has an encrypted target there`,
      remedy: `run \`archipelago schedule update ${schedule.name}\` with --to and --allow-plain`,
    };
  const snapshots = await snapshotsOf(context, 'all');
  for (const label of [await baseLabelOf(target, true), await partLabelOf(target, true)]) {
    const snapshot = snapshots.find(({ labels }) => label in labels);
    if (snapshot !== undefined)
      return {
        history: `'${snapshot.origin ?? snapshot.name}' was backed up there encrypted`,
        remedy: `remove the label ${label} from '${snapshot.name}' and any other snapshot`,
      };
  }
  return null;
}

function missingTarget({ name }: Target, history: string, wasEncrypted: boolean): ArchipelagoError {
  return new ArchipelagoError('not-found', `there is no backup target at ${name}, but ${history}`, {
    hint:
      'check the location, and that its file system is mounted; to start a new target there, run ' +
      `\`archipelago backup init\`${wasEncrypted ? ' with --key-file' : ''}`,
  });
}

/** A snapshot in the selection stands for its volume. */
async function snapshotsOf({ client, signal }: ClusterContext, volumes: VolumeSelection) {
  const list = (filter: { origin?: string }) =>
    client.request('listVolumes', { query: { ...filter, kind: 'snapshot', fields: FIELDS } }, { signal });
  if (volumes === 'all') return list({});
  if (volumes.length === 0) return [];
  if (volumes.length === 1) {
    const own = await list({ origin: volumes[0]! });
    if (own.length > 0) return own;
    const source = await client.request('volumeInfo', { name: volumes[0]! }, { signal });
    if (source.kind !== 'snapshot') return [];
    return source.origin === null ? [source] : list({ origin: source.origin });
  }
  const selected = new Set(volumes);
  const snapshots = await list({});
  for (const { id, name, originId } of snapshots)
    if (selected.has(name) || selected.has(`id:${id}`)) selected.add(`id:${originId ?? id}`);
  return snapshots.filter(
    ({ id, origin, originId }) => selected.has(`id:${originId ?? id}`) || selected.has(origin ?? ''),
  );
}
