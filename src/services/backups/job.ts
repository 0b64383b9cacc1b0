/**
 * The backup job runs one operation on a backup target, as a client of its node's admin API and NBD socket. Neither
 * compression nor a hanging mount can therefore delay the control process.
 */

import { releaseBases } from '../../backup/bases.ts';
import type { ClusterContext } from '../../backup/context.ts';
import { createBackup } from '../../backup/create.ts';
import { updateFindings } from '../../backup/findings.ts';
import { changeKey, initTarget } from '../../backup/init.ts';
import { listBackups } from '../../backup/list.ts';
import { trackProgress } from '../../backup/progress.ts';
import { restoreBackup, restoreGroup } from '../../backup/restore.ts';
import { createSiteBackup } from '../../backup/site/create.ts';
import { restoreSite } from '../../backup/site/restore.ts';
import { removeWithParts } from '../../backup/site/retention.ts';
import { listRuns } from '../../backup/site/runs.ts';
import { verifyBackups } from '../../backup/verify.ts';
import { jobServer } from '../../daemon/job/serve.ts';
import { BACKUP_JOB, type BackupOperation, type BackupOperations, classOf } from './methods.ts';
import { prepareNodeTarget, withNodeTarget } from './node-target.ts';

/** A query must report its error before its HTTP request times out. */
const QUERY_PATIENCE = { retryMs: 10_000, stallMs: 12_000 };

type Operation<Name extends BackupOperation> = (
  call: BackupOperations[Name]['call'],
  context: ClusterContext,
) => Promise<BackupOperations[Name]['result']>;

const OPERATIONS: { [Name in BackupOperation]: Operation<Name> } = {
  init: (_, context) => initTarget(context),
  changeKey: (call, context) => changeKey(call.newKeyFile, context),
  prepare: prepareNodeTarget,
  list: (_, context) => listBackups(context),
  create: createBackup,
  async verify(call, context) {
    const result = await verifyBackups(call.ids, context);
    return call.target.access?.asOf === undefined ? updateFindings(result, context) : result;
  },
  async remove(call, context) {
    const removal = await removeWithParts(call.ids, context, { onRemoved: (ids) => releaseBases(ids, context) });
    return updateFindings(removal, context);
  },
  restore: restoreBackup,
  restoreGroup,
  createSite: createSiteBackup,
  listRuns: (_, context) => listRuns(context),
  restoreSite,
};

export const serveBackup = jobServer(BACKUP_JOB, async ({ operation, call }, job) => {
  const { clock, signal } = job;
  // A query keeps its priority, because it has a short timeout.
  if (classOf(operation) === 'transfer') job.lowerCpuPriority();
  const progress = trackProgress((now) => job.notifyProgress('progressed', now));
  const patience = classOf(operation) === 'query' ? QUERY_PATIENCE : {};
  return withNodeTarget<unknown>(call, { ...patience, ...progress.transport, clock, signal }, (context) =>
    OPERATIONS[operation](call as never, { ...context, ...progress.context }),
  );
});
