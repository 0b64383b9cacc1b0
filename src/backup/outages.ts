/**
 * Lets an operation end while its requests wait for the target. The abandoned work continues until the transport
 * closes. That is safe, because the protocol allows any process to pause or die.
 */
import type { TransferJob } from '../api/client/transfer-job.ts';
import { pause } from '../base/index.ts';
import type { TargetContext } from './context.ts';

const POLL_MS = 500;

/** Reports each outage to the job, and abandons `work` if the context's signal aborts during one. */
export async function reportOutages<Result>(work: Promise<Result>, job: TransferJob, context: TargetContext) {
  for await (const problem of pollOutage(work, context)) {
    if (problem !== undefined) context.signal.throwIfAborted();
    job.setWaiting(problem);
  }
  return work;
}

/** Waits for optional work, but not through an outage. Never rejects. */
export async function settleUnlessOutage(work: Promise<unknown>, context: TargetContext): Promise<void> {
  for await (const problem of pollOutage(work, context)) if (problem !== undefined) return;
}

/** Ends when `work` has settled. */
async function* pollOutage(work: Promise<unknown>, { clock, outage }: TargetContext) {
  const settled = new AbortController();
  const end = Promise.allSettled([work]).then(() => settled.abort());
  if (outage === undefined) return await end;
  const wait = () => pause(clock, POLL_MS, settled.signal);
  for (await wait(); !settled.signal.aborted; await wait()) yield outage();
}
