/** The dialogs that create, edit, run and remove a schedule. Its events refresh the list. */
import type { ScheduleView } from '../../../../../api/admin.ts';
import { describeRetention, nounOf } from '../../../../../api/schedule-text.ts';
import { api } from '../../api.ts';
import { formatList, plural } from '../../format.ts';
import { can } from '../../session.ts';
import { Checkbox, confirmAction, Field, FormDialog, type FormValues, showDialog, toast } from '../../ui.ts';

function SettingFields({ cron, keep }: Pick<ScheduleView, 'cron' | 'keep'>) {
  return (
    <>
      <Field
        label="Cron expression"
        name="cron"
        required
        initial={cron}
        hint="Minute, hour, day, month and weekday, in UTC; or @hourly, @daily, @weekly or @monthly."
      />
      <Field
        label="Keep"
        name="keep"
        type="number"
        min={1}
        max={1000}
        required
        initial={String(keep)}
        hint="The number for each volume. A run permanently removes older ones that this schedule has created."
      />
    </>
  );
}

export function showCreate(): void {
  const submit = async ({ name = '', label = '', cron = '', keep, target }: FormValues) => {
    const [, key, value = ''] = /^([^=]+)=(.*)$/.exec(label.trim()) ?? [];
    if (key === undefined) throw new Error('the label must have the form KEY=VALUE');
    const body = {
      name: name.trim(),
      labels: { [key]: value },
      cron,
      keep: Number(keep),
      target: target?.trim() || null,
    };
    const { volumes, uncheckedNodes } = await api('createSchedule', { body });
    toast(`Created ${body.name}, which covers ${plural(volumes, 'volume')} now.`, volumes === 0 ? 'warning' : 'good');
    if (uncheckedNodes.length > 0)
      toast(`The target could not be checked on ${formatList(uncheckedNodes)}.`, 'warning');
  };
  const target = (
    <Field
      label="Backup target"
      name="target"
      hint="s3://BUCKET/PREFIX, or a directory that all hosts share. Leave it empty to take snapshots."
    />
  );
  showDialog(
    <FormDialog title="Create a schedule" action="Create" onSubmit={submit}>
      <Field label="Name" name="name" required maxlength={63} hint="Use letters, digits and . _ -" />
      <Field label="Label" name="label" required hint="KEY=VALUE. Each run covers the volumes that have it then." />
      <SettingFields cron="0 2 * * *" keep={7} />
      {can('createBackup') && target}
    </FormDialog>,
  );
}

export function showEdit({ name, cron, keep, pruningSuspended }: ScheduleView): void {
  const submit = async ({ cron, keep: newKeep, resume }: FormValues) => {
    const isKeepChanged = Number(newKeep) !== keep;
    if (pruningSuspended && isKeepChanged && !resume) throw new Error('select "Resume pruning" to change Keep');
    // Any `keep` resumes pruning.
    await api('updateSchedule', { name, body: isKeepChanged || resume ? { cron, keep: Number(newKeep) } : { cron } });
    toast(`Updated ${name}.`);
  };
  const resumeField = (
    <Checkbox
      name="resume"
      label="Resume pruning"
      hint="A recovery has suspended it. Check Keep, and protect the snapshots that you need first."
    />
  );
  showDialog(
    <FormDialog title={`Edit ${name}`} action="Save" onSubmit={submit}>
      <SettingFields cron={cron} keep={keep} />
      {pruningSuspended && resumeField}
    </FormDialog>,
  );
}

export function confirmRun(schedule: ScheduleView): void {
  const { name, pruningSuspended } = schedule;
  const effect = pruningSuspended
    ? 'nothing until you resume pruning'
    : `like any other: it keeps ${describeRetention(schedule)} of each volume`;
  confirmAction({
    title: `Run ${name} now?`,
    body: <p>The run prunes {effect}.</p>,
    action: 'Run',
    run: () => api('runSchedule', { name }),
  });
}

export function confirmRemoval(schedule: ScheduleView): void {
  const { name } = schedule;
  confirmAction({
    title: `Remove ${name}?`,
    body: <p>Its {nounOf(schedule)}s stay. No other schedule prunes them, not even one of the same name.</p>,
    action: 'Remove',
    danger: true,
    async run() {
      await api('removeSchedule', { name });
      toast(`Removed ${name}.`);
    },
  });
}
