/** The options that `schedule create` and `schedule update` share. */
import { InvalidArgumentError, Option } from 'commander';
import { MAX_DAYS, MAX_KEEP, MAX_PARALLEL, type ScheduleUpdate } from '../../../api/schedules.ts';
import { parseArgument } from '../../../api/text/arguments.ts';
import { isNoLimit, parseDuration } from '../../../api/text/quantities.ts';
import { SCHEDULE_FLAGS } from '../../../api/text/schedules.ts';
import { ArchipelagoError, DAY_MS } from '../../../base/index.ts';
import { accessOf } from '../backup/options.ts';
import { parseChunkSize } from '../options/sizes.ts';

interface Setting {
  readonly field: keyof typeof SCHEDULE_FLAGS;
  readonly value: string;
  readonly help: string;
  /** Null stands for the default. */
  readonly parse?: (text: string, flag: string) => number | null;
}

const keepRule = (field: Setting['field'], help: string) => ({ field, value: 'count', help, parse: upTo(MAX_KEEP) });

/** The settings that `schedule update --no-…` clears. */
const SETTINGS: readonly Setting[] = [
  { field: 'timeZone', value: 'zone', help: 'the time zone of --cron and the retention (default: UTC)' },
  { field: 'groupBy', value: 'label', help: 'capture volumes with the same value of this label at one instant' },
  keepRule('keep', 'keep this many of the newest snapshots or backups of each volume, up to 1000'),
  keepRule('keepDaily', 'keep the last one of this many days'),
  keepRule('keepWeekly', 'keep the last one of this many weeks'),
  keepRule('keepMonthly', 'keep the last one of this many months'),
  { field: 'target', value: 'target', help: 'back up to s3://BUCKET/PREFIX, or to a directory that all hosts share' },
  {
    field: 'keepRemovedDays',
    value: 'duration',
    help: 'prune the backups of a removed volume when the newest has this age, such as 90d (default: never)',
    parse: parseDays,
  },
  {
    field: 'parallel',
    value: 'count',
    help: 'the volumes to back up at once (default: 4 for each node)',
    parse: upTo(MAX_PARALLEL),
  },
  {
    field: 'bytesPerSecond',
    value: 'rate',
    help: 'limit the traffic of a run to the target, in bytes per second, such as 20M',
    parse: (bandwidth) => accessOf({ bandwidth }).bandwidth ?? null,
  },
  {
    field: 'chunkBytes',
    value: 'size',
    help: 'a power of two from 64K, which suits databases, to 64M (default: 1M)',
    parse: parseChunkSize,
  },
  {
    field: 'verifyDays',
    value: 'duration',
    help: "read all chunks within this period, a share in each run, or 'off' (default: 30d)",
    parse: (text, flag) => (isNoLimit(text) || text === '0' ? 0 : parseDays(text, flag)),
  },
];

/** Commander stores false for `--no-…`. */
export type SettingOptions = Record<string, unknown> & { label?: [string, string][]; all?: true; cron?: string };

export function settingOptions(command: 'create' | 'update'): Option[] {
  return [
    new Option('--label <key=value>', 'cover the volumes with this label; if repeated, with all of them')
      .argParser(addLabel)
      .conflicts('all'),
    new Option('--all', 'cover all volumes and, with --to, also objects, accounts and settings'),
    new Option(
      '--cron <expression>',
      "when to run: '[SECOND] MINUTE HOUR DAY MONTH WEEKDAY', @hourly or @daily",
    ).makeOptionMandatory(command === 'create'),
    ...SETTINGS.map(optionOf),
    ...(command === 'create' ? [] : SETTINGS).map(({ field }) =>
      new Option(SCHEDULE_FLAGS[field].replace('--', '--no-')).hideHelp(),
    ),
  ];
}

/** Returns only the given settings, so that an update leaves the others unchanged. */
export function parseSettings(options: SettingOptions): ScheduleUpdate {
  const { label, all, cron } = options;
  const settings = SETTINGS.flatMap((setting) => {
    const { field, parse } = setting;
    const text = options[optionOf(setting).attributeName()] as string | false | undefined;
    if (text === undefined) return [];
    if (text === false) return [[field, null]];
    return [[field, parse ? parse(text, SCHEDULE_FLAGS[field]) : text]];
  });
  return {
    ...(label && { labels: Object.fromEntries(label) }),
    ...(all && { all }),
    ...(cron !== undefined && { cron: cron.replace(/\s+/g, ' ') }),
    ...Object.fromEntries(settings),
  };
}

const optionOf = ({ field, value, help }: Setting) => new Option(`${SCHEDULE_FLAGS[field]} <${value}>`, help);

function addLabel(text: string, labels: readonly [string, string][] = []): [string, string][] {
  const [, key, value = ''] = /^([^=]+)=(.*)$/s.exec(text) ?? [];
  if (key === undefined) throw new InvalidArgumentError('It must have the form KEY=VALUE.');
  if (labels.some(([other]) => other === key)) throw new InvalidArgumentError('A volume has one value for each key.');
  return [...labels, [key, value]];
}

/** As in restic and borg, a count of 0 turns a rule off. */
function upTo(max: number) {
  return (text: string, flag: string): number | null => {
    if (/^\d+$/.test(text) && Number(text) <= max) return Number(text) || null;
    throw new ArchipelagoError('invalid-argument', `${flag} '${text}' must be a whole number from 1 to ${max}`);
  };
}

function parseDays(text: string, flag: string): number {
  const days = parseArgument(flag, text, () => parseDuration(text, 'd')) / DAY_MS;
  if (Number.isInteger(days) && days >= 1 && days <= MAX_DAYS) return days;
  throw new ArchipelagoError('invalid-argument', `${flag} '${text}' must be 1 to ${MAX_DAYS} whole days`, {
    hint: 'write 30d or 4w',
  });
}
