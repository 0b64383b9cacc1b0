/** Verifies that a volume acknowledges no flush after a failed sync. Does not verify what a flush makes durable. */
import { Violation } from './checker.ts';

export function checkFlushFails(failedBefore: boolean, flushed: boolean): void {
  if (failedBefore && flushed)
    throw new Violation('no-flush-after-failure', 'a flush succeeds after the volume has failed');
}
