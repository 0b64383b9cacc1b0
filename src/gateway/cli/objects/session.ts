/** What the commands share that are clients of the object gateway. */
import type { Clock } from '../../../base/index.ts';
import type { ClientSession } from '../../../object-client/session.ts';

export const CREDENTIALS =
  'The command connects to the object gateway, with the credentials in $ST_AUTH, $ST_USER and $ST_KEY.';

export async function connected<Result>(
  clock: Clock,
  work: (session: ClientSession) => Promise<Result>,
  signal = new AbortController().signal,
): Promise<Result> {
  const { withSession } = await import('../../../object-client/session.ts');
  return withSession({ environment: process.env, clock, signal }, work);
}
