/** The listing of a folder link, as JSON or as a page without scripts. It names neither the account nor the bucket. */

import { withoutTrailingSlashes } from '../../base/index.ts';
import * as core from '../../objects/index.ts';
import { firstHeader, type HttpRequest, type HttpResponse, json, split, text } from '../object-http/exchange.ts';
import type { ArchiveMemory } from './archives/memory.ts';
import { linkArchiveResponse } from './link-archives.ts';
import { encodePath, folderPage } from './link-page.ts';
import { objectFields } from './listing.ts';

export const MAX_LINK_ROWS = 1000;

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
  archives: ArchiveMemory,
): Promise<HttpResponse> {
  const query = new URLSearchParams(split(request.url, '?')[1]);
  if (query.get('format') === 'zip') {
    const { path } = location;
    return linkArchiveResponse(
      request,
      context,
      { path, name: path.split('/').at(-2) || folderName(context) },
      archives,
    );
  }
  const [marker, limit] = [query.get('marker') ?? '', Number(query.get('limit') ?? MAX_LINK_ROWS)];
  if (!Number.isInteger(limit) || limit < 1 || limit > MAX_LINK_ROWS)
    return text(400, `The limit must be between 1 and ${MAX_LINK_ROWS}.`);
  if (marker.includes('\0') || Buffer.byteLength(marker) > core.MAX_NAME_BYTES)
    return text(400, 'The marker must be a name from the listing.');
  const page = await core.listLinkedFolder(context, location.path, { marker, limit });
  const acceptsJson = firstHeader(request.headers, 'accept')?.includes('application/json');
  if (query.has('format') ? query.get('format') === 'json' : acceptsJson)
    return json(describe(context, location, page));
  const { token, expiresAtMs } = context.link;
  // Relative URLs also work behind a proxy that the gateway is not configured for.
  const root = location.depth === 0 ? `${token}/` : `./${'../'.repeat(location.depth - 1)}`;
  return folderPage({ ...page, folder: folderName(context), path: location.path, root, expiresAtMs, limit });
}

const folderName = ({ resource }: core.LinkContext) => withoutTrailingSlashes(resource.name).split('/').at(-1) || '/';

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
