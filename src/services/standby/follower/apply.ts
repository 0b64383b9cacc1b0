/** Applies the backups of one group. Its replicas change together, and an interruption leaves the previous ones. */
import { runIdOf } from '../../../backup/history/timeline.ts';
import { IndexReader } from '../../../backup/layers/index-reader.ts';
import { contentDigestOf, openManifest, readStoredManifest, type StoredManifest } from '../../../backup/manifest.ts';
import { refuseSourceDamage } from '../../../backup/source-damage.ts';
import { noSuchBackup } from '../../../backup/target/errors.ts';
import { openDifferences } from '../../../backup/volumes/differences.ts';
import { type HiddenVolume, type KnownContent, withHiddenVolume } from '../../../backup/volumes/hidden-volume.ts';
import type { StoredDisk } from '../../../backup/volumes/reading.ts';
import { ArchipelagoError, DEFAULT_CLASS, type VolumeId } from '../../../base/index.ts';
import type { Replica, Standby } from '../../../registry/index.ts';
import type { FollowerContext, ReplicaState } from '../methods.ts';
import { type Copied, fillInSegments, openPartial, withChunkIndex } from './checkpoints.ts';
import { followedClassOf, localClassOf } from './classes.ts';
import type { LocalCopies } from './local-copies.ts';
import type { Group, GroupMember } from './plan.ts';
import { familyOf, isIntact, lineageOf, type Seed, seedOf, withSeed } from './seeds.ts';

/** A merge may take as long as the transfer before it, and at least this long. */
const MIN_MERGE_MS = 10_000;

interface Update extends GroupMember {
  readonly manifest: StoredManifest;
  readonly replica: Omit<Replica, 'state' | 'copied'>;
}

export interface Application {
  readonly standby: Standby;
  readonly classNames: readonly string[];
  /** Is kept up to date. */
  readonly copies: LocalCopies;
  /** Receives the data of a member that is not stored yet. */
  onRemaining(member: GroupMember, bytes: number): void;
}

export async function applyGroup(group: Group, application: Application, context: FollowerContext): Promise<void> {
  const { request } = context;
  const { standbyId, schedule } = application.standby;
  const { replicas, partials } = application.copies;
  const changed: Update[] = [];
  const unchanged = new Map<Update, VolumeId>();
  for (const member of group) {
    const update = await readUpdate(member, schedule, context);
    const own = replicas.get(member.description.id);
    if (own?.content === update.replica.content && (await isIntact(own, context))) unchanged.set(update, own.id);
    else changed.push(update);
  }
  const expected = group.flatMap(({ description }) => replicas.get(description.id)?.id ?? []);
  const record = async (update: Update, id: VolumeId) => {
    await request('propose', { type: 'recordReplica', standbyId, id, replica: update.replica });
    await request('recordLineage', { id, lineage: lineageOf(update) });
  };
  const remember = (update: Update, id: VolumeId) => replicas.set(update.replica.volumeId, stateOf(update, id));
  for (const update of unchanged.keys()) application.onRemaining(update, 0);
  // A hidden snapshot lasts only as long as its session.
  const stage = async (ids: readonly VolumeId[]): Promise<void> => {
    const update = changed[ids.length];
    if (update !== undefined) {
      const mustLast = update !== changed.at(-1);
      const proceed = (id: VolumeId) => record(update, id).then(() => stage([...ids, id]));
      return withSnapshot(update, { ...application, mustLast }, context, proceed);
    }
    await request('propose', { type: 'publishReplicas', standbyId, ids, expected });
    for (const [place, id] of ids.entries()) remember(changed[place]!, id);
    for (const { replica } of changed) partials.delete(replica.volumeId);
  };
  if (changed.length > 0) await stage([]);
  for (const [update, id] of unchanged) await record(update, id).then(() => remember(update, id));
}

function stateOf({ replica: { settings, ...replica }, header }: Update, id: VolumeId): ReplicaState {
  return { ...replica, id, name: settings.name, state: 'current', blockSizeBytes: header.blockSize, isUsable: true };
}

async function readUpdate(
  { header, description }: GroupMember,
  schedule: string,
  { target }: FollowerContext,
): Promise<Update> {
  const manifest = await readStoredManifest(target, header.id);
  if (manifest === null) throw noSuchBackup(target, header.id);
  const snapshotId = Number(header.snapshotId);
  if (!Number.isSafeInteger(snapshotId) || snapshotId < 0)
    throw new ArchipelagoError('corrupt', `backup ${header.id} has an invalid snapshot id`);
  const {
    id: volumeId,
    kind: _kind,
    ancestorIds: _ancestorIds,
    image: _image,
    lineage: _lineage,
    predecessors: _predecessors,
    class: _class,
    sourceClass: _sourceClass,
    ...recorded
  } = description;
  const className = followedClassOf({ header, description });
  const settings = { ...recorded, ...(className !== undefined && { class: className }) };
  const source = { clusterId: header.clusterId, schedule, volumeId, backup: header.id, run: runIdOf(header)! };
  const data = {
    snapshotId,
    snapshotAt: header.snapshotAt,
    content: contentDigestOf(manifest),
    family: familyOf(description),
  };
  return { header, description, manifest, replica: { ...source, ...data, settings } };
}

/** Runs `work` with a hidden snapshot that has the data of the backup. `mustLast` is that of `fillInSegments`. */
async function withSnapshot(
  update: Update,
  application: Application & { readonly mustLast: boolean },
  context: FollowerContext,
  work: (id: VolumeId) => Promise<void>,
): Promise<void> {
  const { standby, copies, mustLast } = application;
  const { header, manifest, replica } = update;
  const { clock } = context;
  const className = localClassOf(update, application.classNames);
  // A promotion would serve the damage as data.
  refuseSourceDamage(header);
  const inVolume = (start: Start, own: FollowerContext, fill: (hidden: HiddenVolume) => Promise<void>) =>
    withStagedVolume(update, { ...start, className }, withProgress(update, application, own), async (hidden) => {
      await fill(hidden);
      const { snapshotId } = await hidden.snapshot();
      await hidden.complete();
      await work(Number(snapshotId) as VolumeId);
    });
  const copyWhole = async (start: Start, fromBytes: number) => {
    const wanted = await openManifest(manifest, new IndexReader(context));
    const checkpoint = async (hidden: HiddenVolume, copied: Copied) => {
      const id = Number((await hidden.snapshot()).snapshotId) as VolumeId;
      await context.request('propose', {
        type: 'checkpointReplica',
        standbyId: standby.standbyId,
        id,
        replica,
        copied,
      });
      copies.partials.set(replica.volumeId, { ...stateOf(update, id), state: 'partial', copied });
    };
    await inVolume(start, withChunkIndex(context, wanted), (hidden) =>
      fillInSegments(hidden, wanted, {
        clock,
        fromBytes,
        mustLast,
        checkpoint: (copied) => checkpoint(hidden, copied),
      }),
    );
  };
  const partial = copies.partials.get(replica.volumeId);
  const resumed = await seedOf(partial, header, context);
  if (resumed !== null) {
    const present = await openPartial(resumed.manifest, partial!.copied!, context);
    return copyWhole({ seed: resumed, present }, partial!.copied!.offsetBytes);
  }
  return withSeed(update, copies.replicas, context, async (seed) => {
    if (seed === null) return copyWhole({ seed, present: null }, 0);
    const { present, wanted } = await openDifferences(seed.manifest, manifest, context);
    return inVolume({ seed, present }, context, async (hidden) => {
      const startedMs = clock.nowMs();
      await hidden.fill(wanted, false);
      // Any other seed stays, so a merge would free nothing.
      if (seed.isSuperseded) await hidden.merge(header, Math.max(MIN_MERGE_MS, clock.nowMs() - startedMs));
    });
  });
}

/** What a hidden volume is cloned from, and its content if that is known. */
interface Start {
  readonly seed: Seed | null;
  readonly present: StoredDisk | null;
}

function withStagedVolume(
  { header, description, replica }: Update,
  { seed, present, className }: Start & { readonly className: string },
  context: FollowerContext,
  work: (hidden: HiddenVolume) => Promise<void>,
): Promise<void> {
  const known: KnownContent = new Map(present && [[present.header.chunkSize, Promise.resolve(present)]]);
  const source = seed && { snapshotId: seed.snapshotId };
  const staging = { source, hasOrigin: false, image: description.image, lastForeignId: replica.snapshotId };
  const body = { name: description.name, size: header.size, blockSize: header.blockSize, staging };
  return withHiddenVolume(className === DEFAULT_CLASS ? body : { ...body, class: className }, context, work, known);
}

function withProgress(member: GroupMember, { onRemaining }: Application, context: FollowerContext): FollowerContext {
  const onProgress: FollowerContext['onProgress'] = (progress) => {
    if (progress.totalBytes !== null) onRemaining(member, progress.totalBytes - progress.doneBytes);
    context.onProgress?.(progress);
  };
  return { ...context, onProgress };
}
