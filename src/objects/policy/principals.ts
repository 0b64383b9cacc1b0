/** Refuses a new policy that names a user who does not exist. */
import type { Authentication } from '../auth/authentication.ts';
import { InvalidPolicy, quote } from './document.ts';
import type { Policy } from './policy.ts';

/** Checks only the users of the bucket's `account`: the response must not disclose the names in other accounts. */
export async function checkPrincipals({ statements }: Policy, account: string, users: Authentication): Promise<void> {
  for (const principal of new Set(statements.flatMap(({ principals }) => [...principals]))) {
    const [ownAccount, user] = principal.split(':');
    if (ownAccount === account && user !== undefined && (await users.identityOf(account, user)) === null)
      throw new InvalidPolicy(
        `The account ${account} has no user ${quote(user)}. Correct the principal, or create the user first.`,
      );
  }
}
