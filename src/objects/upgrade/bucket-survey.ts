/**
 * Finds the buckets and shares that the changed defaults of version 0.8.0 concern. It uses only calls of level 7. Its
 * cost depends on the number of buckets and shares, and not on that of objects.
 */
import { forEachBounded } from '../../base/index.ts';
import { pagesBelow } from '../backup/entries.ts';
import { readSharedPaths } from '../backup/restored-shares.ts';
import type { IndexCaller } from '../calls.ts';
import { containerOf } from '../codec.ts';
import { CONTAINERS, placeOf } from '../core/keys.ts';
import { manifestBucketOf } from '../core/manifests.ts';
import type { ConfigurationKind, ContainerRecord } from '../core/records.ts';
import { isolate } from '../isolation.ts';
import { objectsIn } from '../packed-list.ts';
import { parseStoredPolicy } from '../policy/stored.ts';
import { admitsUsers } from '../sharing/grants.ts';
import { folderPrefix, isFile, type SharedPath } from '../sharing/paths.ts';
import type { ContainerName } from '../sharing/records.ts';
import { decodeRetention } from '../trash/retention.ts';
import { type BucketConcern, concernOfShare, concernsOfBucket, needsName, type PathContent } from './concerns.ts';

const PARALLEL_BUCKETS = 8;
const PARALLEL_PATHS = 4;
/** A folder with so many objects counts as having a file. */
const LISTED_PER_FOLDER = 20;

/** Each path has the form of the CLI: `object:/ACCOUNT/BUCKET[/NAME]`. */
type ConcernListener = (concern: BucketConcern | 'unreadable', path: string) => void;

/** Reports as it proceeds, so that a caller who ends it early has a partial result. */
export async function surveyBuckets(index: IndexCaller, report: ConcernListener): Promise<void> {
  for await (const entries of pagesBelow(index, CONTAINERS))
    await forEachBounded(entries, PARALLEL_BUCKETS, (entry) => {
      const { account, container } = placeOf(entry.key);
      return isolate(
        () => surveyBucket(index, { account, container }, containerOf(entry)!, report),
        () => report('unreadable', `object:/${account}/${container}`),
      );
    });
}

async function surveyBucket(
  index: IndexCaller,
  place: ContainerName,
  record: ContainerRecord,
  report: ConcernListener,
) {
  const bucket = `object:/${place.account}/${place.container}`;
  const stored = record.hasShares ? await readSharedPaths(index, place) : [];
  const paths = stored.filter(({ grants }) => grants.some(admitsUsers));
  const policyText = await readText(index, place, record, 'policy');
  const policy = policyText === null ? undefined : parseStoredPolicy(policyText);
  const mayBeTaken = !record.hasClaim && needsName(record, paths);
  const found = mayBeTaken ? await index('findBucket', { bucket: place.container, account: null }) : null;
  const claimant = typeof found === 'string' ? found : null;
  const facts = { ...place, record, policy, paths, claimant, ...(await readSegmentFacts(index, place, record)) };
  for (const concern of concernsOfBucket(facts)) report(concern, bucket);
  await forEachBounded(paths, PARALLEL_PATHS, async (path) => {
    const concern = concernOfShare(path, await readContent(index, place, path));
    if (concern !== null) report(concern, `${bucket}/${path.name}`);
  });
}

async function readText(index: IndexCaller, place: ContainerName, record: ContainerRecord, kind: ConfigurationKind) {
  if (record.configurations?.[kind] === undefined) return null;
  return (await index('configuration', { ...place, kind }))?.text ?? null;
}

async function readSegmentFacts(index: IndexCaller, place: ContainerName, record: ContainerRecord) {
  const container = manifestBucketOf(place.container);
  if (container === null) return {};
  const other = { account: place.account, container };
  const { container: manifests } = await index('look', { ...other, name: null });
  const [ownMs, manifestsMs] = [await readKeptMs(index, place, record), await readKeptMs(index, other, manifests)];
  return { keptMs: { own: ownMs, manifests: manifestsMs } };
}

async function readKeptMs(index: IndexCaller, place: ContainerName, record: ContainerRecord | null): Promise<number> {
  if (record?.versioning !== 'enabled') return 0;
  const text = await readText(index, place, record, 'lifecycleTrash');
  return (text === null ? null : decodeRetention(text)) ?? Number.POSITIVE_INFINITY;
}

async function readContent(index: IndexCaller, place: ContainerName, { name }: SharedPath): Promise<PathContent> {
  const { object: own } = await index('look', { ...place, name });
  if (isFile(name, own)) return { own, first: [], hasMore: false };
  const range = { prefix: folderPrefix(name), delimiter: '', marker: '', endMarker: '', reverse: false };
  const rows = objectsIn(await index('objects', { ...place, query: { ...range, limit: LISTED_PER_FOLDER } }));
  return { own, first: rows.filter((row) => 'name' in row), hasMore: rows.length === LISTED_PER_FOLDER };
}
