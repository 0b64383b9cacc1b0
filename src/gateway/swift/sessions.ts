/** `/v1/session`: signing in and out. A session is a token that its holder can end. */
import * as core from '../../objects/index.ts';
import { type HttpRequest, type HttpResponse, json, split, text } from '../object-http/exchange.ts';
import { readJson } from './astakos.ts';
import { empty, notAllowed, unauthorized } from './responses.ts';

export const SESSION_PATH = '/v1/session';

export async function handleSession(request: HttpRequest, objectCore: core.ObjectCore, token: string | undefined) {
  if (request.method === 'POST') return signIn(request, objectCore);
  if (request.method !== 'DELETE') return notAllowed(['POST', 'DELETE']);
  const { account, user, keyName } = await core.signOut(objectCore, token);
  return { ...empty(204), user: `${account}:${user}`, keyName };
}

async function signIn(request: HttpRequest, objectCore: core.ObjectCore): Promise<HttpResponse> {
  const { user, key } = await readJson(request.body);
  if (typeof user !== 'string' || typeof key !== 'string')
    return text(400, 'The body must be {"user":"ACCOUNT:USER","key":"KEY"}.');
  const [account, name = ''] = split(user, ':');
  const issued = await objectCore.authentication.authenticate(account, name, key, true);
  if (issued === 'busy') return text(503, 'Too many authentication requests are in flight.');
  return issued ? sessionResponse(issued) : unauthorized('unknown', 'The user (ACCOUNT:USER) or the key is wrong.');
}

export function sessionResponse({ token, account, user, keyName, expiresAtMs }: core.IssuedToken): HttpResponse {
  const response = json({ token, account, user, keyName, expiresAt: new Date(expiresAtMs).toISOString() });
  const headers = { ...response.headers, 'cache-control': 'no-store' };
  return { ...response, status: 201, headers, user: `${account}:${user}`, keyName };
}
