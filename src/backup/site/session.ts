/** Lists an operation that runs in the CLI as a job of the node, which shows its progress and can cancel it. */

import type { Input } from '../../api/handlers.ts';
import { ArchipelagoError, type ErrorBody } from '../../base/index.ts';
import type { ClusterContext } from '../context.ts';
import { inJob } from '../session.ts';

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
  const { client, target } = context;
  const session = await client.open('beginSiteSession', { body: { kind, target: target.name } });
  // The result does not depend on the job's record.
  const finish = (error: ErrorBody | null) =>
    Promise.allSettled([client.request('finishSiteSession', { id: session.value.id, body: { error } }, FINISH)]);
  // The node ends the session in response to `finish`, which must not replace the cause of a failure.
  let failure: unknown;
  return inJob(session, context, async (inner) => {
    const result = await work(inner).catch(async (error: unknown) => {
      failure = inner.signal.reason ?? error;
      await finish(ArchipelagoError.from(failure, kind).toBody());
      throw failure;
    });
    await finish(result.ok ? null : PARTLY_FAILED);
    return result;
  }).catch((error: unknown) => Promise.reject(failure ?? error));
}
