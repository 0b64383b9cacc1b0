/** Parsing of durations on the command line. */
import { ArchipelagoError } from '../../base/index.ts';

const UNIT_MS: Readonly<Record<string, number>> = { s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };

/** Parses a whole number with s, m, h or d into milliseconds. `option` is the name used in error messages. */
export function parseDuration(text: string, option: string): number {
  const [, number, unit] = /^(\d{1,9})([smhd])$/.exec(text) ?? [];
  if (number === undefined || unit === undefined) {
    throw new ArchipelagoError('invalid-argument', `${option} ${text} is not a valid duration`, {
      hint: 'use a number with s, m, h or d, for example 30m',
    });
  }
  return Number(number) * UNIT_MS[unit]!;
}

/** Parses `--timeout`: a positive duration, in seconds if it has no unit. */
export function parseTimeout(text: string): number {
  const timeoutMs = parseDuration(/^\d{1,9}$/.test(text) ? `${text}s` : text, '--timeout');
  if (timeoutMs > 0) return timeoutMs;
  throw new ArchipelagoError('invalid-argument', `--timeout must be at least 1s, not ${text}`, {
    hint: 'omit it to wait as long as the nodes make progress',
  });
}
