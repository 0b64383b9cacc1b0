/** `POST CONTAINER?shares=revoke`, and the response to a revocation that leaves access. */
import { ArchipelagoError, describeCause, describeReader, type ListedReader } from '../../base/index.ts';
import * as core from '../../objects/index.ts';
import { withCode } from '../object-http/error-codes.ts';
import { type HttpResponse, json, text } from '../object-http/exchange.ts';
import { readJson } from './astakos.ts';
import { isName } from './moves.ts';
import type { SwiftRequest } from './parsing.ts';

const MAX_NAMED = 20;

const invalid = (message: string) => new ArchipelagoError('invalid-argument', message);

const isEntryList = (value: unknown): value is string[] =>
  Array.isArray(value) && value.length <= 4 * core.SHARING_LIMITS.grants && value.every(isName);

export async function revoke(request: SwiftRequest, context: core.ContainerContext): Promise<HttpResponse> {
  if (context.principal.identity === null) throw new core.ObjectError('unauthenticated', context.resource.account);
  const body = await readJson(core.whileAuthorized(context, request.body));
  const { path, read = [], write = [], links: endsLinks = false } = body;
  if (!isName(path) || path === '') throw invalid('"path" must be the name of an object or a folder.');
  if ((read !== 'all' && !isEntryList(read)) || !isEntryList(write) || typeof endsLinks !== 'boolean')
    throw invalid('"read" must be "all" or a list of entries, "write" such a list, and "links" true or false.');
  const revoked = core.revokeAccess(context, path, { read, write, endsLinks });
  return revoked.then((unmatched) => json({ unmatched }), remainingAccessResponse);
}

/** The body has one line for each remaining reader. Any other error is thrown again. */
export function remainingAccessResponse(error: unknown): HttpResponse {
  if (!(error instanceof core.AccessRemains)) throw error;
  const { readers, reason } = error;
  const more = readers.length > MAX_NAMED ? [`and ${readers.length - MAX_NAMED} more`] : [];
  const lines = [...readers.slice(0, MAX_NAMED).map(describeRemaining), ...more];
  return withCode(reason, text(409, ['The change was made, but the access continues.', ...lines].join('\n')));
}

function describeRemaining(reader: ListedReader): string {
  const verb = reader.rights.includes('write') ? 'edit' : reader.rights.includes('delete') ? 'delete' : 'read';
  const place = reader.path === '' ? '' : ` ${JSON.stringify(reader.path)}`;
  return `${describeReader(reader)} can still ${verb}${place} through ${describeCause(reader)}.`;
}
