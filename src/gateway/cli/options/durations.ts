/** Parsing of durations and times on the command line. */
import { parseArgument } from '../../../api/text/arguments.ts';
import * as quantities from '../../../api/text/quantities.ts';
import { ArchipelagoError } from '../../../base/index.ts';

const TIME = /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d(?::\d\d(?:[.,]\d+)?)?) ?(Z|UTC|[+-]\d\d(?::?\d\d)?)?)?$/;

/** Returns milliseconds. `option` is the name used in error messages. */
export function parseDuration(text: string, option: string): number {
  return parseArgument(option, text, quantities.parseDuration);
}

/** Returns the time in UTC. As in ISO 8601, a time without a zone is local. A date stands for its start. */
export function parseTime(text: string, option: string): string {
  const [, day = '', time = '00:00', zone = ''] = TIME.exec(text.trim().toUpperCase()) ?? [];
  const offset = zone.replace('UTC', 'Z').replace(/^[+-]\d\d$/, '$&:00');
  const parsed = new Date(`${day}T${time.replace(',', '.')}${offset}`);
  // `Date` takes 30 February for a day in March.
  if (!Number.isNaN(parsed.getTime()) && new Date(day).toJSON()?.startsWith(day)) return parsed.toISOString();
  throw new ArchipelagoError('invalid-argument', `${option}: '${text}' is not a valid time`, {
    hint: "write 2026-01-31T12:00:00Z, or '2026-01-31 12:00' for local time",
  });
}

/** Parses `--timeout`: a duration of at least a second, in seconds if it has no unit. */
export function parseTimeout(text: string): number {
  const timeoutMs = parseArgument('--timeout', text, () => quantities.parseDuration(text, 's'));
  if (timeoutMs >= 1000) return timeoutMs;
  throw new ArchipelagoError('invalid-argument', `--timeout must be at least 1s, not ${text}`, {
    hint: 'omit it to wait as long as the nodes make progress',
  });
}
