/** Runs backup operations in this process, or with ARCHIPELAGO_URL on the node. */

import type { VolumeView } from '../../api/admin.ts';
import type { BackupList, BackupRemoval, BackupVerification, CreatedBackup } from '../../api/backup-views.ts';
import { currentContext, isRemote } from '../../api/locate.ts';
import type { TransferProgress } from '../../api/transfer-job.ts';
import { releaseBases } from '../../backup/bases.ts';
import type { TargetContext } from '../../backup/context.ts';
import { type BackupRequest, createBackup } from '../../backup/create.ts';
import { listBackups } from '../../backup/list.ts';
import { removeBackups } from '../../backup/remove.ts';
import { type RestoreRequest, restoreBackup } from '../../backup/restore.ts';
import { parseLocation } from '../../backup/target/location.ts';
import { withTarget } from '../../backup/target/target.ts';
import { verifyBackups } from '../../backup/verify.ts';
import { printDiagnostic } from '../../terminal/output.ts';
import { visible } from '../../terminal/text.ts';
import { withJobProgress } from './jobs.ts';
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
  // A URL with credentials must not reach the node.
  parseLocation(location);
  return (isRemote(call.options, currentContext()) ? remoteRunner : localRunner)(call, location, title);
}

function remoteRunner(call: BackupCall, target: string, title: string): BackupRunner {
  const { api } = call;
  const follow = <Result>(action: string, subject: string, work: Promise<Result>) =>
    withJobProgress(title, call, { kind: `backup-${action}`, target: subject || target }, work);
  return {
    create: (request) => follow('create', request.volume, api('createBackup', { body: { ...request, target } })),
    list: () => api('listBackups', { query: { target } }),
    verify: (ids) => follow('verify', ids.join(', '), api('verifyBackups', { body: { ids: [...ids], target } })),
    remove: (ids) => follow('remove', ids.join(', '), api('removeBackups', { body: { ids: [...ids], target } })),
    restore: (request) => follow('restore', request.name, api('restoreBackup', { body: { ...request, target } })),
  };
}

function localRunner(call: BackupCall, location: string, title: string): BackupRunner {
  const { clock } = call;
  const onWarning = (message: string) => printDiagnostic(`warning: ${visible(message)}`, 'warn');
  const run = <Result>(what: string, work: (context: TargetContext) => Promise<Result>) =>
    interruptible(what, (signal) =>
      withTarget(location, { clock, signal }, (target) => {
        const { update, stop } = progressOf(title, clock, progressForm(call.options, call.asJson));
        const onProgress = (now: TransferProgress) => update(now.doneBytes, now.totalBytes);
        return work({ target, clock, signal, onProgress, onWarning }).finally(stop);
      }),
    );
  const withNode = async (context: TargetContext) => ({ ...context, client: await call.client() });
  return {
    create: (request) => run('the backup', async (context) => createBackup(request, await withNode(context))),
    list: () => run('the listing', listBackups),
    verify: (ids) => run('the verification', (context) => verifyBackups(ids, context)),
    remove: (ids) =>
      run('the removal', (context) =>
        removeBackups(ids, context, {
          async onRemoved(removed) {
            const node = await withNode(context).catch(() => null); // The command needs no cluster.
            return node === null ? [] : releaseBases(removed, node);
          },
        }),
      ),
    restore: (request) => run('the restore', async (context) => restoreBackup(request, await withNode(context))),
  };
}
