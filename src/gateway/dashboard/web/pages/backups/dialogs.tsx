/** The actions on backups. Each starts a job, and shows its progress and result. */
import type { BackupView } from '../../../../../api/backup-views.ts';
import { startJob } from '../../api.ts';
import { formatDateTime, plainText } from '../../format.ts';
import { setQuery } from '../../router.ts';
import { confirmAction, Field, FormDialog, type FormValues, showDialog } from '../../ui.ts';
import type { JobView } from '../../views.ts';
import { JobDetails } from '../jobs/details.tsx';
import { AccountField, TargetField } from '../volumes/fields.tsx';

const showJob = (job: JobView) => showDialog(<JobDetails job={job} />);

export const titleOf = ({ volume, snapshotAt }: BackupView) =>
  `The backup of ${plainText(volume)} from ${formatDateTime(snapshotAt)}`;

export function showCreate(initialTarget: string): void {
  const submit = async ({ volume = '', target = '' }: FormValues) => {
    const job = await startJob('createBackup', { body: { volume, target: target.trim() } });
    setQuery({ target: target.trim() });
    showJob(job);
  };
  showDialog(
    <FormDialog title="Create a backup" action="Back up" onSubmit={submit}>
      <Field label="Volume or snapshot" name="volume" required hint="A volume can stay in use." />
      <TargetField targets={[initialTarget]} />
    </FormDialog>,
  );
}

export function showRestore(target: string, backup: BackupView): void {
  const submit = async ({ name = '', account }: FormValues) => {
    const body = { target, id: backup.id, name, account: account?.trim() || undefined };
    showJob(await startJob('restoreBackup', { body }));
  };
  showDialog(
    <FormDialog title="Restore a backup" action="Restore" onSubmit={submit}>
      <p>{titleOf(backup)} becomes a new volume. No existing volume changes.</p>
      <Field label="Name" name="name" required initial={`${backup.volume}-restored`} />
      <AccountField fallback="none" />
    </FormDialog>,
  );
}

/** Verifies all backups if `ids` is empty. */
export async function verify(target: string, ids: string[]): Promise<void> {
  showJob(await startJob('verifyBackups', { body: { target, ids } }));
}

export function confirmRemoval(target: string, id: string, title: string): void {
  confirmAction({
    title: `Remove backup ${id}?`,
    body: <p>{title} is removed permanently. All other backups stay complete.</p>,
    action: 'Remove',
    danger: true,
    run: async () => showJob(await startJob('removeBackups', { body: { target, ids: [id] } })),
  });
}
