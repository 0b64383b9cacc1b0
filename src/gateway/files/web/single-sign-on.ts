/** The browser's part of single sign-on. An attempt's secret stays in its tab, so no link can sign a visitor in. */
import { signal } from '@preact/signals';
import { utf8 } from '../../../object-client/protocol.ts';
import { expectStatus, headerOf, jsonOf } from '../../../object-client/responses.ts';
import { replaceFragment } from '../../web/router.ts';
import { send } from './http.ts';
import { mustReauthenticate, startSession } from './session.ts';

const SUBJECT = 'cannot sign in';
const ATTEMPT = 'archipelago.files.sign-on';
/** The gateway may wait for several requests to the provider. */
const IDLE_TIMEOUT_MS = 60_000;

export const isFinishingSignOn = signal(false);
/** Why the last sign-in has failed, with the provider or with a key. */
export const signInFailure = signal<unknown>(null);

/** The person has no user, and needs `subject` to ask for one. */
export class NotLinkedError extends Error {
  readonly subject: string;

  constructor(message: string, subject: string) {
    super(message);
    this.subject = subject;
  }
}

/** Returns null if the node has no single sign-on. */
export async function fetchProviderLabel(): Promise<string | null> {
  const response = expectStatus(SUBJECT, await send('./info', { method: 'GET', headers: {} }), 200);
  return (jsonOf(SUBJECT, response) as { files: { oidc?: { label: string } } }).files.oidc?.label ?? null;
}

export async function startSignOn(): Promise<void> {
  const reauthenticate = mustReauthenticate.value !== null;
  signInFailure.value = null;
  try {
    const { url, secret } = await post<{ url: string; secret: string }>('start', { reauthenticate });
    sessionStorage.setItem(ATTEMPT, JSON.stringify({ secret, route: location.hash.slice(1) }));
    location.assign(url);
  } catch (error) {
    signInFailure.value = error;
  }
}

/** Does nothing unless the provider has sent the browser here. */
export async function finishSignOn(): Promise<void> {
  const query = location.search;
  if (!new URLSearchParams(query).has('state')) return;
  history.replaceState(null, '', location.pathname);
  isFinishingSignOn.value = true;
  try {
    const attempt: { secret: string; route: string } | null = JSON.parse(sessionStorage.getItem(ATTEMPT) ?? 'null');
    sessionStorage.removeItem(ATTEMPT);
    if (attempt === null) throw new Error('This sign-in was not started in this tab. Sign in again.');
    replaceFragment(attempt.route || '/');
    // After a refusal, the person may want to use another identity.
    mustReauthenticate.value = 'true';
    await startSession((await post<{ token: string }>('finish', { secret: attempt.secret, query })).token);
    mustReauthenticate.value = null;
  } catch (error) {
    signInFailure.value = error;
  }
  isFinishingSignOn.value = false;
}

/** It sends no retry, because the provider accepts a code only once. */
async function post<Result>(step: 'start' | 'finish', fields: object): Promise<Result> {
  const [headers, body] = [{ 'content-type': 'application/json' }, utf8(JSON.stringify(fields))];
  const response = await send(`./v1/oidc/${step}`, {
    method: 'POST',
    headers,
    body,
    retries: 0,
    idleTimeoutMs: IDLE_TIMEOUT_MS,
  });
  const code = headerOf(response, 'x-error-code');
  if (!code) return jsonOf(SUBJECT, expectStatus(SUBJECT, response, 200, 201)) as Result;
  const [message = '', subject = ''] = new TextDecoder().decode(response.body ?? undefined).split('\n');
  throw code === 'not-linked' ? new NotLinkedError(message, subject) : new Error(message);
}
