/** `POST CONTAINER?move=check|begin|trash|finish`: the requests around the moves of a folder's objects. */
import { ArchipelagoError } from '../../base/index.ts';
import * as core from '../../objects/index.ts';
import { type HttpResponse, json } from '../object-http/exchange.ts';
import { readJson } from './astakos.ts';
import type { SwiftRequest } from './parsing.ts';
import { errorResponse } from './responses.ts';

export const MAX_CHECKED = 500;

export const isMoveRequest = ({ method, query }: SwiftRequest, { container, name }: core.Resource): boolean =>
  method === 'POST' && query.has('move') && query.size === 1 && container !== null && name === null;

/** A recipient can send these requests, which authorize each name. No other handler may get them. */
export const isMoveCheck = (request: SwiftRequest, resource: core.Resource): boolean =>
  (isMoveRequest(request, resource) && ['check', 'trash'].includes(request.query.get('move')!)) ||
  (request.method === 'POST' && resource.container !== null && String(request.query) === 'shares=check');

export const isName = (value: unknown): value is string => typeof value === 'string' && !/[\0\p{Cs}]/u.test(value);

export const isContainerName = (value: unknown): value is string =>
  isName(value) && value !== '' && Buffer.byteLength(value) <= core.MAX_CONTAINER_BYTES;

const isRename = (value: unknown): value is [string, string] =>
  Array.isArray(value) && value.length === 2 && value.every((name) => isName(name) && name !== '');

const invalid = (message: string) => new ArchipelagoError('invalid-argument', message);

export async function handleMove(request: SwiftRequest, context: core.ContainerContext): Promise<HttpResponse> {
  if (context.principal.identity === null) throw new core.ObjectError('unauthenticated', context.resource.account);
  const phase = request.query.get('move');
  const body = await readJson(core.whileAuthorized(context, request.body));
  const { bucket = context.resource.container, names, from, to, expose = false } = body;
  if (!isContainerName(bucket)) throw invalid('"bucket" must be the name of the destination\'s container.');
  if (phase === 'check') {
    if (!Array.isArray(names) || names.length > MAX_CHECKED || !names.every(isRename))
      throw invalid(`"names" must be a list of up to ${MAX_CHECKED} pairs of an old and a new name.`);
    return json({ exposures: await core.findExposures(context, bucket, names) });
  }
  if (phase !== 'begin' && phase !== 'trash' && phase !== 'finish')
    throw invalid('?move must be check, begin, trash or finish.');
  if (!isName(from) || !isName(to) || typeof expose !== 'boolean')
    throw invalid('"from" and "to" must be the names of folders, and "expose" true or false.');
  if (phase === 'trash') {
    if (bucket !== context.resource.container) throw invalid('The trash moves only within its bucket.');
    await core.moveTrash(context, { from: from.replace(/[^/]$/, '$&/'), to: to.replace(/[^/]$/, '$&/') });
    return json({});
  }
  const target = { container: bucket, name: to.replace(/\/$/, '') };
  const result = await core.moveShares(context, from.replace(/\/$/, ''), target, { phase, allowsExposure: expose });
  if (!('refused' in result)) return json({ done: result.isDone, paths: result.paths });
  const response = errorResponse(new core.ObjectError(result.refused));
  return { ...response, headers: { ...response.headers, 'x-move-path': encodeURI(result.path) } };
}
