/** The handlers for operations on a backup target. */
import type { TargetFields } from '../../api/backups/backups.ts';
import type { AdminHandlers, RequestContext } from '../../api/handlers.ts';
import { startJob } from '../../api/jobs/job.ts';
import { jobOf, type OperationName, type RequestOf } from '../../backup/operations.ts';
import { parseScope } from '../../backup/site/scope.ts';
import { parseLocation } from '../../backup/target/location.ts';
import type { Registry } from '../../registry/index.ts';
import type { TargetReference } from './methods.ts';
import type { BackupProcesses } from './processes.ts';

type Fields<Name extends OperationName> = RequestOf<Name> & TargetFields;

export function backupHandlers(backups: BackupProcesses, registry: Pick<Registry, 'byName'>) {
  const run = <Name extends OperationName>(name: Name, fields: Fields<Name>, { signal }: RequestContext) =>
    backups.run(name, { ...fields, target: targetOf(fields) } as never, { signal });
  const start = <Name extends OperationName>(name: Name, fields: Fields<Name>) => {
    const request = { ...fields, target: targetOf(fields) };
    const { kind, target } = jobOf(name, fields, fields.target)!;
    return startJob(kind, target, (job) => backups.run(name, request as never, job));
  };
  return {
    initBackupTarget: ({ body }, context) => run('init', body, context),
    changeBackupKey: ({ body }, context) => run('changeKey', body, context),
    async listBackups({ query: { volume, ...fields } }, context) {
      const list = await run('list', fields, context);
      return { ...list, backups: list.backups.filter((backup) => volume === undefined || backup.volume === volume) };
    },
    listBackupRuns: ({ query }, context) => run('listRuns', query, context),
    listBackedUpObjects: ({ query }, context) => run('listObjects', query, context),
    createBackup({ body }) {
      const job = start('create', body);
      // The request may name the volume by its id.
      job.target = registry.byName(body.volume)?.name ?? body.volume;
      return job;
    },
    createSiteBackup: ({ body }) => start('createSite', body),
    verifyBackups: ({ body }) => start('verify', body),
    removeBackups: ({ body }) => start('remove', body),
    restoreBackup: ({ body }) => start('restore', body),
    restoreGroup: ({ body }) => start('restoreGroup', body),
    restoreSite({ body }) {
      parseScope(body);
      return start('restoreSite', body);
    },
  } satisfies Partial<AdminHandlers>;
}

/** Refuses a malformed location, which may contain credentials, before a job or a schedule can show it. */
export function targetAt(location: string): TargetReference {
  parseLocation(location);
  return { location };
}

const targetOf = ({ target, keyFile, bandwidth, asOf }: TargetFields): TargetReference => ({
  ...targetAt(target),
  access: { keyFile, bandwidth, asOf },
});
