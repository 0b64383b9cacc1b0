import { expect, it } from 'vitest';
import { expiredBackups } from '../../../src/services/schedules/backup-run.ts';

/** An id consists of the volume, the run, and the schedule: `s` is ours, `t` has the same name, and `-` is none. */
function backupOf(id: string) {
  const [volumeId = '', run = '', scheduleId = ''] = id;
  return { id, volumeId, schedule: scheduleId === '-' ? null : { id: scheduleId, name: 'nightly', run } };
}

it.each([
  ['the oldest backups of each volume', 'a1s b1s a2s a3s a4s b4s', 'a1s a2s'],
  ['nothing of a volume that this run has not backed up', 'a1s a2s a3s a4t b4s', ''],
  ['neither manual backups nor those of another schedule', 'a0- a0t a1s a2t a3- a4s', ''],
  ['the second backup of a run, which does not count', 'a3s a4s a4s2', 'a4s2'],
  ['by the order of the runs, whatever the clocks of the leaders', 'a4s a3s a2s', 'a2s'],
  ['nothing of later runs', 'a3s a4s a5s a6s a7s', ''],
])('run 4 of a schedule that keeps 2 prunes %s', (_, ids, expected) => {
  const expired = expiredBackups(ids.split(' ').map(backupOf), { scheduleId: 's', startedAt: '4' }, { keep: 2 });
  expect(expired.join(' ')).toBe(expected);
});
