/** The admin API of this node: the handlers of all resources. */

import type { AdminHandlers } from '../../../api/handlers.ts';
import type { JobTable } from '../../../gateway/admin/job-table.ts';
import { eventHandlers, type NodeEvents } from '../events/events.ts';
import { indexHandlers } from '../jobs/index-maintenance.ts';
import { accessHandlers } from './access.ts';
import { guardAccounts } from './account-guard.ts';
import { type AccountOptions, accountHandlers } from './accounts.ts';
import { auditHandlers } from './audit.ts';
import { backupSessionHandlers } from './backup-sessions.ts';
import { backupHandlers } from './backups.ts';
import { type CloneOptions, cloneHandlers } from './clones.ts';
import { type ClusterOptions, clusterHandlers } from './cluster.ts';
import type { ClusterAccess } from './cluster-access.ts';
import type { ExportSnapshots } from './export-snapshots.ts';
import { type GcOptions, gcHandlers } from './gc.ts';
import { groupSnapshotHandlers } from './group-snapshots.ts';
import { Imports } from './imports.ts';
import { ioLimitHandlers } from './io-limits.ts';
import { jobHandlers } from './jobs.ts';
import { loadHandlers } from './load.ts';
import { lockHandlers } from './locks.ts';
import { type ScheduleOptions, scheduleHandlers } from './schedules.ts';
import { scrubHandlers } from './scrub.ts';
import { tokenHandlers } from './tokens.ts';
import { trashHandlers } from './trash.ts';
import { usageHandlers } from './usage.ts';
import { volumeHandlers } from './volumes.ts';

export interface AdminOptions extends AccountOptions, CloneOptions, ClusterOptions, GcOptions, ScheduleOptions {
  readonly exports: ExportSnapshots;
  readonly jobs: JobTable;
  readonly events: NodeEvents;
}

export function adminHandlers(cluster: ClusterAccess, options: AdminOptions): AdminHandlers {
  const imports = new Imports(cluster, options.config);
  return {
    ...guardAccounts(cluster, { ...volumeHandlers(cluster, options.config), ...cloneHandlers(cluster, options) }),
    ...lockHandlers(cluster),
    ...loadHandlers(cluster),
    ...groupSnapshotHandlers(cluster),
    ...ioLimitHandlers(cluster),
    beginImport: ({ body }) => imports.begin(body),
    finishImport: ({ name }) => imports.finish(name),
    beginExport: ({ body }, { signal }) => options.exports.begin(body, signal),
    ...backupSessionHandlers(cluster, options.config, imports),
    ...trashHandlers(cluster),
    ...usageHandlers(cluster, options.config),
    ...gcHandlers(cluster, options),
    ...jobHandlers(cluster, options.jobs),
    ...indexHandlers(cluster),
    ...eventHandlers(options.events),
    ...backupHandlers(options.backupProcesses),
    ...scheduleHandlers(cluster, options),
    ...scrubHandlers(cluster, options.config),
    ...clusterHandlers(cluster, options),
    ...accessHandlers(cluster, options),
    ...accountHandlers(cluster, options),
    ...tokenHandlers(cluster, options),
    ...auditHandlers(cluster),
  };
}
