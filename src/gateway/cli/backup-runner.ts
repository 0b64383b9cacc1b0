/** Runs backup operations in this process, with the user's files and AWS settings. */
import type { VolumeView } from '../../api/admin.ts';
import type { BackupList, BackupRemoval, BackupVerification, CreatedBackup } from '../../api/backup-views.ts';
import type { TargetContext } from '../../backup/context.ts';
import { type BackupRequest, createBackup } from '../../backup/create.ts';
import { listBackups } from '../../backup/list.ts';
import { removeBackups } from '../../backup/remove.ts';
import { type RestoreRequest, restoreBackup } from '../../backup/restore.ts';
import { withTarget } from '../../backup/target.ts';
import { verifyBackups } from '../../backup/verify.ts';
import type { CommandContext } from './leaf.ts';
import { interruptible, progressOf } from './progress.ts';
import { progressForm } from './transfer-commands.ts';

export type BackupCall = CommandContext<{ progress?: 'json' }>;

interface BackupRunner {
  create(request: Omit<BackupRequest, 'schedule'>): Promise<CreatedBackup>;
  list(): Promise<BackupList>;
  verify(ids: readonly string[]): Promise<BackupVerification>;
  remove(ids: readonly string[]): Promise<BackupRemoval>;
  restore(request: RestoreRequest): Promise<VolumeView>;
}

/** `title` is that of the progress bar. */
export function backupRunner(call: BackupCall, location: string, title: string): BackupRunner {
  const { clock } = call;
  const run = <Result>(what: string, work: (context: TargetContext) => Promise<Result>) =>
    interruptible(what, (signal) =>
      withTarget(location, { clock, signal }, (target) => {
        const { update, stop } = progressOf(title, clock, progressForm(call.options, call.asJson));
        return work({ target, clock, signal, onProgress: (now) => update(now.doneBytes, now.totalBytes) }).finally(
          stop,
        );
      }),
    );
  const withNode = async (context: TargetContext) => ({ ...context, client: await call.client() });
  return {
    create: (request) => run('the backup', async (context) => createBackup(request, await withNode(context))),
    list: () => run('the listing', listBackups),
    verify: (ids) => run('the verification', (context) => verifyBackups(ids, context)),
    remove: (ids) => run('the removal', (context) => removeBackups(ids, context)),
    restore: (request) => run('the restore', async (context) => restoreBackup(request, await withNode(context))),
  };
}
