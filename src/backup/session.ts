/** Connects a backup or a restore to its job on the node, and to its NBD export. */
import type { AdminClient, AdminStream } from '../api/client/client.ts';
import { TransferJob, type TransferProgress } from '../api/client/transfer-job.ts';
import { NbdClient } from '../nbd/client.ts';
import type { ClusterContext } from './context.ts';
import { reportOutages } from './outages.ts';

const CLEANUP_MS = 5000;

export interface JobContext extends ClusterContext {
  readonly job: TransferJob;
}

/** Closes the session afterwards. The signal of `work` also aborts when the job is cancelled or the node stops. */
export async function inJob<Result>(
  session: AdminStream<unknown>,
  context: ClusterContext,
  work: (context: JobContext) => Promise<Result>,
): Promise<Result> {
  const signal = AbortSignal.any([context.signal, session.lost]);
  const job = new TransferJob(context.client, context.clock, session);
  const onProgress = (progress: TransferProgress) => {
    job.update(progress);
    context.onProgress?.(progress);
  };
  try {
    const inner = { ...context, signal, onProgress, job };
    return await reportOutages(work(inner), job, inner);
  } catch (error) {
    signal.throwIfAborted();
    // A cancellation closes the NBD connection before it ends the session. The report then throws the real cause.
    await job.report(false);
    throw error;
  } finally {
    job.stop();
    session.close();
  }
}

/** Like `inJob`, with a connection to the session's export. */
export function inSession<Result>(
  session: AdminStream<{ uri: string }>,
  outer: ClusterContext,
  work: (context: JobContext & { readonly disk: NbdClient }) => Promise<Result>,
): Promise<Result> {
  return inJob(session, outer, async (context) => {
    const disk = await NbdClient.connect(session.value.uri, { signal: context.signal });
    return work({ ...context, disk }).finally(() => disk.close());
  });
}

/** Waits briefly for the job of a closed session, which ends when the node has cleaned up. Never rejects. */
export async function awaitCleanup(client: AdminClient, { jobId }: AdminStream<unknown>): Promise<void> {
  const wait = { id: jobId!, query: { waitMs: CLEANUP_MS } };
  await Promise.allSettled([client.request('jobInfo', wait, { timeoutMs: CLEANUP_MS })]);
}
