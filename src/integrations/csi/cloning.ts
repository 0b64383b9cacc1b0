/**
 * Clones a volume through a temporary snapshot. A label on the clone records its source, which makes the request
 * idempotent. The snapshot is removed only after the label is set; until then it identifies the source.
 */
import { status } from '@grpc/grpc-js';
import type { VolumeView } from '../../api/admin.ts';
import { condition, volumePath } from '../../api/client.ts';
import { ArchipelagoError } from '../../base/index.ts';
import { findVolume } from '../host-device/temporary-volumes.ts';
import { Refusal } from './refusal.ts';
import type { Ask } from './volume-ids.ts';

const SOURCE_LABEL = 'kubernetes/clone-of';
export const ACCOUNT_LABEL = 'archipelago/account';

export interface NewClone {
  readonly name: string;
  readonly size: number;
  /** If undefined, the clone inherits the account of its source. */
  readonly account: string | undefined;
}

export async function cloneVolume(ask: Ask, source: Pick<VolumeView, 'id'>, wanted: NewClone): Promise<VolumeView> {
  const { name, size, account } = wanted;
  const snapshotName = `clone-${source.id}-${name}`;
  const removeSnapshot = () => ask('DELETE', `${volumePath(snapshotName)}${condition('ifExists', true)}`);
  const before = await findVolume(ask, name);
  if (before?.labels[SOURCE_LABEL] === source.id) {
    await removeSnapshot();
    if (account !== undefined && before.labels[ACCOUNT_LABEL] !== account)
      throw new Refusal(
        status.ALREADY_EXISTS,
        `volume '${name}' already exists, and does not belong to account '${account}'`,
      );
    if (before.size === size) return before;
    throw new Refusal(status.ALREADY_EXISTS, `volume '${name}' already exists with ${before.size} bytes`);
  }
  const snapshotPath = `${volumePath(`id:${source.id}`, 'snapshot')}${condition('ifMissing', true)}`;
  const snapshot = await ask<VolumeView>('POST', snapshotPath, { name: snapshotName });
  const clone = await cloneSnapshot(ask, snapshot, wanted).catch(async (error: unknown) => {
    // After any other failure the clone may exist, and the retry needs the snapshot to recognise it.
    if (ArchipelagoError.from(error, 'cloning').code === 'exists') await removeSnapshot();
    throw error;
  });
  const labelled = await ask<VolumeView>('POST', volumePath(`id:${clone.id}`, 'labels'), { [SOURCE_LABEL]: source.id });
  await removeSnapshot();
  return labelled;
}

export function cloneSnapshot(ask: Ask, snapshot: Pick<VolumeView, 'id'>, wanted: NewClone): Promise<VolumeView> {
  return ask<VolumeView>('POST', `/v1/snapshots/id:${snapshot.id}/clone${condition('ifMissing', true)}`, wanted);
}

/** Returns the clone that an earlier call created from a source that has since been deleted, or null. */
export async function cloneOfDeleted(
  ask: Ask,
  name: string,
  sourceId: string | null,
  kind: 'volume' | 'snapshot',
): Promise<VolumeView | null> {
  const clone = sourceId === null ? null : await findVolume(ask, name);
  return clone?.kind === 'volume' && (kind === 'snapshot' ? clone.originId : clone.labels[SOURCE_LABEL]) === sourceId
    ? clone
    : null;
}
