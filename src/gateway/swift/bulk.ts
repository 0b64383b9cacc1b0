/** Requests that remove many objects: Swift's bulk delete, whose body lists them, and Pithos' deletion of a folder. */
import { ArchipelagoError } from '../../base/index.ts';
import * as core from '../../objects/index.ts';
import { decodeName, type HttpResponse, split, text } from '../object-http/exchange.ts';
import { element, type Fields } from '../object-http/xml.ts';
import { FORMS, formOf, type ListForm, NOT_ACCEPTABLE } from './listing.ts';
import type { SwiftRequest } from './parsing.ts';
import { empty } from './responses.ts';
import { deletionLabel } from './trash.ts';

export const MAX_REMOVED = 10_000;
/** Names of 256 and 1024 bytes, percent-encoded, and two slashes. */
const MAX_LINE_BYTES = 3 * (256 + 1024) + 2;
/** Blank lines do not count as names, so they need their own limit. */
const MAX_BLANK_BYTES = 2 ** 20;
const CHARGED_AT_ONCE_BYTES = 64 << 10;
const BYTE_ORDER_MARK = '\xef\xbb\xbf';
const WHITE_SPACE = ' \t\v\f\r';

interface Outcome {
  removed: number;
  missing: number;
  readonly errors: [line: string, status: string][];
}

export const isFolderDelete = ({ method, query }: SwiftRequest): boolean =>
  method === 'DELETE' && Boolean(query.get('delimiter'));

export async function handleFolderDelete(request: SwiftRequest, context: core.ContainerContext): Promise<HttpResponse> {
  const { headers, query, keepAlive } = request;
  const isNarrowed = Object.keys(headers).some((name) => /^(x-)?if-/.test(name));
  if (isNarrowed || [...query.keys()].some((name) => name !== 'delimiter' && name !== 'format'))
    return text(400, 'A DELETE with ?delimiter takes no conditions and no other parameters.');
  await core.deleteFolder(context, query.get('delimiter')!, () => keepAlive?.(context.core.clock.nowMs()));
  return empty(204);
}

export async function handleBulkDelete(request: SwiftRequest, context: core.RequestContext): Promise<HttpResponse> {
  core.enforce(context, 'administer', 'bulk-delete');
  const form = formOf(request);
  if (form === null) return NOT_ACCEPTABLE;
  const releases: (() => void)[] = [];
  try {
    // A list that is refused must delete nothing, so all of it is read first.
    const lines: string[] = [];
    for await (const line of linesOf(context, charged(context, core.whileAuthorized(context, request.body), releases)))
      if (lines.push(line) > MAX_REMOVED)
        return text(413, `A bulk delete is limited to ${MAX_REMOVED} objects. Nothing was deleted.`);
    const outcome: Outcome = { removed: 0, missing: 0, errors: [] };
    for (let at = 0; at < lines.length; at += core.REMOVED_AT_ONCE)
      await remove(request, lines.slice(at, at + core.REMOVED_AT_ONCE), context, outcome);
    return bulkResponse(outcome, form);
  } finally {
    for (const release of releases) release();
  }
}

/** Counts the body as a document of its sender, until the caller runs `releases`. */
async function* charged(context: core.RequestContext, body: AsyncIterable<Uint8Array>, releases: (() => void)[]) {
  const account = context.principal.identity?.account ?? '';
  let unchargedBytes = 0;
  for await (const piece of body) {
    unchargedBytes += piece.byteLength;
    if (unchargedBytes >= CHARGED_AT_ONCE_BYTES) {
      releases.push(context.core.data.manifests.reserve(account, unchargedBytes));
      unchargedBytes = 0;
    }
    yield piece;
  }
}

async function remove(
  request: SwiftRequest,
  lines: readonly string[],
  context: core.RequestContext,
  outcome: Outcome,
): Promise<void> {
  const named: { readonly line: string; readonly target: core.DeleteTarget }[] = [];
  for (const line of lines) {
    const target = parseTarget(line);
    const shown = Buffer.from(line, 'latin1').toString();
    if (target === null) outcome.errors.push([shown, '412 Precondition Failed']);
    else named.push({ line: shown, target });
  }
  const targets = named.map(({ target }) => target);
  const progress = () => request.keepAlive?.(context.core.clock.nowMs());
  const results = await core.deleteMany(context, targets, progress, deletionLabel(request));
  for (const [index, result] of results.entries()) {
    if (result === null) outcome.removed++;
    else if (result.refused === 'not-empty' || result.refused === 'needed-segment')
      outcome.errors.push([named[index]!.line, '409 Conflict']);
    else if (result.refused === 'forbidden') outcome.errors.push([named[index]!.line, '403 Forbidden']);
    else outcome.missing++;
  }
}

/** Returns null for a line that cannot be decoded. Only a line without an object name refers to the container. */
function parseTarget(line: string): core.DeleteTarget | null {
  const [container, name = ''] = split(line.replace(/^\//, ''), '/').map((part) => decodeName(part ?? ''));
  return container && name !== null ? { container, name: name || null } : null;
}

/** Each character of a line is one byte, as `decoded` expects. */
async function* linesOf(context: core.RequestContext, body: AsyncIterable<Uint8Array>): AsyncGenerator<string> {
  let rest = '';
  let blankBytes = 0;
  for await (const piece of body) {
    await core.takeTurn(context);
    const lines = (rest + Buffer.from(piece).toString('latin1')).split('\n');
    rest = lines.pop() ?? '';
    if (rest.length > MAX_LINE_BYTES)
      throw new ArchipelagoError('invalid-argument', 'a line of the request body is longer than any valid name');
    for (const line of lines) {
      if (trimmed(line) !== '') yield trimmed(line);
      else blankBytes += line.length + 1;
    }
    if (blankBytes > MAX_BLANK_BYTES)
      throw new ArchipelagoError('invalid-argument', 'the request body has more than 1 MiB of blank lines');
  }
  if (trimmed(rest) !== '') yield trimmed(rest);
}

/**
 * Removes a byte order mark and ASCII white space. `String.trim` would also remove the byte 0xa0, which is part of many
 * UTF-8 characters.
 */
function trimmed(line: string): string {
  let [start, end] = [line.startsWith(BYTE_ORDER_MARK) ? BYTE_ORDER_MARK.length : 0, line.length];
  while (start < end && WHITE_SPACE.includes(line[start]!)) start++;
  while (start < end && WHITE_SPACE.includes(line[end - 1]!)) end--;
  return line.slice(start, end);
}

/** Uses the field names that Swift clients expect. */
export function bulkResponse({ removed, missing, errors }: Outcome, form: ListForm): HttpResponse {
  const status = errors.length > 0 ? '400 Bad Request' : '200 OK';
  const fields = {
    'Number Deleted': removed,
    'Number Not Found': missing,
    'Response Body': '',
    'Response Status': status,
  };
  return reportResponse('delete', fields, errors, form);
}

/** Reports on a request for several objects. `root` names the XML document. */
export function reportResponse(root: string, fields: Fields, errors: Outcome['errors'], form: ListForm): HttpResponse {
  return { status: 200, headers: { 'content-type': FORMS[form] }, body: formatted(root, fields, errors, form) };
}

function formatted(root: string, fields: Fields, errors: Outcome['errors'], form: ListForm): string {
  if (form === 'json') return JSON.stringify({ ...fields, Errors: errors });
  if (form === 'plain') {
    const lines = Object.entries(fields).map(([name, value]) => `${name}: ${value}\n`);
    return `${lines.join('')}Errors:\n${errors.map((error) => `${error.join(', ')}\n`).join('')}`;
  }
  const inner = Object.entries(fields).map(
    ([name, value]) => [name.toLowerCase().replaceAll(' ', '_'), value] as const,
  );
  const failures = errors.map(([name, reason]) => element('object', { name, status: reason }));
  const opening = element(root, Object.fromEntries(inner)).replace(`</${root}>`, '');
  return `${opening}<errors>${failures.join('')}</errors></${root}>`;
}
