/** Keeps the failure of one item with that item, in background work that visits many. */
import { ArchipelagoError, type ErrorCode } from '../base/index.ts';

/** These concern the store or the cluster, so the next item would fail too. One unreadable page is `corrupt`. */
const SHARED_CODES: readonly ErrorCode[] = [
  'unavailable',
  'timeout',
  'stale-epoch',
  'cancelled',
  'no-space',
  'io-error',
];

/** Includes a failed assertion: an index step changes nothing before it has ended, and may have read a wrong count. */
export function isItemError(error: unknown): boolean {
  return !SHARED_CODES.includes(ArchipelagoError.from(error, '').code);
}

/** Runs the work on one item. After an error of that item, it returns the result of `skip`, which must report it. */
export async function isolate<Result>(
  work: () => Result | Promise<Result>,
  skip: (error: ArchipelagoError) => Result | Promise<Result>,
): Promise<Result> {
  try {
    return await work();
  } catch (error) {
    if (!isItemError(error)) throw error;
    return skip(ArchipelagoError.from(error, 'unexpected error'));
  }
}
