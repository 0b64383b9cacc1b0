/** `archipelago standby status`, and the text that shows a standby. */
import type { StandbyView } from '../../../api/standby.ts';
import { plural } from '../../../base/index.ts';
import { sheet, table, warn } from '../../../terminal/output.ts';
import { formatSize } from '../../../terminal/sizes.ts';
import { formatTime } from '../../../terminal/times.ts';
import type { LeafCommand } from '../leaf.ts';

export function statusCommand(): LeafCommand<object> {
  return {
    usage: 'status',
    summary: 'Show what this cluster follows, its lag and its volumes',
    details: 'The lag is the age of the newest run of which every volume has its data here.',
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
  const rows = {
    state: promotion ? `promoted at ${formatTime(promotion.promotedAt)}` : state + (view.lagging ? ', lagging' : ''),
    target,
    schedule: `${schedule} of ${sourceClusterId ? `cluster ${sourceClusterId}` : 'a cluster that has no run yet'}`,
    'applied run': appliedRun ? `${appliedRun} of ${formatTime(appliedRunAt!)}` : 'none yet',
    'pending run': view.pendingRun,
    lag: lagSeconds !== null && (lagSeconds < 120 ? `${lagSeconds} s` : `${Math.round(lagSeconds / 60)} min`),
    'in the target': promotion && (promotion.recorded ? 'recorded' : 'not recorded yet'),
    'without a backup': promotion && plural(promotion.volumesWithoutBackup, 'volume'),
    problem: problem && problem.message + (problem.hint ? `; ${problem.hint}` : ''),
  };
  return Object.entries(rows).flatMap(([key, value]) => (value ? [[key, value] as [string, string]] : []));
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
  return [sheet(summaryOf(view)), ...volumes].join('\n\n');
}
