/** The schedules for snapshots and backups, with the errors of their last runs. */
import type { ScheduleView } from '../../../../../api/admin.ts';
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
  html,
  Loaded,
  Menu,
  Name,
  Notice,
  Page,
  Status,
  Table,
  Time,
} from '../../ui.ts';
import { confirmRemoval, confirmRun, nounOf, showCreate, showEdit } from './dialogs.tsx';

/** A schedule becomes overdue without an event. */
const REFRESH_MS = 30_000;

export const useSchedules = () =>
  useResource((signal) => api('listSchedules', {}, signal), [], { refreshOn: 'schedule.', everyMs: REFRESH_MS });

const labelText = (labels: object) => Array.from(Object.entries(labels), (label) => label.join('=')).join(', ');

const COLUMNS: Column<ScheduleView>[] = [
  {
    header: 'Name',
    kind: 'main',
    cell: ({ name, labels }) => html`<div><${Name} text=${name} /></div>
      <div class="muted small"><${Name} text=${labelText(labels)} /></div>`,
    sortBy: ({ name }) => name,
  },
  { header: 'Cron (UTC)', cell: ({ cron }) => html`<code><${Name} text=${cron} /></code>` },
  { header: 'Keeps', cell: retention },
  { header: 'State', cell: state },
  {
    header: 'Last success',
    cell: ({ lastSuccessAt }) => (lastSuccessAt === null ? 'Never' : html`<${Time} value=${lastSuccessAt} />`),
    sortBy: ({ lastSuccessAt }) => lastSuccessAt,
  },
  {
    header: 'Next run',
    hide: 'medium',
    cell: ({ nextRunAt }) => html`<${Time} value=${nextRunAt} />`,
    sortBy: ({ nextRunAt }) => nextRunAt,
  },
  { header: 'Actions', kind: 'actions', cell: actions },
];

export function SchedulesPage() {
  const schedules = useSchedules();
  const create = html`<${Button} kind="primary" icon="plus" onClick=${showCreate}>Create schedule<//>`;
  const empty = html`<${Empty} icon="schedule" title="No schedules yet">
    Give volumes a label such as <code>tier=gold</code>, and create a schedule for that label.
  <//>`;
  const table = (rows: ScheduleView[]) =>
    html`<${Table} label="Schedules" stacked columns=${COLUMNS} rows=${rows} rowKey=${({ id }: ScheduleView) => id}
      empty=${empty} />`;
  return html`<${Page} title="Schedules" actions=${can('createSchedule') && create}
    description="A schedule takes snapshots or backups of the volumes with a label, and keeps the newest ones.">
    <${Card} flush><${Loaded} resource=${schedules}>${table}<//><//>
    ${schedules.data?.map(failureCard)}
  <//>`;
}

function retention(schedule: ScheduleView) {
  const { keep, target } = schedule;
  const count = plural(keep, nounOf(schedule));
  if (target === null) return count;
  const href = can('listBackups') ? `#/backups?${new URLSearchParams({ target })}` : undefined;
  return html`<div>${count}<div class="muted small"><${Name} text=${target} href=${href} /></div></div>`;
}

function state({ runningSince, lastRun, overdue, pruningSuspended }: ScheduleView) {
  if (runningSince !== null) return html`<${Status} tone="info">Running<//>`;
  if (lastRun?.ok === false) return html`<${Status} tone="danger">Failed<//>`;
  if (overdue) return html`<${Status} tone="warning">Overdue<//>`;
  if (pruningSuspended) return html`<${Status} tone="warning">Not pruning<//>`;
  if (lastRun === null) return html`<${Status} tone="neutral">New<//>`;
  if (lastRun.succeeded === 0) return html`<${Status} tone="warning">No volumes<//>`;
  return html`<${Status} tone="good">OK, ${plural(lastRun.succeeded, 'volume')}<//>`;
}

function actions(schedule: ScheduleView) {
  if (!hasRole(schedule.target === null ? 'operator' : 'admin')) return null;
  return html`<${Menu} small label="Actions for ${schedule.name}" items=${[
    schedule.runningSince === null && { text: 'Run now', onClick: () => confirmRun(schedule) },
    { text: 'Edit', onClick: () => showEdit(schedule) },
    { text: 'Remove', danger: true, onClick: () => confirmRemoval(schedule) },
  ]} />`;
}

function failureCard({ id, name, lastRun }: ScheduleView) {
  if (lastRun === null || lastRun.ok) return null;
  const { failed, succeeded, failures } = lastRun;
  const extent = failed === 0 ? '' : ` for ${failed} of ${plural(failed + succeeded, 'volume')}`;
  return html`<${Card} key=${id} title="The last run of ${name} failed${extent}">
    ${failures.map(
      ({ volume, error }) => html`<${Notice} tone="warning">
        ${volume !== null && html`<strong><${Name} wrap text=${volume} /></strong>`}
        <p><${ErrorText} error=${error} /></p>
      <//>`,
    )}
  <//>`;
}
