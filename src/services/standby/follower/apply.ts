/** Applies the backups of one group. Its replicas change together, and an interruption leaves the previous ones. */
import { runIdOf } from '../../../backup/history/timeline.ts';
import { contentDigestOf, readStoredManifest, type StoredManifest } from '../../../backup/manifest.ts';
import { noSuchBackup } from '../../../backup/target/errors.ts';
import { openDifferences } from '../../../backup/volumes/differences.ts';
import { type KnownContent, withHiddenVolume } from '../../../backup/volumes/hidden-volume.ts';
import { ArchipelagoError, type VolumeId } from '../../../base/index.ts';
import type { Replica, Standby } from '../../../registry/index.ts';
import type { FollowerContext, ReplicaState } from '../methods.ts';
import type { Member } from './plan.ts';
import { familyOf, isIntact, withSeed } from './seeds.ts';

/** A merge may take as long as the transfer before it, and at least this long. */
const MIN_MERGE_MS = 10_000;

interface Update extends Member {
  readonly manifest: StoredManifest;
  readonly replica: Omit<Replica, 'state'>;
}

/** `replicas` are the current ones by the ids of their volumes, and are kept up to date. */
export async function applyGroup(
  group: readonly Member[],
  { standbyId, schedule }: Standby,
  replicas: Map<string, ReplicaState>,
  context: FollowerContext,
): Promise<void> {
  const { request } = context;
  const changed: Update[] = [];
  const unchanged = new Map<Update, VolumeId>();
  for (const member of group) {
    const update = await readUpdate(member, schedule, context);
    const own = replicas.get(member.description.id);
    if (own?.content === update.replica.content && (await isIntact(own, context))) unchanged.set(update, own.id);
    else changed.push(update);
  }
  const expected = group.flatMap(({ description }) => replicas.get(description.id)?.id ?? []);
  const record = ({ replica }: Update, id: VolumeId) =>
    request('propose', { type: 'recordReplica', standbyId, id, replica });
  const remember = ({ replica: { settings: _, ...replica }, header }: Update, id: VolumeId) =>
    replicas.set(replica.volumeId, {
      ...replica,
      id,
      state: 'current',
      blockSizeBytes: header.blockSize,
      isUsable: true,
    });
  // A hidden snapshot lasts only as long as its session.
  const stage = async (ids: readonly VolumeId[]): Promise<void> => {
    const update = changed[ids.length];
    if (update !== undefined)
      return withSnapshot(update, replicas, context, (id) => record(update, id).then(() => stage([...ids, id])));
    await request('propose', { type: 'publishReplicas', standbyId, ids, expected });
    for (const [place, id] of ids.entries()) remember(changed[place]!, id);
  };
  if (changed.length > 0) await stage([]);
  for (const [update, id] of unchanged) await record(update, id).then(() => remember(update, id));
}

async function readUpdate(
  { header, description }: Member,
  schedule: string,
  { target }: FollowerContext,
): Promise<Update> {
  const manifest = await readStoredManifest(target, header.id);
  if (manifest === null) throw noSuchBackup(target, header.id);
  const snapshotId = Number(header.snapshotId);
  if (!Number.isSafeInteger(snapshotId) || snapshotId < 0)
    throw new ArchipelagoError('corrupt', `backup ${header.id} has an invalid snapshot id`);
  const { id: volumeId, kind: _kind, ancestorIds: _ancestorIds, image: _image, ...settings } = description;
  const source = { clusterId: header.clusterId, schedule, volumeId, backup: header.id, run: runIdOf(header)! };
  const data = {
    snapshotId,
    snapshotAt: header.snapshotAt,
    content: contentDigestOf(manifest),
    family: familyOf(description),
  };
  return { header, description, manifest, replica: { ...source, ...data, settings } };
}

/** Runs `work` with a hidden snapshot that has the data of the backup. */
function withSnapshot(
  update: Update,
  replicas: ReadonlyMap<string, ReplicaState>,
  context: FollowerContext,
  work: (id: VolumeId) => Promise<void>,
): Promise<void> {
  const { header, description, manifest, replica } = update;
  return withSeed(update, replicas, context, async (seed) => {
    const { present, wanted } = await openDifferences(seed?.manifest ?? null, manifest, context);
    const known: KnownContent = new Map(present && [[present.header.chunkSize, Promise.resolve(present)]]);
    const source = seed && { snapshotId: seed.snapshotId };
    const staging = { source, hasOrigin: false, image: description.image, lastForeignId: replica.snapshotId };
    const body = { name: description.name, size: header.size, blockSize: header.blockSize, staging };
    return withHiddenVolume(
      body,
      context,
      async (hidden) => {
        const startedMs = context.clock.nowMs();
        await hidden.fill(wanted, false);
        // Any other seed stays, so a merge would free nothing.
        if (seed?.isSuperseded) await hidden.merge(header, Math.max(MIN_MERGE_MS, context.clock.nowMs() - startedMs));
        const { snapshotId } = await hidden.snapshot();
        await hidden.complete();
        await work(Number(snapshotId) as VolumeId);
      },
      known,
    );
  });
}
