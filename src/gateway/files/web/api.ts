/** The object API with the rights of the signed-in user. */
import { computed, type ReadonlySignal, signal } from '@preact/signals';
import { ArchipelagoError, type CallerDescription } from '../../../base/portable.ts';
import type { RouteRequest, Session } from '../../../object-client/protocol.ts';
import { send, urlOf } from './http.ts';
import { expireSession, session } from './session.ts';

export const caller: ReadonlySignal<CallerDescription | null> = session;

const retriedRequests = signal(0);
export const isRetrying = computed(() => retriedRequests.value > 0);

/** Returns whether the user is an admin of the account, by default of their own. The key may still be restricted. */
export function isAdmin(account = caller.value?.account): boolean {
  return caller.value?.role === 'operator' || (caller.value?.role === 'owner' && account === caller.value.account);
}

export function isRestrictedKey(): boolean {
  const key = caller.value?.key;
  return key === undefined || key.readOnly || key.bucket !== null || key.expiresAt !== null;
}

/** The client is bound to the current session, so that work in progress never continues as another user. */
export function client(signal?: AbortSignal): Session {
  const own = session.peek();
  if (own === null) throw signedOutError();
  const { token, account, user, key, info } = own;
  const sendTo = async (url: string, request: RouteRequest) => {
    if (session.peek()?.token !== token) throw signedOutError();
    const headers = { ...request.headers, 'x-auth-token': token };
    const response = await send(url, { ...request, headers }, { signal, onRetrying });
    if (response.status === 401) expireSession(token);
    return response;
  };
  return {
    account,
    user: `${account}:${user}`,
    keyName: key.name,
    info,
    maxHashes: info.pithos.max_hashes,
    send: (request) => sendTo(urlOf(request), request),
    sendToRoute: (route, request) => sendTo(`./v1/${route}`, request),
  };
}

function onRetrying(change: number): void {
  retriedRequests.value += change;
}

const signedOutError = () => new ArchipelagoError('unavailable', 'your session has ended', { hint: 'sign in again' });
