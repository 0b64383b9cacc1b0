/**
 * The part of `account reset` that follows the end of the keys (ADR 58). It calls the object index directly, so no
 * policy, rate limit or disconnected client stops it. It never throws, because its caller must still deliver the key.
 */
import { ArchipelagoError, type Log, type ResetReport } from '../../base/index.ts';
import type { IndexCaller } from '../../objects/index.ts';
import type { Registry } from '../../registry/index.ts';
import { AccessReview } from './review.ts';
import { deleteTemporaryUrlKeys } from './url-keys.ts';

interface ResetParts {
  readonly registry: Pick<Registry, 'usersOf' | 'table' | 'awaitsAdoption'>;
  readonly log: Log;
}

/** No gateway may still accept an old key. `admin` is the user with the new one. */
export async function finishReset(
  { registry, log }: ResetParts,
  files: IndexCaller,
  account: string,
  admin: string,
): Promise<ResetReport> {
  const ended = { temporaryUrlKeys: 0, links: 0 };
  const unfinished: string[] = [];
  const review = new AccessReview(files, account);
  /** The message of an error may name hosts and paths, so a tenant gets only its code. */
  const attempt = (consequence: string, step: () => Promise<unknown>) =>
    step().catch((error: unknown) => {
      const { code, message } = ArchipelagoError.from(error, 'resetting an account');
      log.warn({ account, code, error: message }, 'a step of an account reset has failed');
      unfinished.push(`${consequence} (${code})`);
    });
  const mark = () => files('markAccessReset', { account });
  review.addUsers(registry.usersOf(account).filter(({ name }) => name !== admin));
  if (registry.awaitsAdoption)
    unfinished.push('links and temporary URLs may return with `gc adopt`, which must run first');
  // A request would create the index.
  if (registry.table() !== null) {
    await attempt('requests in flight may still create access', mark);
    await attempt('temporary URLs may still work', async () => {
      ended.temporaryUrlKeys = await deleteTemporaryUrlKeys(files, account);
    });
    await attempt('public links may still work', async () => {
      for (let count: number | null = 0; count !== null; count = await files('revokeLinks', { account }))
        ended.links += count;
    });
    // A backup that has begun since the first mark may have what was just removed.
    await attempt('a restore could bring links back', mark);
    await attempt('the list to review is incomplete', () => review.addStored());
  }
  return { ended, unfinished, ...review.result() };
}
