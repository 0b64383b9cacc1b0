/** The listing of a folder link, as JSON or as a page without scripts. It names neither the account nor the bucket. */

import { createHash } from 'node:crypto';
import * as core from '../../objects/index.ts';
import { firstHeader, type HttpRequest, type HttpResponse, json, split, text } from '../object-http/exchange.ts';
import { objectFields } from './listing.ts';

export const MAX_LINK_ROWS = 1000;

const STYLE = `
:root { color-scheme: light dark; font: 16px/1.5 system-ui, sans-serif }
body { max-width: 56rem; margin: 2rem auto; padding: 0 1rem }
h1 { font-size: 1.4rem; overflow-wrap: anywhere }
table { width: 100%; border-collapse: collapse }
th, td { padding: .5rem 0 .5rem 1.5rem; border-bottom: 1px solid #8884; text-align: right; white-space: nowrap }
tr > :first-child { width: 100%; padding-left: 0; text-align: left; white-space: normal; overflow-wrap: anywhere }
td a:not(:hover) { text-decoration: none }
@media (max-width: 32rem) { tr > :last-child { display: none } }
`;
const STYLE_HASH = createHash('sha256').update(STYLE).digest('base64');
const PAGE_HEADERS = {
  'content-type': 'text/html; charset=utf-8',
  'content-security-policy': `sandbox allow-downloads; default-src 'none'; style-src 'sha256-${STYLE_HASH}'`,
};

interface FolderLocation {
  /** Relative to the published folder. It is empty or ends with a slash. */
  readonly path: string;
  /** The number of slashes after the token in the request. */
  readonly depth: number;
  /** The URL of the link. */
  readonly url: string;
}

export async function folderResponse(
  request: HttpRequest,
  context: core.LinkContext,
  location: FolderLocation,
): Promise<HttpResponse> {
  const query = new URLSearchParams(split(request.url, '?')[1]);
  const [marker, limit] = [query.get('marker') ?? '', Number(query.get('limit') ?? MAX_LINK_ROWS)];
  if (!Number.isInteger(limit) || limit < 1 || limit > MAX_LINK_ROWS)
    return text(400, `The limit must be between 1 and ${MAX_LINK_ROWS}.`);
  if (marker.includes('\0') || Buffer.byteLength(marker) > core.MAX_NAME_BYTES)
    return text(400, 'The marker must be a name from the listing.');
  const page = await core.listLinkedFolder(context, location.path, { marker, limit });
  const acceptsJson = firstHeader(request.headers, 'accept')?.includes('application/json');
  if (query.has('format') ? query.get('format') === 'json' : acceptsJson)
    return json(describe(context, location, page));
  return { status: 200, headers: PAGE_HEADERS, body: render(context, location, page, limit) };
}

const folderName = ({ resource }: core.LinkContext) => resource.name.replace(/\/+$/, '').split('/').at(-1) || '/';

const encodePath = (path: string) => path.split('/').map(encodeURIComponent).join('/');

function describe(context: core.LinkContext, { path, url }: FolderLocation, { rows, next }: core.LinkedPage) {
  const { expiresAtMs } = context.link;
  const urlOf = (name: string) => `${url}/${encodePath(path + name)}`;
  return {
    folder: folderName(context),
    path,
    expires: expiresAtMs === null ? null : new Date(expiresAtMs).toISOString(),
    entries: rows.map((row) =>
      'subdir' in row ? { ...row, url: urlOf(row.subdir) } : { ...objectFields(row, 'plain'), url: urlOf(row.name) },
    ),
    next_marker: next,
  };
}

/** Control characters could hide or reorder a part of a name, such as its extension. */
const escapeHtml = (value: string) =>
  value.replace(/[&<>"']/g, (each) => `&#${each.charCodeAt(0)};`).replace(/[\p{Cc}\p{Bidi_Control}]/gu, '\ufffd');

function formatSize(bytes: number): string {
  const power = Math.min(4, Math.floor(Math.log2(bytes || 1) / 10));
  return power === 0 ? `${bytes} B` : `${(bytes / 1024 ** power).toFixed(1)} ${'KMGT'[power - 1]}iB`;
}

const formatTime = (ms: number) => new Date(ms).toISOString().slice(0, -8).replace('T', ' ');

function render(
  context: core.LinkContext,
  { path, depth }: FolderLocation,
  { rows, next }: core.LinkedPage,
  limit: number,
) {
  const { token, expiresAtMs } = context.link;
  // Relative URLs also work behind a proxy that the gateway is not configured for.
  const root = depth === 0 ? `${token}/` : `./${'../'.repeat(depth - 1)}`;
  const anchor = (target: string, label: string) => `<a href="${root}${encodePath(target)}">${escapeHtml(label)}</a>`;
  const parts = path.split('/').slice(0, -1);
  const folders = [folderName(context), ...parts];
  const heading = folders.map((name, level) =>
    level === parts.length ? escapeHtml(name) : anchor([...parts.slice(0, level), ''].join('/'), name),
  );
  const lines = rows.map((row) =>
    'subdir' in row
      ? `<tr><td>${anchor(path + row.subdir, row.subdir)}<td><td>`
      : `<tr><td>${anchor(path + row.name, row.name)}<td>${formatSize(row.bytes)}<td>${formatTime(row.modifiedAtMs)}`,
  );
  return [
    '<!doctype html><html lang="en"><meta name="viewport" content="width=device-width, initial-scale=1">',
    `<title>${escapeHtml(folders.join('/'))}</title><style>${STYLE}</style>`,
    `<main><h1>${heading.join(' / ')}</h1>`,
    expiresAtMs !== null && `<p>This link expires on ${formatTime(expiresAtMs)} UTC.</p>`,
    lines.length > 0 && `<table><tr><th>Name<th>Size<th>Modified (UTC)\n${lines.join('\n')}\n</table>`,
    lines.length === 0 && next === null && '<p>This folder is empty.</p>',
    next !== null && `<p><a rel="next" href="?marker=${encodeURIComponent(next)}&amp;limit=${limit}">Next page</a></p>`,
    '</main></html>\n',
  ]
    .filter(Boolean)
    .join('\n');
}
