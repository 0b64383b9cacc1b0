/** The dialogs that create, edit, run, pause and remove a schedule. Its events refresh the list. */
import type { Output, ScheduleDetails, ScheduleView } from '../../../../../api/admin.ts';
import {
  describeInterval,
  describeRetention,
  describeSpan,
  KEEP_RULES,
  nounOf,
} from '../../../../../api/text/schedules.ts';
import { formatList, plural } from '../../../../web/format.ts';
import { api } from '../../api.ts';
import {
  Checkbox,
  confirmAction,
  Field,
  FormDialog,
  type FormValues,
  showDialog,
  toast,
  toastWarnings,
} from '../../ui.ts';
import { showDetails } from './details.tsx';
import { SettingFields } from './fields.tsx';
import { changesOf, valuesOf } from './form.ts';

const MAX_KEY_BYTES = 16 * 1024;

export function showCreate(): void {
  const submit = async ({ name = '', cron = '', ...values }: FormValues) => {
    const body = { ...changesOf(values, {}), name: name.trim(), cron, key: await readKey(values['key']) };
    const created = await api('createSchedule', { body });
    const text = `Created ${created.name}, which covers ${plural(created.volumes, 'volume')} now.`;
    toast(text + forecastText(created), created.volumes === 0 ? 'warning' : 'good');
    showWarnings(created);
  };
  showDialog(
    <FormDialog title="Create a schedule" action="Create" onSubmit={submit} wide>
      <Field label="Name" name="name" required maxlength={63} hint="Use letters, digits and . _ -" />
      <SettingFields initial={{ cron: '0 2 * * *', keep: '7' }} />
    </FormDialog>,
  );
}

export function showEdit(schedule: ScheduleView): void {
  const { name, pruningSuspended } = schedule;
  const initial = valuesOf(schedule);
  const submit = async ({ resume, ...values }: FormValues) => {
    const changes = changesOf(values, initial);
    if (pruningSuspended && !resume && KEEP_RULES.some((rule) => rule in changes))
      throw new Error('select "Resume pruning" to change Keep');
    // Setting any rule resumes pruning.
    const confirmed = resume && Object.fromEntries(KEEP_RULES.map((rule) => [rule, schedule[rule] ?? undefined]));
    const key = await readKey(values['key']);
    const updated = await api('updateSchedule', { name, body: { ...confirmed, ...changes, key } });
    toast(`Updated ${name}.${forecastText(updated)}`);
    showWarnings(updated);
    if (updated.notes?.length) showDetails(updated, updated.notes);
  };
  const resumeField = (
    <Checkbox
      name="resume"
      label="Resume pruning"
      hint="A recovery has suspended it. Check Keep, and protect the snapshots that you need first."
    />
  );
  showDialog(
    <FormDialog title={`Edit ${name}`} action="Save" onSubmit={submit} wide>
      <SettingFields initial={initial} />
      {pruningSuspended && resumeField}
    </FormDialog>,
  );
}

function forecastText({ forecast }: ScheduleDetails): string {
  return ` It runs ${describeInterval(forecast)}, and keeps ${describeSpan(forecast)}.`;
}

/** Returns the chosen file in base64. */
async function readKey(file: unknown): Promise<string | undefined> {
  if (!(file instanceof File) || file.name === '') return undefined;
  if (file.size === 0 || file.size > MAX_KEY_BYTES) throw new Error(`the file ${file.name} is not a key file`);
  return btoa(String.fromCharCode(...new Uint8Array(await file.arrayBuffer())));
}

function showWarnings({ uncheckedNodes: nodes = [], warnings = [] }: Output<'updateSchedule'>): void {
  toastWarnings(warnings);
  if (nodes.length > 0) toast(`The target could not be checked on ${formatList(nodes)}.`, 'warning');
}

export function confirmPause(schedule: ScheduleView): void {
  const { name } = schedule;
  confirmAction({
    title: `Pause ${name}?`,
    body: <p>It creates and prunes no {nounOf(schedule)}s until you resume it.</p>,
    action: 'Pause',
    run: () => api('pauseSchedule', { name }),
  });
}

export function confirmResumption(schedule: ScheduleView): void {
  const { name, supersededBy } = schedule;
  const force = supersededBy !== undefined;
  confirmAction({
    title: `Resume ${name}?`,
    body: (
      <>
        {force && (
          <p>
            Another cluster has taken over these volumes, and the copies here lack its writes. Resume only to keep both
            as separate volumes. A failback resumes the schedule by itself.
          </p>
        )}
        <p>Its runs keep {describeRetention(schedule)} of each volume, and permanently remove its others.</p>
      </>
    ),
    action: force ? 'Resume anyway' : 'Resume',
    danger: force,
    run: () => api('resumeSchedule', { name, query: { force } }),
  });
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
