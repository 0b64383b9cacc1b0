/** `archipelago backup ls`. */

import { Option } from 'commander';
import type { BackupList } from '../../../api/backups/views.ts';
import { damageWarnings, unsyncedWarnings } from '../../../backup/source-damage.ts';
import { ArchipelagoError, quotePadded } from '../../../base/index.ts';
import { table, warn } from '../../../terminal/output.ts';
import { formatSize } from '../../../terminal/sizes.ts';
import { visible } from '../../../terminal/text.ts';
import { formatTime } from '../../../terminal/times.ts';
import type { LeafCommand } from '../leaf.ts';
import { type ObjectListOptions, objectListOptions, runObjectListing } from './list-objects.ts';
import { asOfOption, OBJECT, targetOptions } from './options.ts';
import { runOnTarget } from './runner.ts';

export const listCommand = (): LeafCommand<ObjectListOptions & { diverged?: true }> => ({
  usage: 'ls [volume]',
  summary: 'List the backups in a target, oldest first, or the backed-up objects',
  details:
    'In place of a volume, object:/ lists the accounts of the newest site backup, object:/ACCOUNT its buckets, and ' +
    'object:/ACCOUNT/BUCKET[/PREFIX] its objects. ' +
    'A warning names each manifest that is damaged or has a newer format. Needs no cluster.',
  options: [
    ...targetOptions('--from'),
    asOfOption(),
    new Option('--diverged', 'list only the backups that are later than the promotion of their volume'),
    ...objectListOptions(),
  ],
  examples: [
    'backup ls --from /mnt/backups',
    'backup ls disk1 --from s3://backups/cluster1 --json',
    'backup ls object:/anna/photos/2026/ --at 2026-01-31 --from /mnt/backups',
  ],
  async run(call) {
    const [name] = call.args;
    // The name of a volume has no slash.
    if (name?.startsWith(OBJECT) && name.includes('/')) {
      if (call.options.diverged) throw new ArchipelagoError('invalid-argument', '--diverged applies only to volumes');
      return runObjectListing(call, name.slice(OBJECT.length));
    }
    const stray = objectListOptions().find((option) => option.attributeName() in call.options);
    if (stray) throw new ArchipelagoError('invalid-argument', `${stray.long} needs a path, such as object:/ACCOUNT`);
    const list = await runOnTarget(call, call.options.from, 'list', {}, 'Listing');
    if (list.noTarget) {
      const text = `There is no backup target at ${visible(call.options.from)}.`;
      if (call.asJson) warn([text]);
      return { json: [], text };
    }
    warn(list.unreadable.map(({ problem }) => problem));
    const backups = list.backups
      .filter(({ volume, volumeId }) => [undefined, volume, `id:${volumeId}`].includes(name))
      .filter(({ diverged }) => diverged || !call.options.diverged);
    warn(backups.flatMap(damageWarnings));
    warn(backups.flatMap(unsyncedWarnings));
    warn(backups.flatMap(({ id, damaged }) => (damaged ? `backup ${id} has failed its last verification` : [])));
    return { json: backups, text: backups.length === 0 ? 'No backups.' : backupTable(backups) };
  },
});

function backupTable(backups: BackupList['backups']): string {
  const hasSources = backups.some(({ snapshotName, group }) => snapshotName || group);
  const rows = backups.map(({ id, volume, snapshotAt, size, dataBytes, schedule, snapshotName, group, ...marks }) => [
    id,
    quotePadded(volume) + (marks.diverged ? ' (diverged)' : '') + (marks.damaged ? ' (damaged)' : ''),
    formatTime(snapshotAt),
    formatSize(size),
    formatSize(dataBytes),
    schedule?.name ?? '-',
    ...(hasSources ? [quotePadded(snapshotName ?? '-'), group?.id ?? '-'] : []),
  ]);
  return table(
    ['ID', 'VOLUME', 'TIME', 'SIZE', 'DATA', 'SCHEDULE', ...(hasSources ? ['SNAPSHOT', 'GROUP'] : [])],
    rows,
    ['SIZE', 'DATA'],
    ['SIZE', 'DATA', 'SCHEDULE'],
  );
}
