/**
 * Which budget a request uses. It is counted only after its credentials have been verified, so that no client can use
 * up the budget of an account by naming it.
 */
import type { AccountRateLimiter } from '../auth/rate-limit.ts';
import { ObjectError } from './types.ts';

interface LimitedCore {
  readonly rateLimiter?: AccountRateLimiter | undefined;
}

/** For a request by a user of the account, or with a temporary URL of it. Must be called once for each request. */
export async function countRequest({ rateLimiter }: LimitedCore, account: string): Promise<void> {
  if (rateLimiter !== undefined && !(await rateLimiter.admit(account))) throw new ObjectError('rate-limited');
}

/** For a request without credentials that the account allows. All of them share a second budget. */
export function countAnonymousRequest(core: LimitedCore, account: string): Promise<void> {
  // No account has a slash in its name.
  return countRequest(core, `${account}/anonymous`);
}
