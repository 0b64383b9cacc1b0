/** Connects a backup or a restore to its job on the node, and to its NBD export. */
import { type AdminStream, olderNode } from '../api/client.ts';
import { TransferJob, type TransferProgress } from '../api/transfer-job.ts';
import { NbdClient } from '../nbd/client.ts';
import type { ClusterContext } from './context.ts';
import { hasCode } from './target/errors.ts';

export interface SessionContext extends ClusterContext {
  readonly disk: NbdClient;
  readonly job: TransferJob;
}

/** Closes the session afterwards. The signal of `work` also aborts when the job is cancelled or the node stops. */
export async function inSession<Result>(
  session: AdminStream<{ uri: string }>,
  context: ClusterContext,
  work: (context: SessionContext) => Promise<Result>,
): Promise<Result> {
  const signal = AbortSignal.any([context.signal, session.lost]);
  const job = new TransferJob(context.client, context.clock, session);
  const onProgress = (progress: TransferProgress) => {
    job.update(progress);
    context.onProgress?.(progress);
  };
  try {
    const disk = await NbdClient.connect(session.value.uri, { signal });
    return await work({ ...context, signal, onProgress, disk, job }).finally(() => disk.close());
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

/** Explains the failure to open a session on a node that lacks the route. */
export function refuseOlderNode(error: unknown): never {
  throw hasCode(error, 'not-found') && error.message.includes('/v1/') ? olderNode() : error;
}
