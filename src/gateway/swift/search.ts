/** Listings for people: `?search` selects rows by name, and `?times` adds the time that a file had at its source. */
import { forEachBounded } from '../../base/index.ts';
import * as core from '../../objects/index.ts';
import { type HttpResponse, text } from '../object-http/exchange.ts';
import { FORMS, formatObjects } from './listing.ts';
import type { SwiftRequest } from './parsing.ts';

export const SEARCH_LIMITS = { scannedNames: 10_000, rows: 1000 };
const LOOKUPS_AT_ONCE = 8;
const UNSUPPORTED = ['end_marker', 'hashmap', 'path', 'public', 'reverse', 'shared', 'versions'];

type Row = core.ListedObject | core.Subdirectory;
type Query = Parameters<typeof core.listObjectPage>[1];

/** Returns null for any other request. An anonymous client cannot cause this work. */
export function handleSearch(
  { method, query }: SwiftRequest,
  context: core.RequestContext,
): Promise<HttpResponse> | null {
  const { account, container, name } = context.resource;
  if (name !== null || container === null || method !== 'GET') return null;
  if (context.principal.identity === null || (!query.has('search') && !query.has('times'))) return null;
  return respond(query, { ...context, resource: { account, container, name } });
}

async function respond(query: URLSearchParams, context: core.ContainerContext): Promise<HttpResponse> {
  const wanted = query.get('search');
  const refused = [...UNSUPPORTED, ...(wanted === null ? [] : ['delimiter'])].find((name) => query.has(name));
  if (refused !== undefined) return text(400, `A listing with search or times does not take ${refused}.`);
  const limit = Number(query.get('limit') ?? SEARCH_LIMITS.rows);
  if (!Number.isInteger(limit) || limit < 1 || limit > SEARCH_LIMITS.rows)
    return text(412, `With search or times, the limit must be from 1 to ${SEARCH_LIMITS.rows}.`);
  const parameter = (name: string) => query.get(name) ?? '';
  const range = { prefix: parameter('prefix'), delimiter: parameter('delimiter'), marker: parameter('marker'), limit };
  const { rows, last } = await (wanted === null ? core.listObjectPage(context, range) : search(context, range, wanted));
  const times = query.has('times') ? await ownTimes(context, rows, wanted === null ? range : null) : null;
  return {
    status: 200,
    headers: { 'content-type': FORMS.json, ...(last && { 'x-next-marker': encodeURIComponent(nameOf(last)) }) },
    body: await formatObjects(context.resource.container, rows, 'json', ({ name }) => times?.get(name) ?? {}),
  };
}

const nameOf = (row: Row) => ('subdir' in row ? row.subdir : row.name);

/** Removes case and accents, and keeps the slashes in place. */
const fold = (name: string) =>
  name
    .normalize('NFD')
    .replace(/[\u0300-\u036f]/g, '')
    .toUpperCase();

async function search(
  context: core.ContainerContext,
  range: Query,
  wanted: string,
): Promise<core.ListingPage<core.ListedObject>> {
  const needle = fold(wanted);
  const rows: Row[] = [];
  let previous = range.marker;
  for (let scanned = SEARCH_LIMITS.rows; ; scanned += SEARCH_LIMITS.rows) {
    const page = await core.listObjectPage(context, { ...range, marker: previous, limit: SEARCH_LIMITS.rows });
    for (const row of page.rows) {
      for (const match of matchesOf(row, needle, range.prefix, previous))
        if (rows.push(match) === range.limit) return { rows, last: match };
      previous = nameOf(row);
    }
    if (page.last === null || scanned >= SEARCH_LIMITS.scannedNames) return { rows, last: page.last };
    previous = nameOf(page.last);
  }
}

/** A folder has no row of its own, and is reported with the first name in it. */
function* matchesOf(row: Row, needle: string, prefix: string, previous: string): Generator<Row> {
  const name = nameOf(row);
  let start = prefix.lastIndexOf('/') + 1;
  const rest = fold(name.slice(start));
  if (!rest.includes(needle)) return;
  for (const segment of rest.split('/')) {
    start = name.indexOf('/', start) + 1;
    if (segment === '' || !segment.includes(needle)) continue;
    if (start === 0) yield row;
    else if (!previous.startsWith(name.slice(0, start))) yield { subdir: name.slice(0, start) };
  }
}

/** The time is metadata, which the right to list does not cover. `page` is the query that has returned `rows`. */
async function ownTimes(context: core.ContainerContext, rows: readonly Row[], page: Query | null) {
  const times = new Map<string, { mtime: string }>();
  const add = (name: string, mtime: string | undefined) => void (mtime && times.set(name, { mtime }));
  const listed = page && (await core.listPageHeaders(context, page));
  for (const row of listed ?? []) add(row.name, ownTimeOf(row));
  const remaining = listed === null ? rows.filter((row) => 'name' in row) : [];
  await forEachBounded(remaining, LOOKUPS_AT_ONCE, async ({ name }) =>
    add(name, ownTimeOf((await readableObject(context, name, core.getOwnContent))?.metadata)),
  );
  return times;
}

/** In Unix seconds, as `sync`, rclone and the Swift client store it. */
export const ownTimeOf = (metadata: { readonly headers: core.Headers } | undefined): string | undefined =>
  metadata?.headers['x-object-meta-mtime'];

/** Returns null if a listed object is gone, or if the client may not read it. */
export async function readableObject(context: core.ContainerContext, name: string, open = core.getObject) {
  // The prefix of the listing must not meet the condition of a statement about objects.
  const conditionValues: core.ConditionValues = (key) =>
    key === 's3:prefix' || key === 's3:delimiter' ? undefined : context.conditionValues?.(key);
  try {
    return await open(await core.openOther({ ...context, conditionValues }, 'read', { ...context.resource, name }));
  } catch (error) {
    if (error instanceof core.ObjectError && ['no-object', 'forbidden', 'unauthenticated'].includes(error.reason))
      return null;
    throw error;
  }
}
