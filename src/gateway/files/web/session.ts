/** The user's session. It survives a reload, and all open tabs share it. */
import { signal } from '@preact/signals';
import type { CallerDescription } from '../../../base/portable.ts';
import { type GatewayInfo, utf8 } from '../../../object-client/protocol.ts';
import { expectStatus, jsonOf } from '../../../object-client/responses.ts';
import { replaceFragment } from '../../web/router.ts';
import { storedSignal } from '../../web/storage.ts';
import { send } from './http.ts';
import { shareToken } from './tab-token.ts';

interface PageSession extends CallerDescription {
  readonly token: string;
  readonly info: GatewayInfo;
}

const SUBJECT = 'cannot sign in';
/** The user waits for these requests. */
const LIMITS = { retries: 4, idleTimeoutMs: 10_000 };

export const storedToken = shareToken();
/** Set after a sign-out, so that the provider's own session does not admit the next person at this browser. */
export const mustReauthenticate = storedSignal('archipelago.files.reauthenticate');
/** Null until the gateway has accepted the token. */
export const session = signal<PageSession | null>(null);
/** The error that keeps the stored token from being checked. */
export const resumeFailure = signal<unknown>(null);
/** Says why the user sees the sign-in page again. */
export const endNotice = signal<string | null>(null);

/** `user` is ACCOUNT:USER. */
export async function signIn(user: string, key: string): Promise<void> {
  const [headers, body] = [{ 'content-type': 'application/json' }, utf8(JSON.stringify({ user, key }))];
  const response = await send('./v1/session', { method: 'POST', headers, body, ...LIMITS });
  if (response.status === 401) throw new Error('the user or the key is wrong');
  await startSession((jsonOf(SUBJECT, expectStatus(SUBJECT, response, 201)) as { token: string }).token);
}

export async function startSession(token: string): Promise<void> {
  const started = await describeSession(token);
  if (started === null) throw new Error('the session has ended already: sign in again');
  [session.value, storedToken.value, endNotice.value] = [started, token, null];
}

/** Adopts the stored token, which an earlier load or another tab has set. */
export async function resumeSession(): Promise<void> {
  const token = storedToken.value;
  if (token === session.value?.token) return;
  [session.value, resumeFailure.value] = [null, null];
  if (token === null) return;
  try {
    const resumed = await describeSession(token);
    if (resumed === null) expireSession(token);
    else if (storedToken.value === token) session.value = resumed;
  } catch (error) {
    if (storedToken.value === token) resumeFailure.value = error;
  }
}

/** Returns null if the gateway rejects the token. */
async function describeSession(token: string): Promise<PageSession | null> {
  const request = { method: 'GET', headers: { 'x-auth-token': token }, ...LIMITS } as const;
  const responses = await Promise.all([send('./v1/whoami', request), send('./info', request)]);
  if (responses[0].status === 401) return null;
  const [caller, info] = responses.map((response) => jsonOf(SUBJECT, expectStatus(SUBJECT, response, 200)));
  return { ...(caller as CallerDescription), token, info: info as GatewayInfo };
}

/** A late response for an earlier token must not end the current session. */
export function expireSession(token: string): void {
  if (storedToken.value !== token) return;
  [endNotice.value, storedToken.value] = ['Your session has ended. Sign in again to continue.', null];
}

/** The browser discards the token even if no node can be reached. */
export async function signOut(): Promise<void> {
  mustReauthenticate.value = 'true';
  const headers = { 'x-auth-token': storedToken.value ?? '' };
  // The notice reports a failure.
  const response = await send('./v1/session', { method: 'DELETE', headers, ...LIMITS }).catch(() => null);
  endNotice.value = [204, 401].includes(response?.status ?? 0)
    ? null
    : 'This browser is signed out, but the server has not confirmed it. The session expires within a day.';
  storedToken.value = null;
  replaceFragment('/');
}
