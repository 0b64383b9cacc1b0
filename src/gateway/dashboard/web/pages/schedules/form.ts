/** Converts between the settings of a schedule and the values of its form. It needs no browser. */
import type { ScheduleUpdate, ScheduleView } from '../../../../../api/admin.ts';
import { isNoLimit, parseBandwidth, parseSize } from '../../../../../api/text/quantities.ts';
import { exactSize } from '../../../../web/format.ts';
import { labelLines, parseLabels } from '../../../../web/texts.ts';

type Values = Readonly<Record<string, string>>;

const PARSERS = {
  cron: String,
  timeZone: String,
  groupBy: String,
  target: String,
  keep: Number,
  keepDaily: Number,
  keepWeekly: Number,
  keepMonthly: Number,
  keepRemovedDays: Number,
  parallel: Number,
  verifyDays: Number,
  bytesPerSecond: (text: string) => (isNoLimit(text) ? null : parseBandwidth(text) || null),
  chunkBytes: parseSize,
};

export function valuesOf(schedule: ScheduleView): Values {
  const { all, labels, bytesPerSecond, chunkBytes } = schedule;
  return {
    ...Object.fromEntries(Object.keys(PARSERS).map((name) => [name, String(Reflect.get(schedule, name) ?? '')])),
    scope: all ? 'all' : 'labels',
    labels: labelLines(labels).join('\n'),
    bytesPerSecond: bytesPerSecond ? exactSize(bytesPerSecond) : '',
    chunkBytes: chunkBytes ? exactSize(chunkBytes) : '',
  };
}

/**
 * Returns only what the user has edited, so that the request undoes no change by another client. An empty field clears
 * its setting.
 */
export function changesOf(values: Values, initial: Values): ScheduleUpdate {
  const isEdited = (name: string) => name in values && values[name] !== (initial[name] ?? '');
  const edited = Object.entries(PARSERS).filter(([name]) => isEdited(name));
  const changes = Object.fromEntries(
    edited.map(([name, parse]) => [name, values[name]!.trim() === '' ? null : parse(values[name]!.trim())]),
  );
  if (!isEdited('scope') && !isEdited('labels')) return changes;
  if (values['scope'] === 'all') return { ...changes, all: true };
  const labels = parseLabels(values['labels'] ?? '');
  if (Object.values(labels).includes(null)) throw new Error('a label must have the form KEY=VALUE');
  return { ...changes, labels: labels as Record<string, string> };
}
