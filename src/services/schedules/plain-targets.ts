/**
 * The schedules of an encrypted cluster that have a plain target. From feature level 8, each runs only with the
 * operator's consent. It may lack that because it is older than the level, or was restored from a plain cluster.
 */
import { ArchipelagoError, supports } from '../../base/index.ts';
import type { Schedule } from '../../registry/index.ts';

export const lacksConsent = ({ target }: Schedule) => target !== null && !target.encrypted && !target.allowPlain;

export function refusePlainRun(schedule: Schedule, isStoreEncrypted: boolean, level: number): void {
  if (!isStoreEncrypted || !supports(level, 'plainTargetConsent') || !lacksConsent(schedule)) return;
  throw new ArchipelagoError(
    'conflict',
    `the store is encrypted, but the target ${schedule.target!.location} is plain`,
    {
      hint:
        `run \`archipelago schedule update ${schedule.name}\` with --to NEW_TARGET and --key-file, ` +
        'or with --allow-plain',
    },
  );
}
