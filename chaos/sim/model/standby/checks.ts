/** Compares the replicas, the volumes and the target of a pair with its model. */
import { listHeaders } from '../../../../src/backup/history/list.ts';
import { isVolumeBackup } from '../../../../src/backup/history/timeline.ts';
import { openTarget } from '../../../../src/backup/target/target.ts';
import { readBackup } from '../../../../src/backup/volumes/fetching.ts';
import { requireManifest } from '../../../../src/backup/volumes/reading.ts';
import { isZero, type VolumeId } from '../../../../src/base/index.ts';
import { isBackupBase, type ReplicaRecord } from '../../../../src/registry/index.ts';
import { Host } from '../../host.ts';
import { TargetModel } from '../backups/target.ts';
import { withDevice } from '../checks.ts';
import { differenceOf, emptyImage, type Image, readImage, store } from './images.ts';
import { type Capture, imageOf, type Site } from './sites.ts';

export const captureOf = (site: Site, { replica }: ReplicaRecord): Capture => site.pair.backups.get(replica.backup)!;

export function compare(site: Site, what: string, found: Image, expected: Image): void {
  const difference = differenceOf(found, expected);
  if (difference !== null) site.violate('correct-or-error', `${what} at site ${site.name} ${difference}`);
}

const readDisk = (site: Site, id: VolumeId) => withDevice(site.anyNode(), { id }, readImage);

export async function checkDisk(site: Site, id: VolumeId, expected: Image): Promise<void> {
  compare(site, `${site.registry.byId(id)?.name} (id ${id})`, await site.succeed(readDisk(site, id)), expected);
}

/** Checks the replicas of a site after each command of its registry, and reads each new one between two steps. */
export class ReplicaWatch {
  private readonly site: Site;
  private readonly source: Site;
  /** By the id of the followed volume. */
  private previous = new Map<VolumeId, Capture>();
  private readonly images = new Map<VolumeId, Image>();

  constructor(site: Site, source: Site) {
    this.site = site;
    this.source = source;
    site.cluster.log.afterCommit = () => {
      site.recordRunStart();
      try {
        this.checkRecords();
      } catch (error) {
        if (site.pair.failure === null) site.note('violation');
        site.pair.failure ??= error;
      }
    };
  }

  async checkData(readsAgain = false): Promise<void> {
    if (readsAgain) this.images.clear();
    const { site, images } = this;
    for (const record of site.cluster.nodes.size > 0 ? site.replicas : []) {
      const { id, name } = record;
      const read = () =>
        readDisk(site, id).catch((error: unknown) => {
          // The follower may have replaced it meanwhile.
          if (site.registry.byId(id)?.replica?.state === 'current') throw error;
        });
      const image = images.get(id) ?? (await site.succeed(read()));
      if (image === undefined) continue;
      if (!images.has(id)) site.count('checked replica');
      compare(site, `replica ${name}`, image, imageOf(captureOf(site, record)));
      images.set(id, imageOf(captureOf(site, record)));
    }
  }

  private checkRecords(): void {
    const { site } = this;
    const { standby } = site.registry;
    if (standby?.problem?.code === 'internal') throw new Error(standby.problem.message);
    const captures = new Map(
      site.replicas.map((record) => captureOf(site, record)).map((each) => [each.volumeId, each]),
    );
    for (const [id, { instant }] of captures)
      if (instant.number < (this.previous.get(id)?.instant.number ?? 0))
        site.violate('never-older', `the replica of volume ${id} has returned to an older backup`);
    this.previous = captures;
    if (standby?.promotion !== null) return;
    this.checkGroups(captures);
    if (standby.applied === null) return;
    const startedMs = this.source.runStartsMs.get(standby.applied.startedAt)!;
    for (const { id, name, coveredSinceMs } of this.source.volumes.values())
      if (coveredSinceMs < startedMs && (captures.get(id)?.instant.atMs ?? 0) < startedMs)
        site.violate('never-older', `${name} is missing, or older than the applied run ${standby.applied.run}`);
  }

  /** An unchanged member may still name an older backup. One that has left the group may be newer. */
  private checkGroups(captures: ReadonlyMap<VolumeId, Capture>): void {
    for (const [id, { instant }] of captures) {
      for (const [memberId, image] of instant.images) {
        if ((this.source.volumes.get(memberId)?.coveredSinceMs ?? Infinity) > instant.atMs) continue;
        const member = captures.get(memberId);
        if (member && (member.instant.number >= instant.number || !differenceOf(imageOf(member), image))) continue;
        this.site.violate('one-instant', `the replica of volume ${id} is newer than that of its peer ${memberId}`);
      }
    }
  }
}

/** Reads every backup from a copy of the target, which no prune changes meanwhile. */
export async function checkTarget(site: Site): Promise<void> {
  const copy = new TargetModel();
  for (const [key, file] of site.model.target.files) copy.files.set(key, file);
  const { clock } = new Host('checker', site.pair.time.scheduler, 1, () => undefined);
  const readAll = async () => {
    const target = await openTarget(
      copy.connect(clock, true, async () => undefined),
      {},
    );
    const context = { target, clock, signal: new AbortController().signal };
    for (const { id, size } of (await listHeaders(context)).headers.filter(isVolumeBackup)) {
      const image = emptyImage(size);
      await readBackup(await requireManifest(target, id), context, async (offset, data) => {
        if (!store(image, offset, data) && !isZero(data))
          site.violate('correct-or-error', `backup ${id} has data at ${offset}, where no guest has written`);
      });
      compare(site, `backup ${id}`, image, imageOf(site.pair.backups.get(id)!));
      site.count('checked backup');
    }
  };
  await site.attempt(readAll(), false, 'restorable', 'reading the backups');
}

/** Returns the name of a record that is neither a volume of the model, nor its only base, nor a replica in use. */
export function findLeftover({ registry, volumes }: Site): string | undefined {
  const based = new Set<VolumeId | null>();
  return [...registry.volumes()].find((record) => {
    const { id, originId, importer, replica } = record;
    if (importer !== null) return true;
    if (replica !== undefined) return replica.state === 'retired' || registry.standby === null;
    if (!isBackupBase(record)) return !volumes.has(id);
    return !volumes.has(originId!) || based.size === based.add(originId).size;
  })?.name;
}
