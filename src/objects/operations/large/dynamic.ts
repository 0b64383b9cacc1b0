/**
 * The segments of a dynamic large object: all objects under a prefix, in the order of their names. A first listing
 * yields the size and the ETag. Only a digest of each page is kept, and a read fails if it finds the page changed.
 */

import { createHash } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { ArchipelagoError } from '../../../base/index.ts';
import { LISTED_AT_ONCE, type ListedObject } from '../../calls.ts';
import type { ObjectKey } from '../../core/keys.ts';
import { listRows } from '../../core/listing.ts';
import {
  type ByteRange,
  MANIFEST_HEADER,
  MANIFEST_LIMITS,
  md5Of,
  NO_SEGMENTS_HEADER,
  parseDynamicManifest,
} from '../../core/manifests.ts';
import type { Headers, ObjectRecord } from '../../core/records.ts';
import type { Segment } from '../../data/stored-object.ts';
import { objectsIn } from '../../packed-list.ts';
import { type Reader, readerOf } from '../../sharing/grants.ts';
import { enforce, isFiltered, isVirtual, openOther, type RequestContext, withConditionValues } from '../context.ts';
import { readPages } from '../pacing.ts';
import { ObjectError } from '../types.ts';
import { type ManifestTime, pastSegments } from './past-segments.ts';
import { withSegmentRights } from './recipients.ts';
import { enforceSegmentBucket, overlap, SegmentError, SegmentWalk, tooManySegments } from './segments.ts';
import { findWriter } from './writer.ts';

interface Page {
  /** The last name of the previous page. */
  readonly marker: string;
  readonly count: number;
  readonly bytes: number;
  readonly digest: string;
}

type ListPage = (marker: string, limit: number) => Promise<ListedObject[]>;

/** A dynamic large object that had segments, and has none now. */
export class LostSegments extends SegmentError {}

/** Returns the headers that a client's write must add, so that a manifest may precede its segments. */
export async function manifestHeaders(
  { core, resource }: RequestContext<ObjectKey>,
  headers: Headers,
): Promise<Headers> {
  const target = parseDynamicManifest(headers[MANIFEST_HEADER] ?? '');
  if (target === null) return {};
  const { container, prefix } = target;
  const query = { prefix, marker: '', limit: 2, delimiter: '', endMarker: '', reverse: false };
  const rows = objectsIn(await core.index.objects({ account: resource.account, container, query }));
  const isEmpty = rows.every((row) => 'name' in row && container === resource.container && row.name === resource.name);
  return { [NO_SEGMENTS_HEADER]: isEmpty ? 'true' : '' };
}

/** `time` is null for a current manifest. */
export async function openDynamic(
  opened: RequestContext<ObjectKey>,
  manifest: ObjectRecord,
  time: ManifestTime | null,
) {
  const header = manifest.headers[MANIFEST_HEADER]!;
  const target = parseDynamicManifest(header);
  if (target === null) throw new ArchipelagoError('corrupt', `the stored manifest header ${header} is invalid`);
  const { container, prefix } = target;
  enforceSegmentBucket(opened, container);
  const reader = opened.core.virtual.has(container) ? await withViewOf(manifest, opened) : opened;
  const list = await withSegmentRights(reader, manifest, container, (lister) => authorizeListing(lister, target, time));
  const { pages, count, ...totals } = await survey(reader, list);
  // A manifest below its own prefix is listed as a segment.
  const isListed = container === reader.resource.container && reader.resource.name.startsWith(prefix);
  if (totals.size === 0 && count <= Number(isListed) && !manifest.headers[NO_SEGMENTS_HEADER])
    throw new LostSegments(
      reader.resource,
      'is a large object whose segments are all gone',
      'restore them from the trash of their bucket, or upload the object again',
    );
  async function* segments(wanted: ByteRange): AsyncGenerator<Segment> {
    const walk = new SegmentWalk(reader, manifest, time !== null);
    let pageOffset = 0;
    for (const page of pages) {
      let offset = pageOffset;
      pageOffset += page.bytes;
      if (overlap(wanted, offset, page.bytes) === null) continue;
      const rows = await list(page.marker, page.count);
      if (digestOf(rows) !== page.digest)
        throw new SegmentError(reader.resource, 'has segments that changed while it was read');
      for (const { name, bytes, etag, sloEtag } of rows) {
        const part = overlap(wanted, offset, bytes);
        offset += bytes;
        const expected = { container, name, bytes, etag: sloEtag ?? etag, isStatic: sloEtag !== undefined };
        if (part !== null) yield* walk.inSegment(expected, part, 0);
      }
    }
  }
  return { ...totals, segments };
}

/** In an operator's own account, a virtual container shows the operator more than it shows a manifest's writer. */
async function withViewOf(manifest: ObjectRecord, reader: RequestContext<ObjectKey>) {
  const { core, principal, resource } = reader;
  const { identity } = principal;
  if (!identity?.isOperator || identity.account !== resource.account) return reader;
  const isOperator = manifest.writer !== undefined && (await findWriter(core, manifest))?.isOperator !== false;
  return { ...reader, principal: { ...principal, identity: { ...identity, isOperator } } };
}

async function authorizeListing(
  reader: RequestContext,
  { container, prefix }: { readonly container: string; readonly prefix: string },
  time: ManifestTime | null,
): Promise<ListPage> {
  const { core, principal, resource } = reader;
  const { account } = resource;
  // A temporary URL cannot list a container, but may use the segments wherever its key could have signed for them.
  const name = principal.temporaryUrl === null ? null : prefix;
  const listing = withConditionValues(reader, { 's3:prefix': prefix, 's3:delimiter': '' });
  const opened = await openOther(listing, 'browse', { account, container, name });
  const filter = isFiltered(opened) && { reader: await sharedReader(reader, container, prefix) };
  const rows =
    isVirtual(core, opened.resource) && (await core.virtual.objects(account, container, principal.identity!));
  if (!rows && opened.found.container === null) throw new ObjectError('no-container');
  if (time !== null && opened.found.container?.versioning !== undefined) {
    enforce(opened, 'administer', 's3:ListBucketVersions');
    return async (marker, limit) => {
      const page: ListedObject[] = [];
      for await (const row of pastSegments(core, { account, container }, { prefix, marker }, time))
        if (page.push(row) >= limit) break;
      return page;
    };
  }
  return async (marker, limit) => {
    const query = { prefix, marker, limit, delimiter: '', endMarker: '', reverse: false };
    const list = async (more = {}) => objectsIn(await core.index.objects({ account, container, query, ...more }));
    const page = rows ? listRows(rows, query) : await list();
    // A nearer share may hide some of the segments. The object must not silently lack them.
    if (filter && !isDeepStrictEqual(page, await list(filter))) throw new ObjectError('forbidden', account);
    // A listing without a delimiter has no subdirectories.
    return page as ListedObject[];
  };
}

/** A share must cover the whole prefix, or the responses would disclose which other names exist. */
async function sharedReader(context: RequestContext, container: string, prefix: string): Promise<Reader> {
  const { account } = context.resource;
  const { found, principal } = await openOther(context, 'read', { account, container, name: prefix });
  const path = found.sharing?.share?.name;
  if (path === undefined || !prefix.startsWith(path.replace(/\/?$/, '/'))) throw new ObjectError('forbidden', account);
  return readerOf(principal.identity!);
}

async function survey(reader: RequestContext<ObjectKey>, list: ListPage) {
  const pages: Page[] = [];
  const hash = createHash('md5');
  let [size, count, marker] = [0, 0, ''];
  await readPages(reader, async () => {
    const rows = await list(marker, LISTED_AT_ONCE);
    const bytes = rows.reduce((sum, row) => sum + row.bytes, 0);
    [size, count] = [size + bytes, count + rows.length];
    if (count > MANIFEST_LIMITS.totalSegments) throw tooManySegments(reader.resource);
    hash.update(rows.map(({ etag }) => etag).join(''));
    pages.push({ marker, count: rows.length, bytes, digest: digestOf(rows) });
    marker = rows.at(-1)?.name ?? marker;
    return rows.length >= LISTED_AT_ONCE;
  });
  return { pages, count, size, etag: hash.digest('hex') };
}

const digestOf = (rows: readonly ListedObject[]): string => md5Of(rows.map((row) => `${row.etag} ${row.bytes}`).join());
