/**
 * Decides which restored objects a following standby deletes, and deletes them.
 *
 * Invariant: objects have no trash, so an object goes only if it is an unchanged copy (`objects/backup/copy-marks.ts`),
 * and its data has just been read from a backup of its source, which also has the settings and shares of its bucket.
 */
import type { Leftover } from '../../../api/standby-cleanup.ts';
import {
  type BucketCensus,
  describeRest,
  planBucket,
  UNKNOWN_BUCKET,
  USED_BUCKET,
} from '../../../backup/core/object-plan.ts';
import { bucketFingerprints, type HeldName, shareFingerprints } from '../../../backup/objects/missing-objects.ts';
import { ArchipelagoError } from '../../../base/index.ts';
import {
  type BucketIdentity,
  type IndexCaller,
  isBucketUsed,
  type PresentName,
  readBucketSettings,
  removeCopy,
  scanNames,
} from '../../../objects/control-process.ts';
import type { Removal } from './removals.ts';
import type { TargetChecks } from './target.ts';

/** Each search starts a process, which lists the target. */
const SEARCHED_AT_ONCE = 20_000;

export interface BucketCleanupOptions {
  readonly files: IndexCaller;
  /** The followed cluster. */
  readonly sourceId: string;
  readonly target: Pick<TargetChecks, 'findMissing'>;
  /** Throws if the job was cancelled. */
  onChecked(): void;
}

export interface CopiedBucket extends BucketIdentity {
  /** The time of the backup from which its account was restored. */
  readonly copyAtMs: number;
}

/** `stays` also applies if only some of its objects go. */
export type BucketVerdict = { readonly account: string; readonly stays: boolean; readonly removal?: Removal };

interface Census extends BucketCensus {
  readonly bucket: CopiedBucket;
  bytes: number;
  keepsManifest: boolean;
}

/** Without `present`, it stands for the settings of the bucket. */
type Searched = HeldName & { readonly present?: PresentName };

const isDeleted = ({ isIntact, versions }: PresentName) => isIntact && versions.every(({ isMarker }) => isMarker);
const hasManifest = ({ versions }: PresentName) => versions.some(({ isManifest }) => isManifest);
const isRestored = ({ createdAtMs, copyAtMs }: CopiedBucket) => createdAtMs <= copyAtMs;

function searchFor(present: PresentName): Searched {
  const { account, container, name, versions } = present;
  const fingerprints = versions.filter(({ isMarker }) => !isMarker).map(({ fingerprint }) => fingerprint);
  return { account, container, name, fingerprints, present };
}

async function* inPages<Name extends HeldName>(names: AsyncIterable<Name>): AsyncGenerator<Name[]> {
  let [page, size]: [Name[], number] = [[], 0];
  for await (const name of names) {
    page.push(name);
    size += name.fingerprints.length + 1;
    if (size < SEARCHED_AT_ONCE) continue;
    yield page;
    [page, size] = [[], 0];
  }
  yield page;
}

export class BucketCleanup {
  private readonly options: BucketCleanupOptions;

  constructor(options: BucketCleanupOptions) {
    this.options = options;
  }

  /** `buckets` must be all those of their accounts. It compares only the records of the backups. */
  async assess(buckets: readonly CopiedBucket[]): Promise<BucketVerdict[]> {
    const empty = { isUsed: true, isBackedUp: false, copies: 0, bytes: 0, written: 0, lastCopies: 0 };
    const all = buckets.map((bucket): Census => ({ ...empty, bucket, keepsManifest: false }));
    for await (const page of inPages(this.survey(all))) {
      const missing = await this.options.target.findMissing(page, false);
      for (const name of page) {
        const { census, present } = name;
        if (present === undefined) census.isBackedUp = !missing.has(name);
        else if (missing.has(name) || !census.isBackedUp) {
          census.lastCopies++;
          census.keepsManifest ||= hasManifest(present);
        } else {
          census.copies++;
          for (const { size } of present.versions) census.bytes += size;
        }
      }
    }
    const needSegments = new Set(all.filter((each) => each.keepsManifest).map(({ bucket }) => bucket.account));
    return all.map((census) => this.decide(census, needSegments.has(census.bucket.account)));
  }

  /** Counts what was written here, and yields the rest, each bucket before its objects. */
  private async *survey(all: readonly Census[]): AsyncGenerator<Searched & { readonly census: Census }> {
    for (const census of all) {
      const settings = await this.readSettings(census.bucket);
      census.isUsed = settings.isUsed;
      if (isRestored(census.bucket)) yield { ...settings.searched, census };
      for await (const name of this.namesOf(census.bucket)) {
        if (name.isCopy) yield { ...searchFor(name), census };
        else if (!isDeleted(name)) {
          census.written++;
          census.keepsManifest ||= hasManifest(name);
        }
      }
    }
  }

  private decide(census: Census, needsSegments: boolean): BucketVerdict {
    const { bucket, copies, bytes } = census;
    const { account, container } = bucket;
    if (!isRestored(bucket)) return { account, stays: true };
    const { stays, ...plan } = planBucket(census, needsSegments);
    const name = `/${account}/${container}`;
    const fields = { key: `object:${name}`, kind: 'bucket', name, origin: 'restored', objects: copies, bytes } as const;
    const item: Leftover = { ...fields, ...plan };
    const remove = () => this.remove(bucket, item);
    return { account, stays, removal: plan.state === 'planned' ? { item, remove } : { item } };
  }

  private async remove(bucket: CopiedBucket, item: Leftover): Promise<void> {
    const { files, sourceId, target, onChecked } = this.options;
    const rest = { written: 0, lastCopies: 0 };
    let removed = 0;
    for await (const page of inPages(this.removableIn(bucket, () => rest.written++))) {
      const { searched } = await this.readSettings(bucket);
      const missing = await target.findMissing([searched, ...page], true);
      if (missing.has(searched)) throw new ArchipelagoError('conflict', UNKNOWN_BUCKET);
      for (const name of page) {
        onChecked();
        if (missing.has(name)) rest.lastCopies++;
        else if (!(await removeCopy(files, name.present!, sourceId))) rest.written++;
        else if (name.present!.isCopy) removed++;
      }
    }
    item.objects = removed;
    item.reason = describeRest(rest);
    if (item.reason !== null && removed === 0) throw new ArchipelagoError('conflict', item.reason);
    if (item.reason !== null) return;
    const { account, container } = bucket;
    if ((await this.readSettings(bucket)).isUsed || (await files('removeContainer', { account, container })) !== null)
      item.reason = USED_BUCKET;
  }

  private async *removableIn(bucket: CopiedBucket, onWritten: () => void): AsyncGenerator<Searched> {
    for await (const name of this.namesOf(bucket))
      if (name.isCopy || isDeleted(name)) yield searchFor(name);
      else onWritten();
  }

  private async *namesOf(bucket: CopiedBucket): AsyncGenerator<PresentName> {
    for await (const name of scanNames(this.options.files, bucket, this.options.sourceId)) {
      this.options.onChecked();
      yield name;
    }
  }

  private async readSettings(bucket: CopiedBucket): Promise<{ isUsed: boolean; searched: Searched }> {
    const { account, container, createdAtMs, copyAtMs } = bucket;
    const { record, configurations, paths } = await readBucketSettings(this.options.files, bucket);
    const fingerprints = [...bucketFingerprints(createdAtMs, configurations), ...paths.flatMap(shareFingerprints)];
    const isUsed = record === null || isBucketUsed(record, copyAtMs);
    return { isUsed, searched: { account, container, name: '', fingerprints } };
  }
}
