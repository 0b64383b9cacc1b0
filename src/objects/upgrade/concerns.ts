/** Decides which changed defaults of version 0.8.0 concern a bucket or a shared path. */
import type { ListedObject } from '../calls.ts';
import type { ContainerRecord, ObjectRecord } from '../core/records.ts';
import { CANNED_ACL_HEADER } from '../policy/canned-acls.ts';
import type { Policy } from '../policy/policy.ts';
import { readersOfFolder } from '../readers/reader-list.ts';
import { admitsUsers, EVERY_USER } from '../sharing/grants.ts';
import { folderPrefix, isFile, isFolderMarker, isKeptInbox, type SharedPath } from '../sharing/paths.ts';
import type { ContainerName } from '../sharing/records.ts';
import { isVersioningRequested, servesTrash } from '../trash/versioning-status.ts';

export type BucketConcern =
  | 'staleShare'
  | 'unmarkedShare'
  | 'trashReaders'
  | 'trashVersioning'
  | 'segments'
  | 'addressPolicy'
  | 'takenName';

export interface BucketFacts extends ContainerName {
  readonly record: ContainerRecord;
  readonly policy: Policy | undefined;
  readonly paths: readonly SharedPath[];
  /** The account that has claimed the bucket's name in S3. */
  readonly claimant: string | null;
  /** Only for `BUCKET_segments`: how long it and `BUCKET` keep a replaced version. */
  readonly keptMs?: { readonly own: number; readonly manifests: number };
}

export function concernsOfBucket(bucket: BucketFacts): BucketConcern[] {
  const { account, record, policy, paths, claimant, keptMs } = bucket;
  const conditions = policy?.statements.flatMap((statement) => statement.conditions) ?? [];
  const concerns: (BucketConcern | false)[] = [
    Boolean(record.versions) && hasBucketReaders(bucket) && 'trashReaders',
    servesTrash(record) && !isVersioningRequested(record) && 'trashVersioning',
    keptMs !== undefined && keptMs.own < keptMs.manifests && 'segments',
    conditions.some(({ key }) => key === 'aws:SourceIp') && 'addressPolicy',
    claimant !== null && claimant !== account && needsName(record, paths) && 'takenName',
  ];
  return concerns.filter((concern) => concern !== false);
}

/** Whether clients of other accounts may use the bucket's name in S3. A share with all users makes none ambiguous. */
export function needsName({ configurations, headers }: ContainerRecord, paths: readonly SharedPath[]): boolean {
  const namesUsers = paths.some(({ grants }) =>
    grants.some((each) => admitsUsers(each) && each.audience !== EVERY_USER),
  );
  return namesUsers || configurations?.policy !== undefined || headers[CANNED_ACL_HEADER] !== undefined;
}

function hasBucketReaders({ account, container, record, policy }: BucketFacts): boolean {
  const access = { account, container, accountHeaders: {}, containerHeaders: record.headers, policy };
  return readersOfFolder({ ...access, find: () => null, wallMs: 0, hasAdminShares: true }, '').some(
    ({ kind, rights }) => kind !== 'temporary-url' && (rights.includes('read') || rights.includes('list')),
  );
}

/** What exists at a shared path. */
export interface PathContent {
  /** The object with the path's name. */
  readonly own: ObjectRecord | null;
  /** The first objects in the folder, which start with its marker if it has one. */
  readonly first: readonly Pick<ListedObject, 'name' | 'bytes' | 'contentType'>[];
  readonly hasMore: boolean;
}

/** Markers of inner folders keep no folder alive, because rclone leaves them behind. See `emptied-folders.ts`. */
export function concernOfShare(path: SharedPath, { own, first, hasMore }: PathContent): BucketConcern | null {
  if (isFile(path.name, own) || first[0]?.name === folderPrefix(path.name)) return null;
  const hasFile = first.some((each) => !each.name.endsWith('/') && !(each.bytes === 0 && isFolderMarker(each)));
  if (own === null && !hasFile && !hasMore) return 'staleShare';
  return isKeptInbox(path) ? null : 'unmarkedShare';
}
