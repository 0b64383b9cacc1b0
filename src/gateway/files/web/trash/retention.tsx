/** How long the trash of a bucket keeps files. */
import type { TrashStatus } from '../../../../object-client/objects/trash.ts';
import { exactDuration, plural } from '../../../web/format.ts';
import { confirmAction, Field, FormDialog, toastResult } from '../../../web/ui.ts';
import { client } from '../api.ts';
import { notifyChange } from '../resource.ts';
import { trashOf } from './contents.ts';

const DAY_SECONDS = 86_400;
const CHOICES = [1, 7, 30, 90, 365].map((days) => days * DAY_SECONDS);

const formatRetention = (seconds: number) =>
  seconds % DAY_SECONDS === 0 ? plural(seconds / DAY_SECONDS, 'day') : exactDuration(seconds * 1000);

export function describeRetention({ retentionSeconds, versioning, lifecycleRules }: TrashStatus): string {
  if (versioning !== 'on') return 'The trash of this bucket is off, so a deletion is final.';
  const period = retentionSeconds === null ? 'until you empty the trash' : `for ${formatRetention(retentionSeconds)}`;
  const exception = lifecycleRules.length > 0 ? ', unless a lifecycle rule deletes them first' : '';
  return `Deleted files and earlier versions stay ${period}${exception}.`;
}

export function RetentionDialog({ bucket, status }: { bucket: string; status: TrashStatus }) {
  const isOn = status.versioning === 'on';
  const present = status.retentionSeconds ?? (isOn ? null : 30 * DAY_SECONDS);
  const periods = [...new Set(CHOICES.concat(present ?? []))].sort((a, b) => a - b);
  const options = periods.map((seconds) => [String(seconds), formatRetention(seconds)] as const);
  return (
    <FormDialog
      title={`Trash of “${bucket}”`}
      action="Save"
      onSubmit={({ seconds }) => setRetention(bucket, seconds ? Number(seconds) : null, false)}
    >
      <Field
        name="seconds"
        label="Keep deleted files and earlier versions for"
        hint="They count towards your quota."
        options={isOn ? [...options, ['', 'An unlimited time']] : options}
        initial={String(present ?? '')}
      />
    </FormDialog>
  );
}

async function setRetention(bucket: string, seconds: number | null, isConfirmed: boolean): Promise<void> {
  const trash = trashOf(client(), bucket);
  const period = seconds === null ? 'an unlimited time' : formatRetention(seconds);
  if (!(await trash.setRetention(seconds, isConfirmed).finally(notifyChange)))
    return confirmAction({
      title: `Keep files for only ${period}?`,
      body: <p>Everything that was deleted or replaced more than {period} ago will be deleted forever.</p>,
      action: 'Shorten',
      danger: true,
      run: () => setRetention(bucket, seconds, true),
    });
  const segments = await trash.findUnprotectedSegments(seconds ?? Number.POSITIVE_INFINITY);
  const warning = `the bucket “${bucket}_segments” has the data of large files, and needs the same setting`;
  toastResult(`The trash of “${bucket}” keeps files for ${period}.`, segments === null ? [] : [warning]);
}
