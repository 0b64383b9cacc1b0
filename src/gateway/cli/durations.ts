/** Parsing of durations on the command line. */
import { parseArgument } from '../../api/arguments.ts';
import * as quantities from '../../api/quantities.ts';
import { ArchipelagoError } from '../../base/index.ts';

/** Returns milliseconds. `option` is the name used in error messages. */
export function parseDuration(text: string, option: string): number {
  return parseArgument(option, text, quantities.parseDuration);
}

/** Parses `--timeout`: a duration of at least a second, in seconds if it has no unit. */
export function parseTimeout(text: string): number {
  const timeoutMs = parseArgument('--timeout', text, () => quantities.parseDuration(text, 's'));
  if (timeoutMs >= 1000) return timeoutMs;
  throw new ArchipelagoError('invalid-argument', `--timeout must be at least 1s, not ${text}`, {
    hint: 'omit it to wait as long as the nodes make progress',
  });
}
