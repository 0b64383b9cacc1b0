/** The dialog with all settings of a schedule, its next runs and the span that it keeps. */
import type { ScheduleDetails, ScheduleView } from '../../../../../api/admin.ts';
import { describeInterval, describeRetention, describeSpan } from '../../../../../api/text/schedules.ts';
import { formatBytes, formatThroughput, plural, sentence } from '../../../../web/format.ts';
import { labelLines } from '../../../../web/texts.ts';
import { Dialog, type Fact, Facts, Name, Notice, showDialog, Time } from '../../ui.ts';

export function selectionText({ all, labels, groupBy }: ScheduleView): string {
  return (all ? 'All volumes' : labelLines(labels).join(', ')) + (groupBy ? `, grouped by ${groupBy}` : '');
}

export function showDetails(schedule: ScheduleDetails, notes: readonly string[] = []): void {
  const { name, cron, timeZone, forecast, paused, supersededBy } = schedule;
  const nextRuns = forecast.nextRuns.map((time) => (
    <div>
      <Time exact value={time} />
    </div>
  ));
  showDialog(
    <Dialog title={`Schedule ${name}`}>
      {schedule.warnings?.map((warning) => (
        <Notice tone="warning">
          <Name wrap text={sentence(warning)} />
        </Notice>
      ))}
      {notes.map((note) => (
        <Notice>
          <Name wrap text={note} />
        </Notice>
      ))}
      <Facts
        items={[
          ['Covers', <Name wrap text={selectionText(schedule)} />],
          ['Cron', <Name wrap text={`${cron} (${timeZone ?? 'UTC'})`} />],
          ['Runs', describeInterval(forecast)],
          ['Next runs (your time)', paused ? 'None while paused' : nextRuns],
          supersededBy !== undefined && ['Superseded by', <Name wrap text={`Cluster ${supersededBy.clusterId}`} />],
          ['Keeps', describeRetention(schedule)],
          ['Span kept', describeSpan(forecast)],
          ...backupFacts(schedule),
        ]}
      />
    </Dialog>,
  );
}

function backupFacts(schedule: ScheduleDetails): (Fact | false)[] {
  const { target, encrypted, parallel, bytesPerSecond, chunkBytes, verifyDays, keepRemovedDays } = schedule;
  const verification = schedule.lastRun?.verification;
  if (target === null) return [];
  return [
    ['Target', <Name wrap text={target} />],
    ['Encrypted', encrypted ? 'Yes' : 'No'],
    ['Keep removed', keepRemovedDays ? plural(keepRemovedDays, 'day') : 'Forever'],
    parallel != null && ['Parallel volumes', parallel],
    bytesPerSecond != null && ['Bandwidth', formatThroughput(bytesPerSecond)],
    chunkBytes != null && ['Chunk size', formatBytes(chunkBytes)],
    verifyDays != null && ['Verify every', verifyDays === 0 ? 'Off' : plural(verifyDays, 'day')],
    verification !== undefined && [
      'Last verification',
      `${plural(verification.chunks, 'chunk')} read, ${plural(verification.damagedBackups, 'backup')} damaged`,
    ],
  ];
}
