/** The table of the groups of which a standby lacks the newest data. */
import type { LateGroupView, StandbyView } from '../../../../../api/standby.ts';
import { activityOf, newVolumesOf, percentOf } from '../../../../../api/text/late-groups.ts';
import { formatBytes, formatDuration, plural } from '../../../../web/format.ts';
import { type Column, Meter, Name, Status, Table, Time } from '../../ui.ts';

const TONES = { 'awaiting-backup': 'warning', queued: 'neutral', copying: 'info', failed: 'danger' } as const;

const COLUMNS: Column<LateGroupView>[] = [
  { header: 'Group behind', kind: 'main', cell: ({ name }) => <Name text={name} /> },
  { header: 'State', cell: stateOf },
  { header: 'Lag', cell: ({ lagSeconds }) => (lagSeconds === null ? 'No replica' : formatDuration(lagSeconds * 1000)) },
  { header: 'New volumes', cell: (group) => <Name wrap text={namesOf(group)} /> },
  { header: 'Progress', cell: progressOf },
];

export function LateGroups({ standby: { behind }, pageRows = 10 }: { standby: StandbyView; pageRows?: number }) {
  if (behind === undefined) return null;
  return (
    <>
      <Table
        label="Groups that are behind"
        stacked
        columns={COLUMNS}
        rows={behind.groups}
        rowKey={({ name }) => name}
        pageRows={pageRows}
      />
      {behind.moreGroups > 0 && <p class="standby muted">Not listed: {plural(behind.moreGroups, 'further group')}.</p>}
    </>
  );
}

function namesOf(group: LateGroupView): string {
  const names = newVolumesOf(group).map(({ name, size }) => (size === null ? name : `${name} (${formatBytes(size)})`));
  return names.join(', ') || 'None';
}

function stateOf(group: LateGroupView) {
  const activity = activityOf(group);
  return (
    <div>
      <Status tone={TONES[group.state]}>{activity[0]!.toUpperCase() + activity.slice(1)}</Status>
      {group.retryAt && (
        <div class="muted small">
          Next attempt <Time value={group.retryAt} />
        </div>
      )}
    </div>
  );
}

function progressOf(group: LateGroupView) {
  const { name, doneBytes, totalBytes } = group;
  if (totalBytes === 0) return '–';
  return (
    <div>
      <Meter progress label={`Transfer of ${name}`} value={doneBytes} max={totalBytes} />
      <span class="muted small nowrap">
        {formatBytes(doneBytes)} of {formatBytes(totalBytes)}, {percentOf(group)}%
      </span>
    </div>
  );
}
