/**
 * The backup job runs one operation on a backup target, as a client of its node's admin API and NBD socket. Neither
 * compression nor a hanging mount can therefore delay the control process.
 */
import { AdminClient } from '../../api/client.ts';
import { releaseBases } from '../../backup/bases.ts';
import type { ClusterContext } from '../../backup/context.ts';
import { createBackup } from '../../backup/create.ts';
import { listBackups } from '../../backup/list.ts';
import { trackProgress } from '../../backup/progress.ts';
import { removeBackups } from '../../backup/remove.ts';
import { restoreBackup, restoreGroup } from '../../backup/restore.ts';
import { INCOMPLETE, initializeTarget, randomId } from '../../backup/target/format.ts';
import { withTarget } from '../../backup/target/target.ts';
import { verifyBackups } from '../../backup/verify.ts';
import { jobServer } from '../../daemon/job/serve.ts';
import { BACKUP_JOB, type BackupOperation, type BackupOperations, classOf } from './methods.ts';
import { checkTarget, explainFailure } from './target-checks.ts';

/** A query must report its error before its HTTP request times out. */
const QUERY_PATIENCE = { retryMs: 10_000, stallMs: 12_000 };

type Operation<Name extends BackupOperation> = (
  call: BackupOperations[Name]['call'],
  context: ClusterContext,
) => Promise<BackupOperations[Name]['result']>;

const OPERATIONS: { [Name in BackupOperation]: Operation<Name> } = {
  prepare: (_, context) => prepare(context),
  list: (_, context) => listBackups(context),
  create: createBackup,
  verify: (call, context) => verifyBackups(call.ids, context),
  // Only a schedule's retention sets `skipsInUse`. It keeps each volume's newest backup, so it has no base to release.
  remove: (call, context) =>
    removeBackups(call.ids, context, call.skipsInUse ? call : { onRemoved: (ids) => releaseBases(ids, context) }),
  restore: restoreBackup,
  restoreGroup,
};

export const serveBackup = jobServer(BACKUP_JOB, async ({ operation, call }, job) => {
  const { clock, signal } = job;
  // A query keeps its priority, because it has a short timeout.
  if (classOf(operation) === 'transfer') job.lowerCpuPriority();
  const client = new AdminClient(call.node.adminSocket, clock);
  const progress = trackProgress((now) => job.notifyProgress('progressed', now));
  // A target with an id is that of a schedule, so its endpoint has worked before.
  const patience = classOf(operation) === 'query' ? QUERY_PATIENCE : { isUnattended: call.target.id !== undefined };
  try {
    return await withTarget(
      call.target.location,
      { ...call.target.access, ...patience, ...progress.transport, clock, signal },
      async (target) => {
        await checkTarget(target, call.target);
        return OPERATIONS[operation](call as never, { target, clock, signal, client, ...progress.context });
      },
    );
  } catch (error) {
    throw explainFailure(error, call);
  }
});

async function prepare({ target }: ClusterContext): Promise<string> {
  const id = await initializeTarget(target);
  const probe = `${INCOMPLETE}/${randomId()}`;
  await target.write(probe, Buffer.from(id));
  await target.remove(probe);
  return id;
}
