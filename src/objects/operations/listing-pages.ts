/**
 * Pages of a listing for clients that synchronize by it. Each row shows what a download would return: expired objects
 * are absent, and a dynamic large object has the size and the ETag of its segments.
 */
import { forEachBounded } from '../../base/index.ts';
import type { ListedObject, ListedVersion } from '../calls.ts';
import type { ListQuery, Subdirectory } from '../core/listing.ts';
import { isKept, numberOf, type VersionId } from '../core/versions.ts';
import { headersIn } from '../packed-list.ts';
import { type ContainerContext, getContainer, inPages } from './containers.ts';
import { enforce, hasOwnerRole, isFiltered, isVirtual, openOther } from './context.ts';
import { SegmentError } from './large/segments.ts';
import { getObject } from './objects.ts';
import { hasPolicy } from './policy-lookups.ts';
import { listSharedObjects } from './sharing.ts';
import { ObjectError } from './types.ts';
import { openVersion, versionLister } from './versions.ts';

const MANIFESTS_AT_ONCE = 8;

type PageQuery = Pick<ListQuery, 'prefix' | 'delimiter' | 'marker' | 'limit'>;

export interface ListingPage<Row> {
  readonly rows: readonly (Row | Subdirectory)[];
  /** The row after which the next page starts, or null for the last page. It is not in `rows` if it has expired. */
  readonly last: Row | Subdirectory | null;
}

/** A client that has only shares in the container sees the objects that they cover. */
export async function listObjectPage(context: ContainerContext, query: PageQuery): Promise<ListingPage<ListedObject>> {
  const found = isFiltered(context)
    ? await listSharedObjects(context, withLookahead(query))
    : await (await getContainer(context)).list(withLookahead(query));
  return pageOf(context, found, query.limit, (row) => hasExpired(context, row));
}

/** Lists the metadata of a page's objects. Returns null unless the client may read every object of the container. */
export async function listPageHeaders(context: ContainerContext, query: PageQuery) {
  const { core, resource, found } = context;
  if (found.container === null || hasPolicy(found) || !hasOwnerRole(context)) return null;
  enforce(context, 'read');
  const { account, container } = resource;
  const rows = await inPages(context, { ...withLookahead(query), limit: query.limit }, (page) =>
    core.index.objects({ account, container, query: page }).then(headersIn),
  );
  return rows.filter((row) => 'name' in row);
}

/** With `versionMarker`, the page starts after that version of the query's marker. */
export async function listVersionPage(
  context: ContainerContext,
  query: PageQuery,
  versionMarker: VersionId | undefined,
): Promise<ListingPage<ListedVersion>> {
  const list = await versionLister(context);
  const { container } = context.found;
  if (container === null && !isVirtual(context.core, context.resource)) throw new ObjectError('no-container');
  const extended = withLookahead(query);
  const found = await list(extended, groupOf(query) === null ? versionMarker : undefined);
  return pageOf(
    context,
    found,
    query.limit,
    (row) => row.isLatest && hasExpired(context, row) && !isKept(row, container),
  );
}

/** One more row shows whether another page follows. A subdirectory that contains the marker sorts before it. */
function withLookahead(query: PageQuery): ListQuery {
  const limit = query.limit === 0 ? 0 : query.limit + 1;
  return { ...query, marker: groupOf(query) ?? query.marker, limit, endMarker: '', reverse: false };
}

/** Returns the subdirectory that contains the marker, or null. */
function groupOf({ prefix, delimiter, marker }: PageQuery): string | null {
  const at = delimiter === '' || !marker.startsWith(prefix) ? -1 : marker.indexOf(delimiter, prefix.length);
  return at === -1 ? null : marker.slice(0, at + delimiter.length);
}

const hasExpired = ({ wallMs }: ContainerContext, { deleteAt }: ListedObject): boolean =>
  deleteAt !== undefined && deleteAt * 1000 <= wallMs;

async function pageOf<Row extends ListedObject | ListedVersion>(
  context: ContainerContext,
  found: readonly (Row | Subdirectory)[],
  limit: number,
  isGone: (row: Row) => boolean,
): Promise<ListingPage<Row>> {
  const rows = found.slice(0, limit).filter((row) => 'subdir' in row || !isGone(row));
  const manifests = [...rows.keys()].filter((place) => 'isDynamic' in rows[place]!);
  await forEachBounded(manifests, MANIFESTS_AT_ONCE, async (place) => {
    rows[place] = await withSegments(context, rows[place] as Row);
  });
  return { rows, last: found.length > limit ? found[limit - 1]! : null };
}

async function withSegments<Row extends ListedObject | ListedVersion>(
  context: ContainerContext,
  row: Row,
): Promise<Row> {
  try {
    const current = await openOther(context, 'read', { ...context.resource, name: row.name });
    const isOld = 'isLatest' in row && !row.isLatest;
    const { bytes, etag, large } = await getObject(isOld ? await openVersion(current, numberOf(row)) : current);
    return large === undefined ? row : { ...row, bytes, sloEtag: etag };
  } catch (error) {
    // The client cannot download this object. It must still see the name, and the other objects.
    if (error instanceof ObjectError || error instanceof SegmentError) return row;
    throw error;
  }
}
