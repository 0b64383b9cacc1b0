/** The fields that the dialogs for creating and editing a schedule share. */
import { useSignal } from '@preact/signals';
import { exactSize } from '../../../../web/format.ts';
import { can } from '../../session.ts';
import { Field, type FieldOption, type FormValues } from '../../ui.ts';

const SCOPES: FieldOption[] = [
  ['labels', 'By label'],
  ['all', 'All'],
];
const CHUNK_SIZES = Array.from({ length: 11 }, (_, power) => exactSize(65_536 << power));
const COUNT = { type: 'number', min: 1, max: 1000 } as const;

export function SettingFields({ initial }: { initial: Readonly<FormValues> }) {
  const scope = useSignal(initial['scope']);
  const setScope = (value: string) => {
    scope.value = value;
  };
  const bind = (name: string) => ({ name, initial: initial[name] });
  const isAll = scope.value === 'all';
  return (
    <>
      <div class="field-row">
        <Field
          label="Volumes"
          {...bind('scope')}
          options={SCOPES}
          onChange={setScope}
          hint={isAll && 'Backups also include objects, accounts and settings.'}
        />
        <Field
          label="Group by"
          {...bind('groupBy')}
          hint="A label key. Volumes with equal values are captured together."
        />
      </div>
      {!isAll && (
        <Field label="Label" {...bind('labels')} rows={2} required hint="KEY=VALUE. A volume must match every line." />
      )}
      <div class="field-row">
        <Field
          label="Cron expression"
          {...bind('cron')}
          required
          hint="Minute, hour, day, month and weekday; or @hourly, @daily, @weekly or @monthly."
        />
        <Field label="Time zone" {...bind('timeZone')} list="time-zones" placeholder="UTC" />
      </div>
      <datalist id="time-zones">
        {Intl.supportedValuesOf('timeZone').map((zone) => (
          <option value={zone} />
        ))}
      </datalist>
      <div class="field">
        <div class="field-row">
          <Field label="Keep" {...bind('keep')} {...COUNT} />
          <Field label="Keep daily" {...bind('keepDaily')} {...COUNT} />
          <Field label="Keep weekly" {...bind('keepWeekly')} {...COUNT} />
          <Field label="Keep monthly" {...bind('keepMonthly')} {...COUNT} />
        </div>
        <p class="hint">
          Keep counts the newest ones of each volume. The other fields count days, weeks and months, and keep the last
          one of each. A run permanently removes the rest.
        </p>
      </div>
      {can('createBackup') && backupFields(bind)}
    </>
  );
}

function backupFields(bind: (name: string) => { name: string; initial: string | undefined }) {
  return (
    <>
      <Field
        label="Backup target"
        {...bind('target')}
        hint="s3://BUCKET/PREFIX, or a directory that all hosts share. Leave it empty to take snapshots."
      />
      <details class="more-fields">
        <summary>Backup options</summary>
        <div class="stack">
          <Field
            label="Key file"
            name="key"
            type="file"
            hint="For an encrypted target, unless the nodes have its key."
          />
          <div class="field-row">
            <Field label="Parallel volumes" {...bind('parallel')} {...COUNT} max={256} placeholder="4 per node" />
            <Field label="Bandwidth" {...bind('bytesPerSecond')} placeholder="No limit" hint="Such as 20 MiB/s." />
            <Field label="Chunk size" {...bind('chunkBytes')} options={[['', 'Default'], ...CHUNK_SIZES]} />
          </div>
          <div class="field-row">
            <Field
              label="Verify every"
              {...bind('verifyDays')}
              type="number"
              min={0}
              placeholder="30"
              hint="The days within which the runs read all chunks. 0 turns that off."
            />
            <Field
              label="Keep removed"
              {...bind('keepRemovedDays')}
              type="number"
              min={1}
              placeholder="Forever"
              hint="The days for which the backups of a removed volume stay."
            />
          </div>
        </div>
      </details>
    </>
  );
}
