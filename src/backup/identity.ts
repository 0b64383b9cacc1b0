/** Compares a location with the cluster's record of earlier backups to it: the labels of the base snapshots. */
import { ArchipelagoError } from '../base/index.ts';
import { baseLabelOf } from './bases.ts';
import type { ClusterContext } from './context.ts';

/** By name or as `id:42`. */
export type VolumeSelection = readonly string[] | 'all';

const FIELDS = 'id,name,origin,originId,labels';

/**
 * Initializes the target for backups of these volumes, and returns its id. Writes nothing if one of them was backed up
 * to this location before, and it is now empty, or no longer encrypted.
 */
export async function prepareForBackup(context: ClusterContext, volumes: VolumeSelection): Promise<string> {
  const { identity } = context.target;
  if (identity.id === null) await identity.open();
  if (identity.isEmpty || !identity.isEncrypted) await checkHistory(context, volumes);
  const id = await identity.initialize();
  for (const defect of identity.defects) context.onWarning?.(defect);
  return id;
}

async function checkHistory(context: ClusterContext, volumes: VolumeSelection): Promise<void> {
  const { target } = context;
  const snapshots = await snapshotsOf(context, volumes);
  const findBase = async (isEncrypted: boolean) => {
    const label = await baseLabelOf(target, isEncrypted);
    return snapshots.find(({ labels }) => label in labels);
  };
  const encrypted = await findBase(true);
  const base = encrypted ?? (await findBase(false));
  if (base === undefined) return;
  const history = `'${base.origin ?? base.name}' was backed up there`;
  if (target.identity.isEmpty)
    throw new ArchipelagoError('not-found', `there is no backup target at ${target.name}, but ${history} before`, {
      hint:
        'check the location, and that its file system is mounted; to start a new target there, run ' +
        `\`archipelago backup init\`${encrypted ? ' with --key-file' : ''}`,
    });
  if (encrypted && !target.isEncrypted)
    throw new ArchipelagoError('conflict', `the target ${target.name} is not encrypted, but ${history} encrypted`, {
      hint:
        'check whether the target was replaced; for plain backups, use another location, or remove the label ' +
        `${await baseLabelOf(target, true)} from '${base.name}'`,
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
