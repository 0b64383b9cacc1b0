/** The schedules that cover a volume, and its last snapshot and backup. */
import type { CoverageView, ScheduleView, VolumeRow } from '../../../../../api/admin.ts';
import { plural } from '../../../../web/format.ts';
import { api } from '../../api.ts';
import { useResource } from '../../resource.ts';
import { jobs } from '../../stream.ts';
import {
  Button,
  Card,
  type Column,
  ErrorText,
  Loaded,
  Name,
  Notice,
  type Stat,
  Stats,
  Status,
  StrongName,
  Table,
  Time,
  type Tone,
} from '../../ui.ts';
import { JobSummary } from '../jobs/parts.tsx';
import { nextRun, retention, timing } from '../schedules/list.tsx';
import { type Target, volumeLink } from './target.ts';

/** A schedule becomes overdue, and a backup is removed, without an event. */
const REFRESH_MS = 15_000;

type ScheduleState = CoverageView['schedules'][number]['state'];
type CoveringSchedule = ScheduleView & { state: ScheduleState };

const STATES: Record<ScheduleState, readonly [Tone, string]> = {
  active: ['good', 'Active'],
  failed: ['danger', 'Failed'],
  overdue: ['warning', 'Overdue'],
  paused: ['warning', 'Paused'],
};

const stateStatus = (state: ScheduleState) => <Status tone={STATES[state][0]}>{STATES[state][1]}</Status>;

const COLUMNS: Column<CoveringSchedule>[] = [
  { header: 'Schedule', kind: 'main', cell: ({ name }) => <Name text={name} href="#/schedules" /> },
  { header: 'State', cell: ({ state }) => stateStatus(state) },
  { header: 'Keeps', cell: retention },
  { header: 'Cron', cell: timing },
  { header: 'Next run', cell: (schedule) => (schedule.runningSince ? 'Running' : nextRun(schedule)) },
];

export function schedulesSummary({ schedules }: CoverageView) {
  if (schedules.length === 0) return <span class="muted">None</span>;
  const inactive = schedules.find(({ state }) => state !== 'active');
  return (
    <span title={schedules.map(({ name, state }) => `${name}: ${state}`).join(', ')}>
      {inactive ? stateStatus(inactive.state) : `${schedules.length} active`}
    </span>
  );
}

/** Returns null if the volume is gone. */
async function fetchCoverage(id: string, signal: AbortSignal) {
  const [rows, all] = await Promise.all([
    api('listVolumes', { query: { ids: id, fields: 'coverage,children' } }, signal),
    api('listSchedules', {}, signal),
  ]);
  const [row] = rows as unknown as Pick<VolumeRow, 'coverage' | 'children'>[];
  if (!row?.coverage) return null;
  const schedules = row.coverage.schedules.flatMap(({ name, state }) =>
    all.filter((schedule) => schedule.name === name).map((schedule) => ({ ...schedule, state })),
  );
  return { ...row.coverage, schedules, snapshots: row.children };
}

export function CoverageCard({ volume: { id, name } }: { volume: Target }) {
  const coverage = useResource((signal) => fetchCoverage(id, signal), [id], {
    everyMs: REFRESH_MS,
    refreshOn: ({ type, volumes }) => type.startsWith('schedule.') || volumes.some((volume) => volume.id === id),
  });
  const running = jobs.value?.jobs.find(
    (job) => job.kind === 'backup' && job.state === 'running' && job.target === name,
  );
  const content = (view: typeof coverage.data) => {
    if (!view) return null;
    const { lastSnapshot: snapshot, lastBackup: backup, schedules, snapshots } = view;
    const items: Stat[] = [
      snapshot
        ? [
            'Last snapshot',
            <Time value={snapshot.createdAt} />,
            <Name wrap text={snapshot.name} href={volumeLink(snapshot.id)} />,
          ]
        : ['Last snapshot', 'None'],
      backup
        ? [
            'Last backup',
            backup.damaged ? 'Damaged' : <Time value={backup.snapshotAt} />,
            `${backup.damaged ? '' : 'the point in time of '}backup ${backup.id}`,
          ]
        : ['Last backup', 'No record', 'a target may still have older backups'],
      ['Kept in the cluster', plural(snapshots, 'snapshot')],
    ];
    return (
      <>
        <div class="coverage stack">
          <Stats items={items} />
          {running && <JobSummary job={running} />}
          {backup?.damaged && (
            <Notice tone="danger">The last backup has failed its verification. Back up the volume again.</Notice>
          )}
          {gapNotice(schedules)}
          {schedules.map((schedule) => failureNotice(schedule, name))}
        </div>
        {schedules.length > 0 && (
          <Table label="Schedules" stacked columns={COLUMNS} rows={schedules} rowKey={({ id }) => id} />
        )}
      </>
    );
  };
  return (
    <Card title="Data protection" flush>
      <Loaded resource={coverage}>{content}</Loaded>
    </Card>
  );
}

function gapNotice(schedules: readonly CoveringSchedule[]) {
  const action = (
    <Button small href="#/schedules">
      Show schedules
    </Button>
  );
  const notice = (tone: Tone, text: string) => (
    <Notice tone={tone} action={action}>
      {text}
    </Notice>
  );
  if (schedules.length === 0)
    return notice('warning', 'No schedule covers this volume. Give it the labels of a schedule.');
  if (schedules.some(({ state, paused }) => state === 'paused' && !paused))
    return notice('warning', 'Schedules do not run until the recovery of the cluster is complete.');
  if (schedules.some(({ target, paused }) => target !== null && !paused)) return null;
  if (schedules.every(({ paused }) => paused)) return notice('warning', 'All schedules of this volume are paused.');
  return notice('info', 'No schedule backs up this volume. Snapshots do not survive the loss of the store.');
}

function failureNotice({ name, state, lastRun }: CoveringSchedule, volume: string) {
  const failure = lastRun?.failures.find((each) => each.volume === volume || each.volume === null);
  if (state !== 'failed' || failure === undefined) return null;
  return (
    <Notice tone="warning">
      The last run of <StrongName text={name} /> failed. <ErrorText error={failure.error} />
    </Notice>
  );
}
