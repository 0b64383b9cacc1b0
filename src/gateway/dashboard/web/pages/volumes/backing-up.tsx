/** The dialog that backs up one volume or snapshot. */
import type { ScheduleView, VolumeView } from '../../../../../api/admin.ts';
import { api, startJob } from '../../api.ts';
import { FormDialog, type FormValues, Notice, StrongName, showDialog } from '../../ui.ts';
import { JobDetails } from '../jobs/details.tsx';
import { TargetField } from './fields.tsx';
import { addressOf } from './target.ts';
import { matchesSelector } from '../../../../../base/portable.ts';

/** Offers the targets of all schedules, and proposes that of the volume's own. */
export async function backUp(volume: VolumeView): Promise<void> {
  const schedules = await api('listSchedules');
  const covers = ({ labels }: ScheduleView) => matchesSelector(volume.labels, labels);
  const targets = [...new Set([...schedules.filter(covers), ...schedules].flatMap(({ target }) => target ?? []))];
  const failing = schedules.find(({ target, lastRun }) => target === targets[0] && lastRun?.failures.length);
  const submit = async ({ target = '' }: FormValues) => {
    const job = await startJob('createBackup', { body: { volume: await addressOf(volume), target: target.trim() } });
    showDialog(<JobDetails job={job} />);
  };
  showDialog(
    <FormDialog title="Create a backup" action="Back up" onSubmit={submit}>
      <p>
        The backup of <StrongName text={volume.name} /> is crash-consistent. I/O continues. No schedule prunes it.
      </p>
      {failing && (
        <Notice tone="warning">
          The last run of <StrongName text={failing.name} /> to the proposed target failed. If a mount is missing, a
          volume's first backup would create a new target on the node's own disk.
        </Notice>
      )}
      <TargetField targets={targets} />
    </FormDialog>,
  );
}
