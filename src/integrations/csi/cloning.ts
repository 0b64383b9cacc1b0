/**
 * A volume out of another one: by a snapshot that is gone afterwards. The clone's label says what it was made of, so
 * that a repeated request finds it; the snapshot goes only once the label is there, and until then tells the same.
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
  /** Undefined: the account of the source. */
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
        `there is a volume '${name}', which does not belong to account '${account}'`,
      );
    if (before.size === size) return before;
    throw new Refusal(status.ALREADY_EXISTS, `there is a volume '${name}', with ${before.size} bytes`);
  }
  const snapshotPath = `${volumePath(`id:${source.id}`, 'snapshot')}${condition('ifMissing', true)}`;
  const snapshot = await ask<VolumeView>('POST', snapshotPath, { name: snapshotName });
  const clone = await cloneSnapshot(ask, snapshot, wanted).catch(async (error: unknown) => {
    // After any other failure it may be there all the same, and the next attempt needs the snapshot to know it.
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

/** The clone that an earlier call made of a source which has been deleted since. Null if there is none. */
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
