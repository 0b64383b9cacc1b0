/** The schedules for snapshots and backups, with the errors of their last runs. */
import type { ScheduleView } from '../../../../../api/admin.ts';
import { describeRetention } from '../../../../../api/schedule-text.ts';
import { api } from '../../api.ts';
import { plural } from '../../format.ts';
import { useResource } from '../../resource.ts';
import { can, hasRole } from '../../session.ts';
import {
  Button,
  Card,
  type Column,
  Empty,
  ErrorText,
  Loaded,
  Menu,
  Name,
  Notice,
  Page,
  Status,
  StrongName,
  Table,
  Time,
} from '../../ui.ts';
import { confirmRemoval, confirmRun, showCreate, showEdit } from './dialogs.tsx';

/** A schedule becomes overdue without an event. */
const REFRESH_MS = 30_000;

export const useSchedules = () =>
  useResource((signal) => api('listSchedules', {}, signal), [], { refreshOn: 'schedule.', everyMs: REFRESH_MS });

const labelText = (labels: object) => Array.from(Object.entries(labels), (label) => label.join('=')).join(', ');

const COLUMNS: Column<ScheduleView>[] = [
  {
    header: 'Name',
    kind: 'main',
    cell: ({ name, labels }) => (
      <>
        <div>
          <Name text={name} />
        </div>
        <div class="muted small">
          <Name text={labelText(labels)} />
        </div>
      </>
    ),
    sortBy: ({ name }) => name,
  },
  {
    header: 'Cron (UTC)',
    cell: ({ cron }) => (
      <code>
        <Name text={cron} />
      </code>
    ),
  },
  { header: 'Keeps', cell: retention },
  { header: 'State', cell: state },
  {
    header: 'Last success',
    cell: ({ lastSuccessAt }) => (lastSuccessAt === null ? 'Never' : <Time value={lastSuccessAt} />),
    sortBy: ({ lastSuccessAt }) => lastSuccessAt,
  },
  {
    header: 'Next run',
    hide: 'medium',
    cell: ({ nextRunAt }) => <Time value={nextRunAt} />,
    sortBy: ({ nextRunAt }) => nextRunAt,
  },
  { header: 'Actions', kind: 'actions', cell: actions },
];

export function SchedulesPage() {
  const schedules = useSchedules();
  const create = (
    <Button kind="primary" icon="plus" onClick={showCreate}>
      Create schedule
    </Button>
  );
  const empty = (
    <Empty icon="schedule" title="No schedules yet">
      Give volumes a label such as <code>tier=gold</code>, and create a schedule for that label.
    </Empty>
  );
  const table = (rows: ScheduleView[]) => (
    <Table label="Schedules" stacked columns={COLUMNS} rows={rows} rowKey={({ id }) => id} empty={empty} />
  );
  return (
    <Page
      title="Schedules"
      actions={can('createSchedule') && create}
      description="A schedule takes snapshots or backups of the volumes with a label, and keeps the newest ones."
    >
      <Card flush>
        <Loaded resource={schedules}>{table}</Loaded>
      </Card>
      {schedules.data?.map(failureCard)}
    </Page>
  );
}

export function retention(schedule: ScheduleView) {
  const { target } = schedule;
  const count = describeRetention(schedule);
  if (target === null) return count;
  const href = can('listBackups') ? `#/backups?${new URLSearchParams({ target })}` : undefined;
  return (
    <div>
      {count}
      <div class="muted small">
        <Name text={target} href={href} />
      </div>
    </div>
  );
}

function state({ runningSince, lastRun, overdue, pruningSuspended }: ScheduleView) {
  if (runningSince !== null) return <Status tone="info">Running</Status>;
  if (lastRun?.ok === false) return <Status tone="danger">Failed</Status>;
  if (overdue) return <Status tone="warning">Overdue</Status>;
  if (pruningSuspended) return <Status tone="warning">Not pruning</Status>;
  if (lastRun === null) return <Status tone="neutral">New</Status>;
  if (lastRun.succeeded === 0) return <Status tone="warning">No volumes</Status>;
  return <Status tone="good">OK, {plural(lastRun.succeeded, 'volume')}</Status>;
}

function actions(schedule: ScheduleView) {
  if (!hasRole(schedule.target === null ? 'operator' : 'admin')) return null;
  return (
    <Menu
      small
      label={`Actions for ${schedule.name}`}
      items={[
        schedule.runningSince === null && { text: 'Run now', onClick: () => confirmRun(schedule) },
        { text: 'Edit', onClick: () => showEdit(schedule) },
        { text: 'Remove', danger: true, onClick: () => confirmRemoval(schedule) },
      ]}
    />
  );
}

function failureCard({ id, name, lastRun }: ScheduleView) {
  if (lastRun === null || lastRun.ok) return null;
  const { failed, succeeded, failures } = lastRun;
  const extent = failed === 0 ? '' : ` for ${failed} of ${plural(failed + succeeded, 'volume')}`;
  return (
    <Card key={id} title={`The last run of ${name} failed${extent}`}>
      {failures.map(({ volume, error }) => (
        <Notice tone="warning">
          {volume !== null && <StrongName text={volume} />}
          <p>
            <ErrorText error={error} />
          </p>
        </Notice>
      ))}
    </Card>
  );
}
