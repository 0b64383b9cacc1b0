/** The name, state, progress and cancellation of a job, for the jobs page and the overview. */

import { quotePadded } from '../../../../../base/portable.ts';
import { formatBytes, formatCount, formatPercent } from '../../../../web/format.ts';
import { api } from '../../api.ts';
import { can, hasRole } from '../../session.ts';
import { Button, confirmAction, describeError, Meter, Name, Status, StrongName, toast } from '../../ui.ts';
import type { JobView } from '../../views.ts';

/** The title of each kind, and what its cancellation leaves behind. */
const KINDS = new Map<string, readonly [string, string]>([
  ['check', ['Check', 'A check changes nothing.']],
  ['hash', ['Hash', 'The snapshot is not changed.']],
  ['clone', ['Clone', 'No volume is created. Garbage collection frees what was unpacked so far.']],
  ['objects-check', ['Object index check', 'A check changes nothing.']],
  ['objects-repair', ['Object index repair', 'The index stays as it is.']],
  ['drain', ['Drain', 'Volumes that have moved stay on their new nodes, and the others stay here.']],
  ['move', ['Volume move', 'The volume keeps its new class, and its data stays where it is.']],
  ['import', ['Import', 'The incomplete volume is removed, and the import command fails.']],
  ['export', ['Export', 'The volume is not changed, and the export command fails.']],
  ['backup', ['Backup', 'No backup is created. The next one reuses the data that was sent.']],
  ['restore', ['Restore', 'The incomplete volume is removed. The backup is not changed.']],
  ['gc', ['Garbage collection', 'The next cycle reclaims the remaining space.']],
  ['scrub', ['Scrub', 'The next scrub starts from the beginning.']],
  ['schedule', ['Scheduled run', 'The run counts as failed. Its finished snapshots and backups stay.']],
  ['backup-create', ['Backup request', 'No backup is created. Finished backups stay complete.']],
  ['backup-restore', ['Restore request', 'The incomplete volume is removed.']],
  ['backup-restore-group', ['Group restore', 'The incomplete volumes are removed.']],
  ['site-backup', ['Site backup', 'The finished backups stay, and can be restored.']],
  ['site-restore', ['Restore from a site backup', 'What is finished stays. Repeat the restore to resume it.']],
  ['site-confirm', ['Restore confirmation', 'What has not been resumed stays paused.']],
  ['resume-deletion', ['Resumption of expiry', 'What has not been resumed stays paused.']],
  ['object-backup', ['Object backup', 'The run has no backup of the objects.']],
  ['object-restore', ['Object restore', 'The restored objects stay. Repeat the restore to resume it.']],
  ['backup-verify', ['Backup verification', 'No backup is changed.']],
  ['backup-remove', ['Backup removal', 'The backups may be gone already. The next removal frees their space.']],
  ['standby-sync', ['Standby sync', 'Only the waiting ends. The standby keeps following.']],
  ['standby-promote', ['Standby promotion', 'The standby keeps following.']],
  ['standby-cleanup', ['Standby clean-up', 'What is removed stays so. Repeat the clean-up to resume it.']],
  ['usage', ['Space measurement', 'A measurement changes nothing.']],
]);

export const kindTitle = ({ kind }: JobView) => KINDS.get(kind)?.[0] ?? kind;

export const jobTitle = (job: JobView) =>
  job.target === null ? kindTitle(job) : `${kindTitle(job)} of ${quotePadded(job.target)}`;

export function JobState({ job: { kind, state, ok, cancelledBy } }: { job: JobView }) {
  if (state === 'running') return <Status tone="info">{cancelledBy === null ? 'Running' : 'Cancelling'}</Status>;
  if (state === 'failed') return <Status tone="danger">Failed</Status>;
  if (state === 'cancelled') return <Status tone="neutral">Cancelled</Status>;
  if (ok === false && /^(site|standby)-/.test(kind)) return <Status tone="warning">Incomplete</Status>;
  return ok === false ? <Status tone="warning">Found damage</Status> : <Status tone="good">Done</Status>;
}

export function progressText({ progress }: JobView): string {
  if (progress === null) return 'Starting';
  const { done, total, unit, phase } = progress;
  const amount = (value: number) => (unit === 'bytes' ? formatBytes(value) : `${formatCount(value)} ${unit}`);
  const count = total ? `${formatPercent(done / total)} of ${amount(total)}` : amount(done);
  return phase === undefined ? count : `${count}, ${phase}`;
}

export function JobProgress({ job }: { job: JobView }) {
  const { progress, cancelledBy } = job;
  return (
    <div>
      <Meter progress label={jobTitle(job)} value={progress?.done ?? 0} max={progress?.total || null} />
      <span class="muted small nowrap">{cancelledBy === null ? progressText(job) : 'Cancelling…'}</span>
    </div>
  );
}

const mayCancel = (job: JobView) => job.cancellable && can('cancelJob') && hasRole(job.role);

export function CancelButton({ job }: { job: JobView }) {
  if (!mayCancel(job)) return null;
  return (
    <Button small label={`Cancel ${jobTitle(job)}`} onClick={() => confirmCancellation(job)}>
      Cancel
    </Button>
  );
}

function confirmCancellation(job: JobView): void {
  const consequence = KINDS.get(job.kind)?.[1] ?? 'The job stops at its next safe point.';
  confirmAction({
    title: 'Stop this job?',
    body: (
      <>
        <p>
          <StrongName text={jobTitle(job)} />
        </p>
        <p>{consequence}</p>
      </>
    ),
    action: 'Stop job',
    danger: true,
    async run() {
      const { state, error } = await api('cancelJob', { id: job.id });
      if (state === 'cancelled') toast(`Cancelled: ${jobTitle(job)}.`);
      else if (state === 'running') toast('The job stops at its next safe point.', 'info');
      else if (state === 'done') toast('The job was done before it could be cancelled.', 'warning');
      else toast(`The job has failed. ${describeError(error)}`, 'warning');
    },
  });
}

export function JobSummary({ job }: { job: JobView }) {
  return (
    <>
      <div class="row spread nowrap">
        <Name text={jobTitle(job)} href="#/jobs" />
        <CancelButton job={job} />
      </div>
      <JobProgress job={job} />
    </>
  );
}
