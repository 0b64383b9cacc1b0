/** Resets the user's account after a leak. The client chooses the new key, because the response may get lost. */
import { type AccountReset, ArchipelagoError, type CallerDescription } from '../base/index.ts';
import { credentialsOf } from './credentials.ts';
import { ignoreCodes } from './failures.ts';
import { expectStatus, jsonOf } from './responses.ts';
import { type ClientSession, type SessionOptions, withSession } from './session.ts';

const SUBJECT = 'cannot reset the account';
/** The gateway sends these only before it changes anything. */
const REFUSALS = [400, 401, 403, 409];

/** Refuses what the gateway would refuse, before the user confirms the reset and sees a new key. */
export async function requireReset(session: ClientSession): Promise<void> {
  const { user } = session;
  // The holder of a leaked key can use up the request rate, which must neither stop nor delay the reset.
  const response = await session.sendToRoute('whoami', { method: 'GET', retries: 0 }).catch(ignoreCodes('unavailable'));
  if (response?.status !== 200) return;
  const { role, key } = jsonOf(SUBJECT, response) as CallerDescription;
  const isRestricted = key.readOnly || key.bucket !== null || key.expiresAt !== null;
  if (role !== 'member' && !isRestricted) return;
  const cause = role === 'member' ? `${user} is not an account admin` : `the key '${key.name}' is restricted`;
  throw new ArchipelagoError('forbidden', `${SUBJECT}: ${cause}`, {
    hint: "use an account admin's unrestricted key, or ask the operator",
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
    const { code, message, hint } = ArchipelagoError.from(error, SUBJECT);
    if (isRefused)
      throw new ArchipelagoError(code, message, {
        hint: [hint, 'this command has changed no key'].filter(Boolean).join('; '),
        cause: error,
      });
    const credentials = { ...credentialsOf(options.environment), key };
    return withSession({ ...options, credentials }, send).catch((cause: unknown) => {
      throw new ArchipelagoError(code, `the reset may have begun, but is not confirmed: ${message}`, {
        hint: `repeat the command; if your key no longer works, use ST_KEY=${key}`,
        cause,
      });
    });
  }
}
