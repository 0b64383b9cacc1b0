/** Descriptions of backup verifications, for the CLI and the dashboard. The browser loads this file. */
import { plural } from '../../base/portable.ts';
import type { BackupVerification } from '../backups/views.ts';

/** Returns `2 backups`, or `2 backups and 4 parts of site backups`. */
export function describeVerified(verdicts: BackupVerification['backups']): string {
  const parts = verdicts.filter(({ part }) => part !== undefined).length;
  const backups = plural(verdicts.length - parts, 'backup');
  return parts === 0 ? backups : `${backups} and ${plural(parts, 'part')} of site backups`;
}
