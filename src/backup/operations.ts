/**
 * The operations on a backup target. The CLI and the job process of a node run the same entries, and each entry loads
 * its engine on use. The names are fixed, because a control process may start the job process of the next version.
 */
import type { OperationId, Output } from '../api/admin.ts';
import type { ObjectListingRequest } from '../api/backups/backed-up-objects.ts';
import type { SiteBackupRequest, SiteRestoreRequest } from '../api/backups/site.ts';
import type { AdminClient } from '../api/client/client.ts';
import type { ClusterContext, TargetContext } from './context.ts';
import type { BackupRequest } from './create/create.ts';
import type { GroupRestoreRequest, RestoreRequest } from './restore.ts';

/** The process that runs an operation. */
export interface OperationHost {
  /** Rejects if this host has no node. */
  client(): Promise<AdminClient>;
  /** True in a job process, whose node already lists the operation as a job. */
  readonly isJob: boolean;
  /** True if the target is read as of an earlier time. */
  readonly readsPast: boolean;
}

interface TargetOperation<Request, Route extends OperationId> {
  /** The admin operation that runs it on a node. Its input is the request and the fields of the target. */
  readonly route: Route;
  /** Names the operation in the error of an interruption. */
  readonly noun: string;
  /** The kind of its job. An operation without one is a query, which has a short timeout on a node. */
  readonly job?: string;
  /** Names the job. The default is the target. */
  subjectOf?(request: Request): string;
  run(request: Request, context: TargetContext, host: OperationHost): Promise<Output<NoInfer<Route>>>;
}

const operation = <Request, Route extends OperationId>(entry: TargetOperation<Request, Route>) => entry;

type Ids = { readonly ids: readonly string[] };

const TARGET_OPERATIONS = {
  init: operation({
    route: 'initBackupTarget',
    noun: 'the initialization',
    run: async (_: object, context, host) =>
      (await import('./init.ts')).initTarget((await findCluster(context, host)) ?? context),
  }),
  changeKey: operation({
    route: 'changeBackupKey',
    noun: 'the key change',
    run: async ({ newKeyFile }: { newKeyFile: string }, context) =>
      (await import('./init.ts')).changeKey(newKeyFile, context),
  }),
  list: operation({
    route: 'listBackups',
    noun: 'the listing',
    run: async (_: object, context) => (await import('./history/list.ts')).listBackups(context),
  }),
  listRuns: operation({
    route: 'listBackupRuns',
    noun: 'the listing',
    run: async (_: object, context) => (await import('./site/runs.ts')).listRuns(context),
  }),
  listObjects: operation({
    route: 'listBackedUpObjects',
    noun: 'the listing',
    run: async (request: ObjectListingRequest, context, host) =>
      (await import('./site/list-objects.ts')).listObjects(request, (await findCluster(context, host)) ?? context),
  }),
  create: operation({
    route: 'createBackup',
    noun: 'the backup',
    job: 'backup-create',
    subjectOf: ({ volume }: BackupRequest) => volume,
    run: async (request: BackupRequest, context, host) =>
      (await import('./create/create.ts')).createBackup(request, await requireCluster(context, host)),
  }),
  createSite: operation({
    route: 'createSiteBackup',
    noun: 'the backup',
    job: 'site-backup',
    async run(request: SiteBackupRequest, context, host) {
      const { createSiteBackup } = await import('./site/create.ts');
      return runAsJob('site-backup', context, host, (job) => createSiteBackup(request, job));
    },
  }),
  restore: operation({
    route: 'restoreBackup',
    noun: 'the restore',
    job: 'backup-restore',
    subjectOf: ({ name }: RestoreRequest) => name,
    run: async (request: RestoreRequest, context, host) =>
      (await import('./restore.ts')).restoreBackup(request, await requireCluster(context, host)),
  }),
  restoreGroup: operation({
    route: 'restoreGroup',
    noun: 'the restore',
    job: 'backup-restore-group',
    subjectOf: ({ group }: GroupRestoreRequest) => group,
    run: async (request: GroupRestoreRequest, context, host) =>
      (await import('./restore.ts')).restoreGroup(request, await requireCluster(context, host)),
  }),
  restoreSite: operation({
    route: 'restoreSite',
    noun: 'the restore',
    job: 'site-restore',
    async run(request: SiteRestoreRequest, context, host) {
      const { restoreSite } = await import('./site/restore.ts');
      return runAsJob('site-restore', context, host, (job) => restoreSite(request, job));
    },
  }),
  verify: operation({
    route: 'verifyBackups',
    noun: 'the verification',
    job: 'backup-verify',
    subjectOf: ({ ids }: Ids) => ids.join(', '),
    async run({ ids }: Ids, context, host) {
      const { verifyBackups } = await import('./verify/verify.ts');
      const { updateFindings } = await import('./verify/findings.ts');
      const verification = await verifyBackups(ids, context);
      const cluster = host.readsPast ? null : await findCluster(context, host);
      return cluster === null ? verification : updateFindings(verification, cluster);
    },
  }),
  remove: operation({
    route: 'removeBackups',
    noun: 'the removal',
    job: 'backup-remove',
    subjectOf: ({ ids }: Ids) => ids.join(', '),
    async run({ ids }: Ids, context, host) {
      const { releaseBases } = await import('./create/bases.ts');
      const { removeWithParts } = await import('./site/retention.ts');
      const { updateFindings } = await import('./verify/findings.ts');
      const cluster = await findCluster(context, host);
      if (cluster === null) return removeWithParts(ids, context);
      const onRemoved = (removed: readonly string[]) => releaseBases(removed, cluster);
      return updateFindings(await removeWithParts(ids, context, { onRemoved }), cluster);
    },
  }),
};

type Table = typeof TARGET_OPERATIONS;
export type OperationName = keyof Table;
export type RequestOf<Name extends OperationName> = Parameters<Table[Name]['run']>[0];
export type ResultOf<Name extends OperationName> = Output<Table[Name]['route']>;

export function operationOf<Name extends OperationName>(name: Name) {
  return TARGET_OPERATIONS[name] as unknown as TargetOperation<RequestOf<Name>, Table[Name]['route']>;
}

/** Returns how a node lists the operation, or null for a query. */
export function jobOf<Name extends OperationName>(name: Name, request: RequestOf<Name>, location: string) {
  const { job: kind, subjectOf } = operationOf(name);
  return kind === undefined ? null : { kind, target: subjectOf?.(request) || location };
}

async function requireCluster(context: TargetContext, host: OperationHost): Promise<ClusterContext> {
  return { ...context, client: await host.client() };
}

/** For the operations that need no cluster. */
const findCluster = (context: TargetContext, host: OperationHost) => requireCluster(context, host).catch(() => null);

async function runAsJob<Result extends { ok: boolean }>(
  kind: 'site-backup' | 'site-restore',
  context: TargetContext,
  host: OperationHost,
  work: (context: ClusterContext) => Promise<Result>,
): Promise<Result> {
  const cluster = await requireCluster(context, host);
  return host.isJob ? work(cluster) : (await import('./site/session.ts')).asJob(kind, cluster, work);
}
