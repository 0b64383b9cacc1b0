/** The actions on backups. Each starts a job, and shows its progress and result. */
import type { BackupList, BackupView } from '../../../../../api/backups/views.ts';
import { quotePadded } from '../../../../../base/portable.ts';
import { formatDateTime, plainText } from '../../../../web/format.ts';
import { setQuery } from '../../../../web/router.ts';
import { startJob } from '../../api.ts';
import { rememberTarget } from '../../recent-targets.ts';
import { Button, confirmAction, Field, FormDialog, type FormValues, Name, Notice, showDialog } from '../../ui.ts';
import type { JobView } from '../../views.ts';
import { JobDetails } from '../jobs/details.tsx';
import { TargetField } from '../volumes/fields.tsx';

/** A target, and a key file on the node if the node lacks its key. */
export interface Source {
  readonly target: string;
  readonly keyFile: string | undefined;
}

export const showJob = (job: JobView) => showDialog(<JobDetails job={job} />);

export const titleOf = ({ volume, snapshotAt }: BackupView) =>
  `The backup of ${plainText(quotePadded(volume))} from ${formatDateTime(snapshotAt)}`;

export function showCreate(source: Source): void {
  const submit = async ({ volume = '', target = '' }: FormValues) => {
    const keyFile = target.trim() === source.target ? source.keyFile : undefined;
    const job = await startJob('createBackup', { body: { volume, target: target.trim(), keyFile } });
    rememberTarget(target.trim());
    setQuery({ target: target.trim(), keyFile: keyFile ?? null });
    showJob(job);
  };
  showDialog(
    <FormDialog title="Create a backup" action="Back up" onSubmit={submit}>
      <Field label="Volume or snapshot" name="volume" required hint="A volume can stay in use." />
      <TargetField targets={[source.target]} />
    </FormDialog>,
  );
}

/** Verifies all backups if `ids` is empty. */
export async function verify(source: Source, ids: string[]): Promise<void> {
  showJob(await startJob('verifyBackups', { body: { ...source, ids } }));
}

export function confirmRemoval(source: Source, id: string, title: string): void {
  confirmAction({
    title: `Remove backup ${id}?`,
    body: <p>{title} is removed permanently. All other backups stay complete.</p>,
    action: 'Remove',
    danger: true,
    run: async () => showJob(await startJob('removeBackups', { body: { ...source, ids: [id] } })),
  });
}

export function unreadableNotice(source: Source, { id, problem }: BackupList['unreadable'][number]) {
  const remove = () => confirmRemoval(source, id, 'The unreadable backup');
  const action = (
    <Button small label={`Remove ${id}`} onClick={remove}>
      Remove
    </Button>
  );
  return (
    <Notice tone="warning" action={action}>
      <Name wrap text={`Unreadable: ${problem}`} />
    </Notice>
  );
}
