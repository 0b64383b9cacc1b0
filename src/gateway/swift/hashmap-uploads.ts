/** The requests of an upload by hashmap that have an effect even if the user has no right to their URL. */
import { ArchipelagoError } from '../../base/index.ts';
import * as core from '../../objects/index.ts';
import { conditionValuesOf } from '../object-http/condition-values.ts';
import { firstHeader, type HttpResponse, text } from '../object-http/exchange.ts';
import { handleBlockUpload, isBlockUpload } from './hashmaps.ts';
import type { SwiftRequest } from './parsing.ts';
import { empty, errorResponse } from './responses.ts';

/** The statuses of a hashmap that the client cannot overcome by repeating the request. */
const FINAL_REFUSALS = [400, 401, 403, 404, 412, 413, 422];

interface Caller {
  readonly core: core.ObjectCore;
  readonly identity: core.Identity | null;
  readonly resource: core.Resource;
}

/** Serves posted blocks and aborts. `serve` gets all other requests, and a hashmap that it refuses loses its charge. */
export function withHashmapUploads(
  request: SwiftRequest,
  caller: Caller,
  serve: () => Promise<HttpResponse>,
): Promise<HttpResponse> {
  const { identity, core: objectCore } = caller;
  const { account, container, name } = caller.resource;
  if (identity === null || container === null) return serve();
  if (name === null) return isBlockUpload(request) ? postBlocks(request, caller, identity) : serve();
  if (!request.query.has('hashmap')) return serve();
  const target = { account, container, name };
  if (request.method === 'DELETE') return abort(request, caller, identity, target);
  if (request.method !== 'PUT') return serve();
  return serve().catch(async (error: unknown) => {
    if (error instanceof core.ObjectError && FINAL_REFUSALS.includes(errorResponse(error).status))
      await core.abortOwnHashmap(objectCore, identity, target).catch((failure: unknown) => {
        // The client must get the refusal. The charge then ends with an abort, or expires.
        if (!(failure instanceof ArchipelagoError)) throw failure;
      });
    throw error;
  });
}

/** A member may post blocks in advance only with the right to write anywhere in a container of its own account. */
async function postBlocks(request: SwiftRequest, caller: Caller, identity: core.Identity): Promise<HttpResponse> {
  let mustBeRequested = identity.isMember;
  const isInOwnAccount = caller.resource.account === identity.account;
  if ((identity.isMember && isInOwnAccount) || identity.restriction !== undefined) {
    const context = await tryOpen(request, { ...caller, resource: { ...caller.resource, name: '*' } }, 's3:PutObject');
    mustBeRequested &&= context === null || !isInOwnAccount;
  } else await core.countRequest(caller.core, identity.account);
  const bucket = { account: caller.resource.account, container: caller.resource.container! };
  return handleBlockUpload(request, caller.core, identity, bucket, mustBeRequested);
}

async function abort(
  request: SwiftRequest,
  caller: Caller,
  identity: core.Identity,
  target: core.ObjectContext['resource'],
) {
  if ([...request.query.keys()].some((name) => name !== 'hashmap' && name !== 'format'))
    return text(400, 'A DELETE with ?hashmap aborts an upload, and takes no other parameters.');
  await core.abortHashmaps(caller.core, identity, target, await tryOpen(request, caller, 's3:AbortMultipartUpload'));
  return empty(204);
}

/** Returns null if the permission is denied to the user. Throws if the key's restriction excludes it. */
async function tryOpen(request: SwiftRequest, caller: Caller, permission: core.Permission) {
  const credentials = { token: undefined, isSignedWith: null, referer: firstHeader(request.headers, 'referer') };
  const conditionValues = conditionValuesOf(request, request.query);
  const opening = { action: 'write', permission, conditionValues, resource: caller.resource, mayDefer: false } as const;
  try {
    return await core.openRequest(caller.core, credentials, caller.identity, opening);
  } catch (error) {
    if (error instanceof core.ObjectError && error.reason === 'forbidden') return null;
    throw error;
  }
}
