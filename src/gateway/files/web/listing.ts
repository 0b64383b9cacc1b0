/**
 * Lists, searches and sorts folders. The gateway lists names only in the order of their bytes, so any other order
 * reads the whole folder, and keeps only the first entries in memory. It needs no browser.
 */
import { marksFolder } from '../../../object-client/container.ts';
import { listPages, type Session } from '../../../object-client/protocol.ts';
import { expectStatus, headerOf, jsonOf } from '../../../object-client/responses.ts';
import { baseName, type Entry, type Place } from './places.ts';

/** A folder with more entries is sorted only on request. */
export const SORTED_ENTRIES = 1000;
/** The gateway's limit for a listing with the files' own times. */
const ROWS_PER_REQUEST = 1000;

export interface Order {
  readonly key: string;
  readonly isDescending: boolean;
}

export const BY_NAME: Order = { key: 'name', isDescending: false };

interface ListingQuery {
  /** A text that a name must contain. With one, the listing includes subfolders. */
  readonly search?: string;
  readonly order?: Order | null;
  /** At least `SORTED_ENTRIES`. */
  readonly limit?: number;
  /** Gives each file the time at which the server stored it, instead of the uploaded file's own. */
  readonly usesServerTimes?: boolean;
  onProgress?(found: number): void;
}

export interface Listing {
  readonly entries: readonly Entry[];
  /** Null if the listing has stopped at its limit. */
  readonly total: number | null;
  /** Null for the order of the gateway. */
  readonly order: Order | null;
}

interface Row {
  name: string;
  bytes?: number;
  hash?: string;
  slo_etag?: string;
  content_type?: string;
  last_modified?: string;
  /** The time of the uploaded file, in seconds. Any client can set it to any text. */
  mtime?: string;
}

export async function listEntries(
  session: Session,
  folders: readonly Place[],
  query: ListingQuery = {},
): Promise<Listing> {
  const { search = '', order = null, limit = SORTED_ENTRIES, usesServerTimes, onProgress } = query;
  // Two further rows are the folder's marker, and the one which shows that there are more.
  const pageRows = order === null && limit === SORTED_ENTRIES ? (limit + 2) / 2 : ROWS_PER_REQUEST;
  let entries: Entry[] = [];
  let total = 0;
  for (const folder of folders) {
    const seen = new Set([folder.name]);
    // A folder can have both a marker and content.
    const isNew = ({ isFolder, name }: Entry) => !isFolder || (!seen.has(name) && seen.add(name));
    for await (const rows of readPages(session, folder, search, pageRows)) {
      const found = rows.map((row) => entryOf(folder, usesServerTimes ? { ...row, mtime: '' } : row)).filter(isNew);
      total += found.length;
      entries = sortEntries([...entries, ...found], order).slice(0, limit);
      if (order === null && total > limit) return { entries, total: null, order };
      if (total > SORTED_ENTRIES) onProgress?.(total);
    }
  }
  const applied = order ?? (total <= SORTED_ENTRIES ? BY_NAME : null);
  return { entries: sortEntries(entries, applied), total, order: applied };
}

async function* readPages(session: Session, { account, bucket, name }: Place, search: string, pageRows: number) {
  const subject = { account, container: bucket, name };
  const common = {
    prefix: name,
    limit: String(pageRows),
    times: '',
    ...(search === '' ? { delimiter: '/' } : { search }),
  };
  for (let next: string | null = ''; next !== null; ) {
    const query: Record<string, string> = { ...common, marker: decodeURIComponent(next) };
    const response = await session.send({ method: 'GET', resource: [account, bucket], query });
    const rows = jsonOf(subject, expectStatus(subject, response, 200)) as (Row | { subdir: string })[];
    yield rows.map((row): Row => ('subdir' in row ? { name: row.subdir } : row));
    next = headerOf(response, 'x-next-marker');
  }
}

function entryOf({ account, bucket }: Place, row: Row): Entry {
  const { name, bytes = 0, content_type: contentType = '', mtime = '' } = row;
  if (marksFolder(name, bytes, contentType)) {
    const attributes = { bytes: null, modifiedAt: null, etag: null, contentType: null };
    return { account, bucket, name: name.replace(/[^/]$/, '$&/'), isFolder: true, ...attributes };
  }
  const modifiedAt = /^\d{1,10}(\.\d+)?$/.test(mtime)
    ? new Date(1000 * Number(mtime)).toISOString()
    : `${row.last_modified!.slice(0, 23)}Z`;
  const etag = row.slo_etag?.replaceAll('"', '') ?? row.hash!;
  return { account, bucket, name, isFolder: false, bytes, modifiedAt, etag, contentType };
}

const { compare } = new Intl.Collator(undefined, { numeric: true });

/** Folders come first. */
function sortEntries(entries: Entry[], order: Order | null): Entry[] {
  if (order === null) return entries;
  const figureOf = ({ bytes, modifiedAt }: Entry) =>
    order.key === 'size' ? (bytes ?? 0) : order.key === 'modified' && modifiedAt ? Date.parse(modifiedAt) : 0;
  const sign = order.isDescending ? -1 : 1;
  const nameSign = order.key === 'name' ? sign : 1;
  return entries
    .map((entry) => ({ entry, rank: Number(!entry.isFolder), figure: figureOf(entry), name: baseName(entry) }))
    .sort((a, b) => a.rank - b.rank || sign * (a.figure - b.figure) || nameSign * compare(a.name, b.name))
    .map(({ entry }) => entry);
}

/** Returns all subfolders, by name. */
export async function listSubfolders(session: Session, folder: Place): Promise<Entry[]> {
  const { account, bucket, name } = folder;
  const subject = { account, container: bucket, name };
  const found = new Map<string, Entry>();
  for await (const { rows } of listPages<Row>(session, subject, [account, bucket], { prefix: name, delimiter: '/' }))
    for (const entry of rows.map((row) => entryOf(folder, row))) if (entry.isFolder) found.set(entry.name, entry);
  found.delete(name);
  return sortEntries([...found.values()], BY_NAME);
}

/** Returns the other accounts that share something with the user. */
export async function listSharers(session: Session): Promise<string[]> {
  const names: string[] = [];
  for await (const { rows } of listPages(session, 'cannot list the shares', []))
    names.push(...rows.map(({ name }) => name.replace(/^AUTH_/, '')));
  return names.filter((name) => name !== session.account);
}
