/** Lists the unfinished uploads of a container, and the parts of an upload. */
import type { Table } from '../../../mapper/index.ts';
import { LISTED_AT_ONCE, type Request } from '../../calls.ts';
import { Listing } from '../../core/listing.ts';
import type { ListedUpload, MultipartCalls, PartQuery } from '../../multipart/calls.ts';
import { parseUploadKey, partKey, partNumberOf, partsOf, uploadOf, uploadsOf } from '../../multipart/records.ts';
import { objectOf } from '../../object-codec.ts';
import { entryPages } from '../scans.ts';

/** With this many parts and their pieces, a page fits into the usual response between nodes. */
const CONTENTS_AT_ONCE = 40;

export async function listUploads(table: Table, request: Request<'uploads'>): ReturnType<MultipartCalls['uploads']> {
  const { account, container, query } = request;
  const limit = Math.min(query.limit, LISTED_AT_ONCE);
  const listing = new Listing<ListedUpload>(uploadsOf(account, container), {
    ...query,
    limit,
    marker: markerOf(request),
  });
  for (let scan = listing.next(); scan !== null; scan = listing.next()) {
    const { entries, next } = await table.scan(scan);
    const rows = entries.map((entry): ListedUpload => {
      const { name, id } = parseUploadKey(entry.key);
      const { createdAtMs, settings } = uploadOf(entry)!;
      const { metadata: _metadata, ...listed } = settings;
      return { name, id, createdAtMs, ...listed };
    });
    listing.take(rows, next);
  }
  return listing.found;
}

/** The key of an upload is its name, a zero byte and its id. */
function markerOf({ query: { marker, prefix, delimiter }, idMarker }: Request<'uploads'>): string {
  const isInSubdirectory = delimiter !== '' && marker.startsWith(prefix) && marker.includes(delimiter, prefix.length);
  if (marker === '' || isInSubdirectory) return marker;
  return idMarker ? `${marker}\0${idMarker}` : `${marker}\x01`;
}

export async function listParts(table: Table, query: PartQuery): ReturnType<MultipartCalls['parts']> {
  return (await partPage(table, query, LISTED_AT_ONCE)).map(({ number, size, etag, modifiedAtMs, checksum }) => ({
    number,
    size,
    etag,
    modifiedAtMs,
    ...(checksum && { checksum }),
  }));
}

export async function listPartContents(table: Table, query: PartQuery): ReturnType<MultipartCalls['partContents']> {
  return (await partPage(table, query, CONTENTS_AT_ONCE)).map(({ number, size, blockBytes, blocks, pieces, list }) => ({
    number,
    size,
    blockBytes,
    blocks,
    ...(pieces && { pieces }),
    ...(list && { list }),
  }));
}

async function partPage(table: Table, query: PartQuery, maxRows: number) {
  const range = { from: partKey(query, query.after + 1), limit: Math.min(query.limit, maxRows) };
  for await (const entries of entryPages(table, partsOf(query), range))
    return entries.map((entry) => ({ ...objectOf(entry)!, number: partNumberOf(entry.key) }));
  return [];
}
