/** The rules for the settings of a schedule. Commands apply them, so a change needs a feature level. */
import { refusal } from '../lookup.ts';
import { checkLabels } from '../names.ts';
import type { OptionalSetting, Schedule, ScheduleDefinition, ScheduleSettings } from './records.ts';

const KEEP_RULES = ['keep', 'keepDaily', 'keepWeekly', 'keepMonthly'] as const;
const BACKUP_SETTINGS = ['keepRemovedDays', 'parallel', 'bytesPerSecond', 'chunkBytes', 'verifyDays'] as const;

export function checkSettings(schedule: ScheduleDefinition): void {
  const hasLabels = Object.keys(schedule.labels).length > 0;
  if (!hasLabels && !schedule.all) throw refusal('invalid-argument', 'a schedule needs a label');
  if (hasLabels && schedule.all)
    throw refusal('invalid-argument', 'a schedule for all volumes takes no labels', 'give either --all or --label');
  checkLabels(schedule.labels);
  if (!KEEP_RULES.some((name) => name in schedule)) {
    const hint = 'give --keep, --keep-daily, --keep-weekly or --keep-monthly';
    throw refusal('invalid-argument', 'a schedule needs a retention', hint);
  }
  if (schedule.target === null && BACKUP_SETTINGS.some((name) => name in schedule)) {
    const hint = '--keep-removed, --parallel, --bandwidth, --chunk-size and --verify-every need --to';
    throw refusal('invalid-argument', 'a snapshot schedule takes no settings for backups', hint);
  }
}

/** Returns the changed schedule, or throws if it would be invalid. */
export function withSettings(schedule: Schedule, set: ScheduleSettings, clear: readonly OptionalSetting[]): Schedule {
  const rest = { ...schedule };
  for (const name of clear) delete rest[name];
  if (set.target === null) for (const name of BACKUP_SETTINGS) delete rest[name];
  if (set.labels !== undefined) delete rest.all;
  if (set.all) rest.labels = {};
  if (KEEP_RULES.some((name) => name in set)) delete rest.pruningSuspended;
  const changed = { ...rest, ...set };
  checkSettings(changed);
  return changed;
}
