/** Lists an operation that runs in the CLI as a job of the node, which shows its progress and can cancel it. */
import type { Input } from '../../api/handlers.ts';
import { TransferJob, type TransferProgress } from '../../api/transfer-job.ts';
import { ArchipelagoError, type ErrorBody } from '../../base/index.ts';
import type { ClusterContext } from '../context.ts';
import { reportOutages } from '../outages.ts';
import { hasCode } from '../target/errors.ts';

const FINISH = { timeoutMs: 5000 };
const PARTLY_FAILED: ErrorBody = {
  code: 'conflict',
  message: 'some items have failed',
  hint: "see the command's output",
};

export async function asJob<Result extends { ok: boolean }>(
  kind: Input<'beginSiteSession'>['body']['kind'],
  context: ClusterContext,
  work: (context: ClusterContext) => Promise<Result>,
): Promise<Result> {
  const { client, clock, target } = context;
  const session = await client
    .open('beginSiteSession', { body: { kind, target: target.name } })
    .catch((error: unknown) => {
      // A node of version 0.4.0 lacks the route, but can back up its volumes.
      if (hasCode(error, 'not-found')) return null;
      throw error;
    });
  if (session === null) return work(context);
  const job = new TransferJob(client, clock, session);
  const signal = AbortSignal.any([context.signal, session.lost]);
  const onProgress = (progress: TransferProgress) => {
    job.update(progress);
    context.onProgress?.(progress);
  };
  let error: ErrorBody | null = null;
  try {
    const inner = { ...context, signal, onProgress };
    const result = await reportOutages(work(inner), job, inner);
    if (!result.ok) error = PARTLY_FAILED;
    return result;
  } catch (cause) {
    error = ArchipelagoError.from(cause, kind).toBody();
    signal.throwIfAborted();
    throw cause;
  } finally {
    job.stop();
    // The result does not depend on the job's record.
    await Promise.allSettled([client.request('finishSiteSession', { id: session.value.id, body: { error } }, FINISH)]);
    session.close();
  }
}
