/** Listings of containers and objects: their query parameters, and Swift's three output formats. */
import { batchesOf, DAY_MS, nextTurn } from '../../base/index.ts';
import type { ListedContainer, ListedObject, ListQuery, Sharer, Subdirectory } from '../../objects/index.ts';
import { firstHeader, type HttpResponse, split, text } from '../object-http/exchange.ts';
import { element, escapeXml, type Fields } from '../object-http/xml.ts';
import { isTrue, type SwiftRequest } from './parsing.ts';

export type ListForm = 'json' | 'xml' | 'plain';

export const MAX_LISTED = 10_000;
const FORMATTED_PER_TURN = 500;

export const FORMS: Readonly<Record<ListForm, string>> = {
  plain: 'text/plain; charset=utf-8',
  json: 'application/json; charset=utf-8',
  xml: 'application/xml; charset=utf-8',
};

/** In the order that Swift prefers if the client accepts several equally. */
const MEDIA_TYPES: readonly (readonly [type: string, form: ListForm])[] = [
  ['text/plain', 'plain'],
  ['application/json', 'json'],
  ['application/xml', 'xml'],
  ['text/xml', 'xml'],
];

export const NOT_ACCEPTABLE = text(406, 'Accept must allow text/plain, application/json or application/xml.');

export async function listResponse<Row>(
  request: SwiftRequest,
  headers: HttpResponse['headers'],
  list: (query: ListQuery) => Promise<Row[]>,
  format: (rows: readonly Row[], form: ListForm) => Promise<string>,
): Promise<HttpResponse> {
  const [form, query] = [formOf(request), listQueryOf(request.query)];
  if (form === null) return NOT_ACCEPTABLE;
  if (query.limit > MAX_LISTED) return text(412, `The limit must not exceed ${MAX_LISTED}.`);
  const rows = await list(query);
  // An empty listing has no content as plain text, but is still a document in JSON and XML.
  const status = rows.length === 0 && form === 'plain' ? 204 : 200;
  return { status, headers: { ...headers, 'content-type': FORMS[form] }, body: await format(rows, form) };
}

/** Returns null if the client accepts none of the formats. */
export function formOf({ query, headers }: SwiftRequest): ListForm | null {
  const [format, accept] = [query.get('format')?.toLowerCase(), firstHeader(headers, 'accept')];
  if (format) return format === 'json' || format === 'xml' ? format : 'plain';
  return accept ? negotiate(accept) : 'plain';
}

/**
 * As in Swift, the highest quality wins, then a type without a wildcard, then the first in the header. Quality 0
 * excludes a type (RFC 9110, 12.4.2).
 */
function negotiate(accept: string): ListForm | null {
  const ranges = accept.split(',').map((entry) => {
    const range = split(entry, ';')[0].trim().toLowerCase();
    const quality = Number(/;\s*q\s*=\s*(\d*\.?\d+)/i.exec(entry)?.[1] ?? 1);
    return { range, quality, wildcards: range.split('*').length - 1 };
  });
  const candidates = MEDIA_TYPES.flatMap(([type, form]) => {
    // The most specific range decides the quality of a type.
    const [match] = [type, type.replace(/\/.*/, '/*'), '*/*'].flatMap(
      (name) => ranges.find(({ range }) => range === name) ?? [],
    );
    return match === undefined || match.quality === 0 ? [] : [{ ...match, form, position: ranges.indexOf(match) }];
  });
  return (
    candidates.sort((a, b) => b.quality - a.quality || a.wildcards - b.wildcards || a.position - b.position)[0]?.form ??
    null
  );
}

/** As in Swift, a limit that is not a number is ignored. */
function listQueryOf(query: URLSearchParams): ListQuery {
  const limit = query.get('limit') ?? '';
  return {
    limit: /^\d+$/.test(limit) ? Number(limit) : MAX_LISTED,
    prefix: query.get('prefix') ?? '',
    delimiter: query.get('delimiter') ?? '',
    marker: query.get('marker') ?? '',
    endMarker: query.get('end_marker') ?? '',
    reverse: isTrue(query.get('reverse')),
  };
}

/** Applies `?path`, which lists one directory. */
export function objectQueryOf({ query: parameters }: SwiftRequest, query: ListQuery): ListQuery {
  const path = parameters.get('path');
  return path === null
    ? query
    : { ...query, prefix: path.replace(/\/?$/, path && '/'), delimiter: '/', isFolder: true };
}

/** Each character of a stored header is one byte. Listings decode those bytes as UTF-8. */
const toText = (bytes: string) => (/[\x80-\xff]/.test(bytes) ? Buffer.from(bytes, 'latin1').toString() : bytes);

export function formatContainers(
  account: string,
  entries: readonly (ListedContainer | Subdirectory)[],
  form: ListForm,
): Promise<string> {
  return formatted('account', account, 'container', entries, form, ({ name, objects, bytes, modifiedAtMs }) => {
    return { name, count: objects, bytes, last_modified: time(modifiedAtMs) };
  });
}

export function formatSharers(sharers: readonly Sharer[], form: ListForm): Promise<string> {
  const fields = ({ name, modifiedAtMs }: Sharer) => ({ name, last_modified: time(modifiedAtMs) });
  return formatted('accounts', '', 'account', sharers, form, fields);
}

/** `more` returns further fields of a row. */
export function formatObjects<Row extends ListedObject>(
  container: string,
  entries: readonly (Row | Subdirectory)[],
  form: ListForm,
  more?: (row: Row) => Fields,
): Promise<string> {
  return formatted('container', container, 'object', entries, form, (row) =>
    more === undefined ? objectFields(row, form) : { ...objectFields(row, form), ...more(row) },
  );
}

export function objectFields(
  { name, etag, sloEtag, merkle, bytes, contentType, modifiedAtMs }: ListedObject,
  form: ListForm,
): Fields {
  const row = { name, hash: etag, bytes, content_type: toText(contentType), last_modified: time(modifiedAtMs) };
  if (form !== 'json') return row;
  if (sloEtag !== undefined) return { ...row, slo_etag: `"${sloEtag}"` };
  return merkle === undefined ? row : Object.assign(row, { x_object_hash: merkle });
}

async function formatted<Row extends { readonly name: string }>(
  kind: string,
  name: string,
  rowKind: string,
  entries: readonly (Row | Subdirectory)[],
  form: ListForm,
  fields: (row: Row) => Fields,
): Promise<string> {
  if (form === 'plain') return lines(entries.map((entry) => ('subdir' in entry ? entry.subdir : entry.name)));
  if (form === 'json') return formatJson(entries, fields);
  const toXml = (entry: Row | Subdirectory) => {
    if (!('subdir' in entry)) return element(rowKind, fields(entry));
    return `<subdir name="${escapeXml(entry.subdir)}"><name>${escapeXml(entry.subdir)}</name></subdir>`;
  };
  return document(kind, name, await inTurns(entries, (batch) => batch.map(toXml).join('')));
}

export async function formatJson<Row extends { readonly name: string }>(
  entries: readonly (Row | Subdirectory)[],
  fields: (row: Row) => object,
): Promise<string> {
  const arrays = await inTurns(entries, (batch) =>
    JSON.stringify(batch.map((entry) => ('subdir' in entry ? entry : fields(entry)))),
  );
  return arrays.length === 1 ? arrays[0]! : `[${arrays.map((array) => array.slice(1, -1)).join()}]`;
}

async function inTurns<Entry>(entries: readonly Entry[], format: (batch: Entry[]) => string): Promise<string[]> {
  const parts: string[] = [];
  for (const batch of batchesOf(entries, FORMATTED_PER_TURN)) {
    if (parts.length > 0) await nextTurn();
    parts.push(format(batch));
  }
  return parts;
}

/** Caches the last date. Listed objects mostly date from a few days, and a date costs as much as the rest of a row. */
let lastDay = { day: Number.NaN, date: '' };

const padded = (count: number, digits: number) =>
  Array.from({ length: count }, (_, value) => String(value).padStart(digits, '0'));
const SIXTY = padded(60, 2);
const FRACTIONS = padded(1000, 3).map((ms) => `.${ms}000`);

/** Formats a time in UTC, with microseconds and without a zone. */
function time(ms: number): string {
  const day = Math.floor(ms / DAY_MS);
  if (day !== lastDay.day) lastDay = { day, date: new Date(day * DAY_MS).toISOString().slice(0, 11) };
  const ofDay = Math.floor(ms - day * DAY_MS);
  const minutes = Math.floor(ofDay / 60_000);
  const seconds = `${SIXTY[Math.floor(ofDay / 1000) % 60]}${FRACTIONS[ofDay % 1000]}`;
  return `${lastDay.date}${SIXTY[Math.floor(minutes / 60)]}:${SIXTY[minutes % 60]}:${seconds}`;
}

function lines(names: readonly string[]): string {
  return names.map((name) => `${name}\n`).join('');
}

function document(kind: string, name: string, rows: readonly string[]): string {
  return `<?xml version="1.0" encoding="UTF-8"?>\n<${kind} name="${escapeXml(name)}">${rows.join('')}</${kind}>`;
}
