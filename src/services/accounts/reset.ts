/**
 * The part of `account reset` that follows the end of the keys (ADR 58). It calls the object index directly, so no
 * policy, rate limit or disconnected client stops it. It never throws, because its caller must still deliver the key.
 */
import { ArchipelagoError, type Clock, type Log, type ResetReport, supports } from '../../base/index.ts';
import { type IndexCaller, objectCalls, ReaderSurvey } from '../../objects/control-process.ts';
import type { Registry } from '../../registry/index.ts';
import { AccessReview } from './review.ts';
import { deleteTemporaryUrlKeys, forEachBucket } from './url-keys.ts';

interface ResetParts {
  readonly registry: Pick<Registry, 'usersOf' | 'table' | 'awaitsAdoption' | 'level' | 'user' | 'hasUsers'>;
  readonly clock: Clock;
  readonly log: Log;
}

/** No gateway may still accept an old key. `admin` is the user with the new one. */
export async function finishReset(
  { registry, clock, log }: ResetParts,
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
    const dropEnded = () => attempt('a restore could bring shares back', () => dropEndedAccess(files, account));
    await dropEnded();
    await attempt('the list to review is incomplete', () =>
      review.addStored(surveyOf(registry, clock, files, account)),
    );
    // A recipient may have deleted a shared path before the review reached it.
    await dropEnded();
  }
  return { ended, unfinished, ...review.result() };
}

/** No list shows the shares of deleted paths, so they must not return with a restore. What they hid stays hidden. */
function dropEndedAccess(files: IndexCaller, account: string): Promise<void> {
  const revocation = { read: 'all', write: [], endsLinks: true } as const;
  return forEachBucket(files, account, async (container, { hasShares }) => {
    if (hasShares) await files('revokeEnded', { account, container, name: '', revocation });
  });
}

function surveyOf(registry: ResetParts['registry'], clock: Clock, files: IndexCaller, account: string): ReaderSurvey {
  const exists = ([name, user]: string[]) =>
    user === undefined ? registry.hasUsers(name!) : registry.user(name!, user) !== null;
  return new ReaderSurvey({
    index: objectCalls(files),
    account,
    wallMs: clock.wallMs(),
    hasAdminShares: supports(registry.level, 'adminShares'),
    findAbsent: async (names) => names.filter((name) => !exists(name.split(':'))),
  });
}
