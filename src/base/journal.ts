/** Priorities for the systemd journal, which reads them from the start of each line: see sd-daemon(3). */
import { fstatSync } from 'node:fs';

export const JOURNAL_PREFIXES = { error: '<3>', warn: '<4>', info: '<6>', debug: '<7>' } as const;

/**
 * Child processes inherit `JOURNAL_STREAM` even if their output is redirected, so the variable must match the
 * descriptor.
 */
export function isJournal(descriptor: number): boolean {
  const stream = process.env['JOURNAL_STREAM'];
  if (stream === undefined) return false;
  const { dev, ino } = fstatSync(descriptor, { bigint: true });
  return stream === `${dev}:${ino}`;
}
