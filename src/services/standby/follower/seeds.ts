/** Finds the local data that a new replica starts from, so that only the differences are fetched and stored. */
import { readDamage } from '../../../api/client/snapshot-damage.ts';
import { isBackupOf } from '../../../backup/create/bases.ts';
import { contentDigestOf, readStoredManifest, type StoredManifest } from '../../../backup/manifest.ts';
import { awaitCleanup } from '../../../backup/session.ts';
import { equalsBackup } from '../../../backup/source-damage.ts';
import { isUnreadable } from '../../../backup/target/errors.ts';
import { randomId } from '../../../backup/target/format.ts';
import type { FollowerContext, Predecessor, ReplicaState } from '../methods.ts';
import type { Member } from './plan.ts';

export interface Seed {
  readonly snapshotId: string;
  /** The backup that equals the snapshot. Without one, the snapshot is read and compared. */
  readonly manifest: StoredManifest | null;
  /** The snapshot is removed once the new replica is published. */
  readonly isSuperseded?: boolean;
}

export const familyOf = ({ id, image, ancestorIds }: Member['description']) => image ?? ancestorIds.at(-1) ?? id;

/** Returns false if the scrub or a recovery has cast doubt on the data of a replica. */
export async function isIntact({ id, isUsable }: ReplicaState, { client, signal }: FollowerContext): Promise<boolean> {
  return isUsable && equalsBackup({}, await readDamage(client, String(id), signal));
}

/** Returns null if the replica cannot be the start of this backup's. */
export async function seedOf(
  replica: ReplicaState | undefined,
  { volumeId, blockSize }: Member['header'],
  context: FollowerContext,
): Promise<Seed | null> {
  if (replica?.blockSizeBytes !== blockSize || !(await isIntact(replica, context))) return null;
  const manifest = await readIfIntact(replica.backup, context);
  return {
    snapshotId: String(replica.id),
    manifest: manifest && contentDigestOf(manifest) === replica.content ? manifest : null,
    isSuperseded: replica.volumeId === volumeId,
  };
}

/** Prefers the volume's replica, then the volume that it has replaced here, and then a relative's replica. */
export async function withSeed<Result>(
  { header, description }: Member,
  replicas: ReadonlyMap<string, ReplicaState>,
  context: FollowerContext,
  work: (seed: Seed | null) => Promise<Result>,
): Promise<Result> {
  const fromReplica = (replica: ReplicaState | undefined) => seedOf(replica, header, context);
  const own = replicas.get(description.id);
  if (own !== undefined) return work(await fromReplica(own));
  const { restoredFrom } = description;
  const old =
    restoredFrom?.clusterId === context.clusterId
      ? await context.request('findPredecessor', { id: restoredFrom.id })
      : null;
  if (old?.blockSizeBytes === header.blockSize) return withPredecessor(old, context, work);
  return work(await fromReplica([...replicas.values()].find(({ family }) => family === familyOf(description))));
}

async function withPredecessor<Result>(
  { id, bases }: Predecessor,
  context: FollowerContext,
  work: (seed: Seed | null) => Promise<Result>,
): Promise<Result> {
  const { client, signal } = context;
  for (const { backup, snapshot } of bases) {
    const manifest = await readIfIntact(backup, context);
    if (manifest === null || !isBackupOf(manifest.header, context.clusterId, snapshot)) continue;
    // The volume may share the damage.
    if (!equalsBackup(manifest.header, await readDamage(client, snapshot.id, signal))) return work(null);
    return work({ snapshotId: snapshot.id, manifest });
  }
  const session = await client.open('beginExport', {
    body: { volume: `id:${id}`, name: `archipelago-restore-${randomId()}` },
  });
  try {
    return await work({ snapshotId: session.value.id, manifest: null });
  } finally {
    session.close();
    await awaitCleanup(client, session);
  }
}

function readIfIntact(id: string, { target }: FollowerContext): Promise<StoredManifest | null> {
  return readStoredManifest(target, id).catch((error: unknown) => {
    if (isUnreadable(error)) return null;
    throw error;
  });
}
