/**
 * The containers that their own account has used recently. They need no index call to find their account.
 *
 * A stale entry directs a request to the caller's own account, where it fails with `NoSuchBucket`. The bucket of
 * another account is never remembered, because its name may pass to a third tenant.
 */
import { BoundedMap, type Clock } from '../../../base/index.ts';

const REMEMBERED_MS = 1000;
const MAX_REMEMBERED = 10_000;

export class OwnBuckets {
  private readonly clock: Clock;
  /** By `ACCOUNT/BUCKET`. */
  private readonly untilMs = new BoundedMap<string, number>(MAX_REMEMBERED);

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /** The caller must verify an entry that has expired. */
  find(account: string, bucket: string): 'recent' | 'expired' | null {
    const untilMs = this.untilMs.get(`${account}/${bucket}`);
    if (untilMs === undefined) return null;
    return untilMs > this.clock.nowMs() ? 'recent' : 'expired';
  }

  remember(account: string, bucket: string): void {
    this.untilMs.set(`${account}/${bucket}`, this.clock.nowMs() + REMEMBERED_MS);
  }

  forget(account: string, bucket: string): void {
    this.untilMs.delete(`${account}/${bucket}`);
  }
}
