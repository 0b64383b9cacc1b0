/** The handlers for operations on a backup target. */
import type { TargetFields } from '../../api/backups.ts';
import type { AdminHandlers } from '../../api/handlers.ts';
import { startJob } from '../../api/job.ts';
import { parseLocation } from '../../backup/target/location.ts';
import type { TargetReference } from './methods.ts';
import type { BackupProcesses } from './processes.ts';

export function backupHandlers(backups: BackupProcesses) {
  return {
    initBackupTarget: ({ body }, { signal }) => backups.run('init', { target: targetOf(body) }, { signal }),
    changeBackupKey: ({ body }, { signal }) =>
      backups.run('changeKey', { target: targetOf(body), newKeyFile: body.newKeyFile }, { signal }),
    createBackup({ body }) {
      const request = { ...body, target: targetOf(body) };
      return startJob('backup-create', body.volume, (job) => backups.run('create', request, job));
    },
    async listBackups({ query: { volume, ...fields } }, { signal }) {
      const list = await backups.run('list', { target: targetOf(fields) }, { signal });
      return { ...list, backups: list.backups.filter((backup) => volume === undefined || backup.volume === volume) };
    },
    verifyBackups({ body }) {
      const request = { ...body, target: targetOf(body) };
      return startJob('backup-verify', subjectOf(body), (job) => backups.run('verify', request, job));
    },
    removeBackups({ body }) {
      const request = { ...body, target: targetOf(body) };
      return startJob('backup-remove', subjectOf(body), (job) => backups.run('remove', request, job));
    },
    restoreBackup({ body }) {
      const request = { ...body, target: targetOf(body) };
      return startJob('backup-restore', body.name, (job) => backups.run('restore', request, job));
    },
    restoreGroup({ body }) {
      const request = { ...body, target: targetOf(body) };
      return startJob('backup-restore-group', body.group, (job) => backups.run('restoreGroup', request, job));
    },
  } satisfies Partial<AdminHandlers>;
}

/** Refuses a malformed location, which may contain credentials, before a job or a schedule can show it. */
export function targetAt(location: string): TargetReference {
  parseLocation(location);
  return { location };
}

export const targetOf = ({ target, keyFile, bandwidth, asOf }: TargetFields): TargetReference => ({
  ...targetAt(target),
  access: { keyFile, bandwidth, asOf },
});

const subjectOf = ({ target, ids }: { target: string; ids: readonly string[] }) => ids.join(', ') || target;
