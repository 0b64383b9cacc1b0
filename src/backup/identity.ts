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
import { refuseMissingMount } from './target/missing-mount.ts';
import type { Target } from './target/target.ts';
import { refuseOwnStore } from './target-warnings.ts';

export interface PlainConsent {
  /** Accepts a plain target although the store is encrypted. */
  readonly allowPlain?: boolean | undefined;
  /** Accepts a plain target at a location that was encrypted. */
  readonly endsEncryption?: boolean | undefined;
}

/**
 * Initializes the target for backups, and returns its id. Writes nothing if the location is empty
 * although any volume was backed up there, or if it is plain although the cluster has any record of its encryption.
 * Starts no target in the cluster's own store, or where a mount seems to be missing. An unconfirmed recovery refuses
 * the targets of its original.
 */
export async function prepareForBackup(context: ClusterContext, consent: PlainConsent): Promise<string> {
  const { identity } = context.target;
  if (identity.id === null) await identity.open();
  if (!identity.isEmpty) await refuseUnconfirmed(context);
  if (!identity.isEncrypted && !consent.endsEncryption) await refusePlain(context);
  if (identity.isEmpty) await refuseEmptied(context);
  if (!identity.isEncrypted && !consent.allowPlain) await refuseEncryptedStore(context);
  if (identity.isEmpty) await refuseOwnStore(context);
  if (identity.isEmpty && isAbsolute(context.target.name))
    await refuseMissingMount(await context.target.canonicalName());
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

async function refuseEmptied(context: ClusterContext): Promise<void> {
  const { target } = context;
  const snapshots = await listSnapshots(context);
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
  const snapshots = await listSnapshots(context);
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

function listSnapshots({ client, signal }: ClusterContext) {
  return client.request('listVolumes', { query: { kind: 'snapshot', fields: 'name,origin,labels' } }, { signal });
}
