/** `archipelago standby status`, and the text that shows a standby. */
import type { LateGroupView, StandbyView } from '../../../api/standby.ts';
import { activityOf, newVolumesOf, percentOf } from '../../../api/text/late-groups.ts';
import { plural } from '../../../base/index.ts';
import { sheet, table, warn } from '../../../terminal/output.ts';
import { formatSize } from '../../../terminal/sizes.ts';
import { visible } from '../../../terminal/text.ts';
import { formatLag, formatTime } from '../../../terminal/times.ts';
import type { LeafCommand } from '../leaf.ts';

export function statusCommand(): LeafCommand<object> {
  return {
    usage: 'status',
    summary: 'Show what this cluster follows, its lag and its volumes',
    details:
      'The lag is the age of the newest run of which every volume has its data here. A group that ' +
      'is behind has a row with its own lag, and with the progress of its transfer.',
    examples: ['standby status', 'standby status --json'],
    async run({ api }) {
      const view = await api('standbyStatus');
      warn(view.warnings);
      return { json: view, text: statusText(view) };
    },
  };
}

export function summaryOf(view: StandbyView): [string, string][] {
  const { state, target, schedule, sourceClusterId, appliedRun, appliedRunAt, lagSeconds, problem, promotion } = view;
  const { behind, bytesPerSecond } = view;
  const rows = {
    state: promotion ? `promoted at ${formatTime(promotion.promotedAt)}` : state + conditionOf(view),
    paused: view.awaitsConfirmation && 'since a recovery, until `archipelago backup confirm`',
    target,
    schedule: `${schedule} of ${sourceClusterId ? `cluster ${sourceClusterId}` : 'a cluster that has no run yet'}`,
    'applied run': appliedRun ? `${appliedRun} of ${formatTime(appliedRunAt!)}` : 'none yet',
    'pending run': view.pendingRun,
    lag: lagSeconds !== null && formatLag(lagSeconds),
    'groups behind': behind && String(behind.groups.length + behind.moreGroups),
    'lag of the others': typeof behind?.otherLagSeconds === 'number' && formatLag(behind.otherLagSeconds),
    bandwidth: bytesPerSecond && `${formatSize(bytesPerSecond)}/s`,
    'in the target': promotion && (promotion.recorded ? 'recorded' : 'not recorded yet'),
    'without a backup': promotion && plural(promotion.volumesWithoutBackup, 'volume'),
    problem: problem && problem.message + (problem.hint ? `; ${problem.hint}` : ''),
  };
  return Object.entries(rows).flatMap(([key, value]) => (value ? [[key, value] as [string, string]] : []));
}

function conditionOf({ lagging, behind }: StandbyView): string {
  const isCopying = behind?.groups.some(({ firstCopy, state }) => firstCopy && state === 'copying');
  return isCopying ? ', in a first copy' : lagging ? ', lagging' : '';
}

function lateGroupsText(groups: readonly LateGroupView[]): string[] {
  if (groups.length === 0) return [];
  const rows = groups.map((group) => {
    const { name, lagSeconds, doneBytes, totalBytes } = group;
    const added = newVolumesOf(group).map(({ name, size }) => (size === null ? name : `${name} (${formatSize(size)})`));
    const progress =
      totalBytes > 0 ? `${formatSize(doneBytes)} of ${formatSize(totalBytes)}, ${percentOf(group)} %` : '-';
    return [
      name,
      lagSeconds === null ? '-' : formatLag(lagSeconds),
      activityOf(group),
      progress,
      added.join(', ') || '-',
    ];
  });
  const failures = groups.flatMap(({ problem, retryAt }) =>
    problem ? visible(problem.message + (retryAt ? `; next attempt at ${formatTime(retryAt)}` : '')) : [],
  );
  const header = ['GROUP BEHIND', 'LAG', 'STATE', 'PROGRESS', 'NEW VOLUMES'];
  return [table(header, rows, ['LAG']), ...(failures.length > 0 ? [failures.join('\n')] : [])];
}

export function statusText(view: StandbyView): string {
  if (view.state === 'none') return 'This cluster is not a standby. See: archipelago standby follow --help';
  const pending = view.volumes.filter(({ promoted }) => !promoted);
  const rows = pending.map(({ name, size, snapshotAt, snapshot }) => [
    name,
    formatSize(size),
    formatTime(snapshotAt),
    snapshot,
  ]);
  const volumes = rows.length === 0 ? [] : [table(['VOLUME', 'SIZE', 'DATA AS OF', 'REPLICA'], rows, ['SIZE'])];
  return [sheet(summaryOf(view)), ...lateGroupsText(view.behind?.groups ?? []), ...volumes].join('\n\n');
}
