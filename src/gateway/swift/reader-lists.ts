/** `GET ?readers`: who can read a name, or what in an account or a bucket has readers. */
import { ArchipelagoError } from '../../base/index.ts';
import * as core from '../../objects/index.ts';
import { type HttpResponse, json } from '../object-http/exchange.ts';
import type { SwiftRequest } from './parsing.ts';

/** Returns null for any other request. */
export function handleReaderLists({ method, query }: SwiftRequest, context: core.RequestContext) {
  if (method !== 'GET' || context.resource.name !== null || !query.has('readers')) return null;
  return list(query, context).then((body): HttpResponse => json(body));
}

async function list(query: URLSearchParams, context: core.RequestContext): Promise<object> {
  const { account, container } = context.resource;
  const [value, marker] = [query.get('readers')!, query.get('marker') || null];
  if (container === null) {
    if (value !== '' && value !== 'shares' && value !== 'groups')
      throw new ArchipelagoError('invalid-argument', 'For an account, ?readers must be empty, shares or groups.');
    return core.listOpenPaths(context, value || 'all', marker);
  }
  if (value.includes('\0')) throw new core.ObjectError('object-name');
  if (query.has('below')) return core.listOpenPaths(context, { bucket: container, prefix: value }, marker);
  return core.getReaders({ ...context, resource: { account, container, name: null } }, value);
}
