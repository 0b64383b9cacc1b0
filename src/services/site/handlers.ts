/** The handlers for site backups and restores. */
import type { AdminHandlers } from '../../api/handlers.ts';
import { onAbort, startJob } from '../../api/jobs/job.ts';
import { randomId } from '../../backup/target/format.ts';
import { ArchipelagoError, type ErrorBody } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { AccountOptions } from '../accounts/handlers.ts';
import type { BackupProcesses } from '../backups/processes.ts';
import { accountRestoreHandlers } from './accounts.ts';
import { confirmationHandlers } from './confirmation.ts';
import { copyHandlers } from './copies.ts';
import { descriptionHandlers } from './description.ts';
import { settingHandlers } from './settings.ts';

export function siteHandlers(cluster: ClusterAccess, options: AccountOptions, backups: BackupProcesses) {
  return {
    ...descriptionHandlers(cluster, options),
    ...accountRestoreHandlers(cluster, options),
    ...copyHandlers(cluster, options),
    ...settingHandlers(cluster, backups),
    ...confirmationHandlers(cluster, options),
    ...sessionHandlers(),
  } satisfies Partial<AdminHandlers>;
}

/** A session is the job of an operation that runs in the CLI. The limit on jobs bounds their number. */
function sessionHandlers() {
  const open = new Map<string, (error: ErrorBody | null) => void>();
  return {
    async beginSiteSession({ body: { kind, target } }, { signal: connection }) {
      const id = randomId();
      const { promise, resolve, reject } = Promise.withResolvers<void>();
      open.set(id, (error) => (error === null ? resolve() : reject(ArchipelagoError.fromBody(error))));
      const job = startJob(kind, target, ({ signal }) => {
        onAbort(connection, () =>
          reject(new ArchipelagoError('unavailable', 'the client disconnected before the end')),
        );
        onAbort(signal, () => reject(signal.reason));
        return promise.finally(() => open.delete(id));
      });
      return { value: { id }, job };
    },
    async finishSiteSession({ id, body }) {
      open.get(id)?.(body.error);
      return { id };
    },
  } satisfies Partial<AdminHandlers>;
}
