/** The card of a cluster that follows the backups of another one, or has taken over its volumes. */
import type { StandbyView } from '../../../../../api/standby.ts';
import { formatBytes, formatDuration, plural } from '../../../../web/format.ts';
import { api } from '../../api.ts';
import { useResource } from '../../resource.ts';
import { can } from '../../session.ts';
import { Card, type Column, ErrorText, type Fact, Facts, Name, Notice, Status, Table, Time } from '../../ui.ts';
import { LateGroups } from './late-groups.tsx';

/** Neither an applied run nor the progress of a copy causes an event. */
const REFRESH_MS = 5000;
const PAGE_ROWS = 10;
const OVERVIEW_ROWS = 3;

export const useStandby = () =>
  useResource((signal) => api('standbyStatus', {}, signal), [], { refreshOn: 'standby.', everyMs: REFRESH_MS });

const COLUMNS: Column<StandbyView['volumes'][number]>[] = [
  { header: 'Volume', kind: 'main', cell: ({ name }) => <Name text={name} />, sortBy: ({ name }) => name },
  { header: 'State', cell: ({ promoted }) => (promoted ? 'Promoted' : 'Replica') },
  { header: 'Data as of', cell: ({ snapshotAt }) => <Time value={snapshotAt} />, sortBy: (row) => row.snapshotAt },
  { header: 'Backup', hide: 'medium', cell: ({ backup }) => <span class="mono">{backup}</span> },
  { header: 'Size', kind: 'number', cell: ({ size }) => formatBytes(size), sortBy: ({ size }) => size },
];

/** Shows nothing unless the cluster is a standby. */
export function StandbyCard({ standby }: { standby: StandbyView | null | undefined }) {
  if (!standby || standby.state === 'none') return null;
  const { promotion, problem, volumes } = standby;
  const description = promotion
    ? 'This cluster has taken over the volumes of another one.'
    : "This cluster applies each run of another cluster's backup schedule.";
  return (
    <Card title="Standby" description={description} flush>
      <div class="standby stack">
        <Facts items={factsOf(standby)} />
        {problem && (
          <Notice tone="warning">
            <ErrorText error={problem} />
          </Notice>
        )}
        {promotion && remainingSteps(promotion).map((step) => <Notice tone="warning">{step}</Notice>)}
      </div>
      <LateGroups standby={standby} />
      {volumes.length > 0 && (
        <Table
          label="Volumes of the standby"
          stacked
          columns={COLUMNS}
          rows={volumes}
          rowKey={({ snapshot }) => snapshot}
          pageRows={PAGE_ROWS}
        />
      )}
    </Card>
  );
}

/** Says on the overview that the cluster is a standby. */
export function StandbyOverview() {
  const standby = useStandby().data;
  if (standby?.state !== 'following') return null;
  const details = (
    <a class="button quiet small" href="#/schedules" aria-label="Details of the standby">
      Details
    </a>
  );
  const description = `This cluster is a standby. It follows another cluster's schedule ${standby.schedule}.`;
  return (
    <Card title="Standby" description={description} actions={details} flush>
      <div class="standby">
        <Facts items={[['State', state(standby)], ...lagsOf(standby)]} />
      </div>
      <LateGroups standby={standby} pageRows={OVERVIEW_ROWS} />
    </Card>
  );
}

function lagsOf({ lagSeconds, behind, promotion }: StandbyView): (Fact | false)[] {
  const others = behind?.otherLagSeconds ?? null;
  return [
    promotion === null && ['Lag', lagSeconds === null ? 'No whole run yet' : formatDuration(lagSeconds * 1000)],
    others !== null && ['Lag of the other groups', formatDuration(others * 1000)],
  ];
}

function factsOf(standby: StandbyView): (Fact | false)[] {
  const { schedule, sourceClusterId, appliedRun, appliedRunAt, bytesPerSecond, promotion } = standby;
  const target = standby.target!;
  const href = can('listBackups') ? `#/backups?${new URLSearchParams({ target, view: 'runs' })}` : undefined;
  const run = appliedRunAt && (
    <>
      <span class="mono">{appliedRun}</span>, started <Time value={appliedRunAt} />
    </>
  );
  return [
    ['State', state(standby)],
    ['Schedule', <Name wrap text={sourceClusterId ? `${schedule} of cluster ${sourceClusterId}` : schedule!} />],
    ['Target', <Name text={target} href={href} />],
    ['Applied run', run ?? 'None yet'],
    ...lagsOf(standby),
    typeof bytesPerSecond === 'number' && ['Bandwidth limit', `${formatBytes(bytesPerSecond)}/s`],
    promotion !== null && ['Promoted', <Time value={promotion.promotedAt} />],
  ];
}

function state({ promotion, problem, lagging, behind }: StandbyView) {
  if (promotion && remainingSteps(promotion).length > 0) return <Status tone="warning">Promotion unfinished</Status>;
  if (promotion) return <Status tone="good">Promoted</Status>;
  if (problem) return <Status tone="danger">Failing</Status>;
  if (behind?.groups.some((group) => group.firstCopy && group.state === 'copying'))
    return <Status tone="info">First copy</Status>;
  return lagging ? <Status tone="warning">Lagging</Status> : <Status tone="good">Following</Status>;
}

function remainingSteps({ pendingVolumes, volumesWithoutBackup, recorded }: NonNullable<StandbyView['promotion']>) {
  return [
    pendingVolumes > 0 && (
      <>
        The promotion has not created {plural(pendingVolumes, 'volume')}. Repeat{' '}
        <code>archipelago standby promote</code>.
      </>
    ),
    volumesWithoutBackup > 0 &&
      `The promotion has left ${plural(volumesWithoutBackup, 'volume')} without a backup. Run a backup schedule.`,
    !recorded && 'The target has no record of the promotion yet, so a returning primary would continue its schedule.',
  ].filter((step) => step !== false);
}
