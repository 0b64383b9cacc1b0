/** Resets the user's account after a leak. The client chooses the new key, because the response may get lost. */
import { type AccountReset, ArchipelagoError } from '../base/index.ts';
import { credentialsOf } from './credentials.ts';
import { expectStatus, jsonOf } from './responses.ts';
import { type ClientSession, type SessionOptions, withSession } from './session.ts';

const SUBJECT = 'cannot reset the account';
/** The gateway sends these only before it changes anything. */
const REFUSALS = [400, 401, 403, 409, 501];

export function requireReset({ info, authUrl }: ClientSession): void {
  if (info.account_reset !== undefined) return;
  throw new ArchipelagoError('unsupported-version', `the gateway at ${authUrl.origin} cannot reset an account`, {
    hint: 'ask the operator to replace the keys with `archipelago account key`',
  });
}

/** `options` are those of the session. If the outcome stays unknown, the error has the key. */
export async function resetAccount(
  session: ClientSession,
  key: string,
  options: SessionOptions,
): Promise<AccountReset> {
  const body = Buffer.from(JSON.stringify({ confirm: session.account, key }));
  let isRefused = false;
  async function send(current: ClientSession): Promise<AccountReset> {
    const response = await current.sendToRoute('reset', { method: 'POST', body, retries: 0 });
    isRefused = REFUSALS.includes(response.status) && !response.isRetry;
    return jsonOf(SUBJECT, expectStatus(SUBJECT, response, 200)) as AccountReset;
  }
  try {
    return await send(session);
  } catch (error) {
    if (isRefused) throw error;
    const credentials = { ...credentialsOf(options.environment), key };
    return withSession({ ...options, credentials }, send).catch((cause: unknown) => {
      const { code, message } = ArchipelagoError.from(error, SUBJECT);
      throw new ArchipelagoError(code, `the reset may have begun, but is not confirmed: ${message}`, {
        hint: `repeat the command; if your key no longer works, use ST_KEY=${key}`,
        cause,
      });
    });
  }
}
