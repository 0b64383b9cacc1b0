/** The dialog that backs up one volume or snapshot. */
import type { ScheduleView, VolumeView } from '../../../../../api/admin.ts';
import { matchesSelector } from '../../../../../base/portable.ts';
import { api, startJob } from '../../api.ts';
import { recentTargets, rememberTarget } from '../../recent-targets.ts';
import { FormDialog, type FormValues, Notice, StrongName, showDialog } from '../../ui.ts';
import { JobDetails } from '../jobs/details.tsx';
import { TargetField } from './fields.tsx';
import { addressOf } from './target.ts';

/** Offers all known targets. It proposes that of the volume's own schedule, or else the last one used. */
export async function backUp(volume: VolumeView): Promise<void> {
  const schedules = await api('listSchedules');
  const covers = ({ labels }: ScheduleView) => matchesSelector(volume.labels, labels);
  const targetsOf = (some: readonly ScheduleView[]) => some.flatMap(({ target }) => target ?? []);
  const targets = [...new Set([...targetsOf(schedules.filter(covers)), ...recentTargets(), ...targetsOf(schedules)])];
  const failing = schedules.find(({ target, lastRun }) => target === targets[0] && lastRun?.failures.length);
  const submit = async ({ target = '' }: FormValues) => {
    const job = await startJob('createBackup', { body: { volume: await addressOf(volume), target: target.trim() } });
    rememberTarget(target.trim());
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
