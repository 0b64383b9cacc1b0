/**
 * Reads the records that `listReaders` needs, and removes the users who no longer exist from its result. It authorizes
 * nothing, because the control process uses it too.
 */
import {
  ArchipelagoError,
  type ListedReader,
  type OpenPath,
  type OpenPathPage,
  type ReaderLimit,
  type ReaderList,
} from '../../base/index.ts';
import { PROJECT_ID } from '../auth/projects.ts';
import type { ObjectCalls, StatResult } from '../calls.ts';
import { objectsOf } from '../core/keys.ts';
import { isManifest } from '../core/manifests.ts';
import { containersIn } from '../packed-list.ts';
import type { Lookup } from '../policy/decision.ts';
import { type BucketAccess, folderTarget, listReaders, objectTarget } from '../readers/reader-list.ts';
import { type ListedPath, PATHS_AT_ONCE } from '../sharing/calls.ts';
import { audienceOf, GROUP_HEADER, groupsOf } from '../sharing/grants.ts';
import { isFolderLink } from '../sharing/links.ts';
import { folderPrefix, isFolderMarker, pathsAbove, type SharedPath } from '../sharing/paths.ts';
import { VERSIONS } from '../version-codec.ts';
import { withPolicy } from './policy-lookups.ts';

const EVERYTHING = { prefix: '', delimiter: '', marker: '', endMarker: '', reverse: false };
/** A page ends once it has this many readers, or has taken this many calls to the index. */
const PAGE_LIMITS = { readers: 5000, calls: 50 };
/** No index has the ACLs of objects, so they take a scan. It ends after this many pages of the index. */
const MAX_SCANNED_PAGES = 500;

export interface SurveyOptions {
  readonly index: ObjectCalls;
  readonly account: string;
  readonly wallMs: number;
  readonly hasAdminShares: boolean;
  /** Returns those of the accounts and users that do not exist. */
  findAbsent(names: readonly string[]): Promise<readonly string[]>;
  /** Whether the client may see the access to a bucket, or with a name to that path. By default it may. */
  mayShow?(found: Lookup, container: string, name: string | null): boolean;
}

/** `shares` omits the scan for object ACLs. A `bucket` omits that too, and has only the paths with the prefix. */
export type SurveyScope = 'all' | 'shares' | 'groups' | { readonly bucket: string; readonly prefix: string };

/** Where the next page begins: after a bucket, after a path of a bucket, or at a key of the scan. */
type Position =
  | { readonly bucket: string; readonly name: string | null }
  | { readonly isOld: boolean; readonly key: string; readonly pages: number };

interface Draft {
  readonly paths: OpenPath[];
  readonly unlisted: Set<string>;
  readers: number;
  calls: number;
}

const SCAN_START = { isOld: false, key: '', pages: 0 };

export class ReaderSurvey {
  private readonly options: SurveyOptions;

  constructor(options: SurveyOptions) {
    this.options = options;
  }

  /** A name that is empty or ends with a slash is a folder. */
  async readersOf(container: string, name: string): Promise<ReaderList> {
    const { index, account } = this.options;
    const look = (path: string) => index.lookShared({ account, container, name: path || null, reader: null });
    const found = await this.withPolicy(container, await look(name));
    const { share = null, link = '', folderLinks = [] } = found.sharing ?? {};
    const links = new Map([[name, link]]);
    // The lookup has the links of the folders above, but not their paths.
    for (const path of pathsAbove(name).slice(1))
      if (folderLinks.some((each) => ![...links.values()].includes(each)))
        links.set(path, (await look(path)).sharing?.link ?? '');
    const find = (path: string) => ({
      ...{ name: path, isFolder: true, link: links.get(path) ?? '' },
      grants: path === share?.name ? share.grants : [],
    });
    const target =
      name === '' || name.endsWith('/') ? folderTarget(name) : objectTarget(name, found.object?.attributes);
    const { readers: all, denied } = listReaders(this.accessOf(container, found, find), target);
    const readers = !target.isFolder && found.object && isManifest(found.object) ? all.flatMap(needingSegments) : all;
    return (await this.withoutAbsent([{ readers, denied, sharedBy: share?.name ?? null }]))[0]!;
  }

  /** Lists the places whose own settings add readers. The first page of an account has only its keys and groups. */
  async page(scope: SurveyScope, marker: string | null): Promise<OpenPathPage> {
    if (marker === null && typeof scope === 'string') return this.firstPage(scope !== 'groups');
    const draft: Draft = { paths: [], unlisted: new Set(), readers: 0, calls: 0 };
    let position: Position | null = marker === null ? { bucket: '', name: '' } : parseMarker(marker);
    while (position !== null && !isFull(draft)) position = await this.advance(draft, scope, position);
    const paths = (await this.withoutAbsent(draft.paths)).filter(
      ({ readers, denied, hasShare }) => readers.length + denied.length > 0 || hasShare,
    );
    return { paths, unlisted: [...draft.unlisted], next: position && formatMarker(position) };
  }

  private async firstPage(continues: boolean): Promise<OpenPathPage> {
    const { index, account, findAbsent, hasAdminShares } = this.options;
    const found = await index.look({ account, container: null, name: null });
    const stored = groupsOf(found.account?.headers ?? {});
    const absent = new Set(await findAbsent(stored.flatMap(([, members]) => members.split(',').map(audienceOf))));
    const groups = stored.map(([header, members]) => ({
      name: header.slice(GROUP_HEADER.length),
      members: members.split(',').filter((member) => !absent.has(audienceOf(member))),
    }));
    const listed = listReaders(this.accessOf('', found), folderTarget(''));
    const paths = listed.readers.length > 0 ? [{ bucket: '', name: '', ...listed }] : [];
    return {
      paths,
      groups,
      hasAdminShares,
      unlisted: [],
      next: continues ? formatMarker({ bucket: '', name: null }) : null,
    };
  }

  private async advance(draft: Draft, scope: SurveyScope, position: Position): Promise<Position | null> {
    const { index, account } = this.options;
    draft.calls++;
    if ('key' in position) return scope === 'all' ? this.scanObjects(draft, position) : null;
    if (typeof scope !== 'string') {
      const name = await this.addPaths(draft, scope.bucket, scope.prefix, position.name ?? '');
      return name === null ? null : { bucket: '', name };
    }
    const { bucket, name } = position;
    if (name !== null) return { bucket, name: await this.addPaths(draft, bucket, '', name) };
    const [next] = containersIn(
      await index.containers({ account, query: { ...EVERYTHING, marker: bucket, limit: 1 } }),
    );
    if (next === undefined || !('name' in next)) return SCAN_START;
    return { bucket: next.name, name: (await this.addBucket(draft, next.name)) ? '' : null };
  }

  /** Returns whether the bucket has shared paths. */
  private async addBucket(draft: Draft, bucket: string): Promise<boolean> {
    const found = await this.lookUpBucket(draft, bucket);
    if (found === null) return false;
    const access = { ...this.accessOf(bucket, found), accountHeaders: {} };
    add(draft, { bucket, name: '', ...listReaders(access, folderTarget('')) }, () => true);
    return found.container?.hasShares === true;
  }

  /** Returns the last path, or null at the end. */
  private async addPaths(draft: Draft, bucket: string, prefix: string, marker: string): Promise<string | null> {
    const { index, account } = this.options;
    const found = await this.lookUpBucket(draft, bucket);
    if (!found?.container?.hasShares) return null;
    const query = { ...EVERYTHING, prefix, marker, limit: PATHS_AT_ONCE };
    const rows = await index.sharedPaths({ account, container: bucket, query, reader: null, linksOnly: false });
    const paths = rows.filter((row) => 'name' in row);
    for (const path of paths) {
      const { name, grants } = path;
      if (!this.mayShow(draft, found, bucket, name)) continue;
      const access = this.accessOf(bucket, found, (each) => (each === name ? path : null));
      const target = isFolderPath(path) ? folderTarget(folderPrefix(name)) : { ...objectTarget(name, {}), tags: null };
      const listed = {
        bucket,
        name,
        ...listReaders(access, target),
        ...(grants.length > 0 && { hasShare: true as const }),
      };
      add(draft, listed, (reader) => reader.path === name);
      if (isFull(draft)) return name;
    }
    return paths.length < PATHS_AT_ONCE ? null : paths.at(-1)!.name;
  }

  private async scanObjects(draft: Draft, { isOld, key, pages }: typeof SCAN_START): Promise<Position | null> {
    const { index, account } = this.options;
    // The marker has only the rest of a key, so that no client can start the scan in another account.
    const scope = Buffer.from(objectsOf(account, '').subarray(0, -1));
    if (isOld) scope.set(VERSIONS);
    const from = Buffer.concat([scope, Buffer.from(key, 'base64')]).toString('base64');
    const { paths, next } = await index.publicObjects({ account, isOld, from });
    const names = [...new Set(paths)].map((path) => path.split('/').slice(2));
    for (const [bucket, parts] of Map.groupBy(names, ([bucket]) => bucket!)) {
      const found = await this.lookUpBucket(draft, bucket);
      for (const name of parts.map((each) => each.slice(1).join('/'))) {
        if (found === null || !this.mayShow(draft, found, bucket, name)) continue;
        const listed = listReaders(this.accessOf(bucket, found), { name, isFolder: false, tags: null, isPublic: true });
        add(draft, { bucket, name, ...listed, ...(isOld && { isOldVersion: true }) }, ({ path }) => path === name);
      }
    }
    if (next !== null && pages + 1 < MAX_SCANNED_PAGES)
      return { isOld, key: Buffer.from(next, 'base64').subarray(scope.length).toString('base64'), pages: pages + 1 };
    if (next !== null)
      draft.unlisted.add(`the ACLs of some ${isOld ? 'old versions' : 'objects'}, because the account has too many`);
    return isOld ? null : { ...SCAN_START, isOld: true };
  }

  /** Returns null if the client may not see the bucket's access. */
  private async lookUpBucket(draft: Draft, container: string): Promise<Lookup | null> {
    const { index, account } = this.options;
    const plain = await index.look({ account, container, name: null });
    const found = await this.withPolicy(container, plain).catch((error: unknown) => {
      // One damaged policy must hide neither the other buckets, nor the shares and ACLs of its own.
      if (!(error instanceof ArchipelagoError && error.code === 'corrupt')) throw error;
      draft.unlisted.add(`the policy of the bucket ${container}, which cannot be read`);
      return this.options.mayShow === undefined ? plain : null;
    });
    return found !== null && this.mayShow(draft, found, container, null) ? found : null;
  }

  private mayShow(draft: Draft, found: Lookup, container: string, name: string | null): boolean {
    if (this.options.mayShow?.(found, container, name) ?? true) return true;
    draft.unlisted.add(`access in the bucket ${container} that its policy does not let you see`);
    return false;
  }

  private withPolicy(container: string, found: StatResult): Promise<Lookup> {
    const { index, account } = this.options;
    return withPolicy(index, { account, container, name: null }, found);
  }

  private accessOf(
    container: string,
    found: Lookup,
    find: (path: string) => SharedPath | null = () => null,
  ): BucketAccess {
    const { account, wallMs, hasAdminShares } = this.options;
    const [accountHeaders, containerHeaders] = [found.account?.headers ?? {}, found.container?.headers ?? {}];
    return { account, container, accountHeaders, containerHeaders, policy: found.policy, find, wallMs, hasAdminShares };
  }

  /** Entries keep a removed name until it is used again. */
  private async withoutAbsent<List extends Omit<ReaderList, 'sharedBy'>>(lists: readonly List[]): Promise<List[]> {
    const all = lists.flatMap(({ readers, denied }) => [...readers, ...denied]);
    const names = all.flatMap((reader) => [...namesOfParty(reader), ...(reader.limits ?? []).flatMap(namesOfLimit)]);
    const absent = new Set(await this.options.findAbsent([...new Set(names)]));
    const clean = (reader: ListedReader) => withoutNames(reader, absent);
    return lists.map((list) => ({ ...list, readers: list.readers.flatMap(clean), denied: list.denied.flatMap(clean) }));
  }
}

const isFull = ({ readers, calls }: Draft) => readers >= PAGE_LIMITS.readers || calls >= PAGE_LIMITS.calls;

function add(draft: Draft, path: OpenPath, isOwn: (reader: ListedReader) => boolean): void {
  const [readers, denied] = [path.readers.filter(isOwn), path.denied.filter(isOwn)];
  draft.paths.push({ ...path, readers, denied });
  draft.readers += readers.length + denied.length;
}

const namesOfParty = ({ kind, name }: ListedReader) => (['account', 'admins', 'user'].includes(kind) ? [name] : []);

const namesOfLimit = (limit: ReaderLimit) => (limit.kind === 'except' ? limit.names : (limit.principals ?? []));

function withoutNames({ limits: before = [], ...reader }: ListedReader, absent: ReadonlySet<string>): ListedReader[] {
  // The first token of a Keystone project creates its account, which then has the ACLs and policies that name it.
  const isAwaited = reader.cause !== 'share' && PROJECT_ID.test(reader.name.split(':')[0]!);
  if (!isAwaited && namesOfParty(reader).some((name) => absent.has(name))) return [];
  const limits = before.flatMap((limit): ReaderLimit[] => {
    if (namesOfLimit(limit).length === 0) return [limit];
    const names = namesOfLimit(limit).filter((name) => !absent.has(name));
    return names.length === 0 ? [] : [limit.kind === 'except' ? { ...limit, names } : { ...limit, principals: names }];
  });
  return [limits.length > 0 ? { ...reader, limits } : reader];
}

function needingSegments(reader: ListedReader): ListedReader[] {
  const rights = reader.rights.filter((right) => right !== 'read');
  if (rights.length === reader.rights.length) return [reader];
  const reading: ListedReader = {
    ...reader,
    rights: ['read'],
    limits: [...(reader.limits ?? []), { kind: 'segments' }],
  };
  return rights.length === 0 ? [reading] : [reading, { ...reader, rights }];
}

function isFolderPath({ name, link, object }: ListedPath): boolean {
  if (link !== '') return isFolderLink(link);
  return object === null || name.endsWith('/') || isFolderMarker(object);
}

const formatMarker = (position: Position) => Buffer.from(JSON.stringify(position)).toString('base64url');

function parseMarker(marker: string): Position {
  const isName = (value: unknown) => typeof value === 'string' && !value.includes('\0');
  try {
    const { bucket, name, isOld, key, pages } = JSON.parse(Buffer.from(marker, 'base64url').toString());
    if (isName(bucket) && (name === null || isName(name))) return { bucket, name };
    if (typeof isOld === 'boolean' && isName(key) && Number.isInteger(pages)) return { isOld, key, pages };
  } catch {
    // The text is no JSON object, and is refused below.
  }
  throw new ArchipelagoError('invalid-argument', 'The marker must be the "next" of the previous page of readers.');
}
