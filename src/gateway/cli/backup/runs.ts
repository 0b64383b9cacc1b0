/** `archipelago backup runs`. */
import type { RunView } from '../../../api/backups/site.ts';
import { table, warn } from '../../../terminal/output.ts';
import { formatTime } from '../../../terminal/times.ts';
import type { LeafCommand } from '../leaf.ts';
import { asOfOption, type FromOptions, targetOptions } from './options.ts';
import { runOnTarget } from './runner.ts';

export const runsCommand = (): LeafCommand<FromOptions> => ({
  usage: 'runs',
  summary: 'List the site backups and scheduled runs in a target, oldest first',
  details: '`backup restore --run` and `backup rm` take their ids. Needs no cluster.',
  options: [...targetOptions('--from'), asOfOption()],
  examples: ['backup runs --from /mnt/backups'],
  async run(call) {
    const { runs, unreadable } = await runOnTarget(call, call.options.from, 'listRuns', {}, 'Listing');
    warn(unreadable.map(({ problem }) => problem));
    return { json: runs, text: runs.length === 0 ? 'No runs.' : runTable(runs) };
  },
});

function runTable(runs: readonly RunView[]): string {
  const rows = runs.map((run) => [
    run.id,
    formatTime(run.startedAt),
    run.finishedAt === null ? 'unfinished' : run.isComplete ? 'complete' : 'incomplete',
    `${run.backups}/${run.volumes}`,
    String(run.objects ?? '-'),
    run.hasSecrets ? 'yes' : 'no',
    run.schedule?.name ?? '-',
    run.clusterId,
  ]);
  const header = ['ID', 'STARTED', 'STATE', 'VOLUMES', 'OBJECTS', 'KEYS', 'SCHEDULE', 'CLUSTER'];
  return table(header, rows, ['VOLUMES', 'OBJECTS'], ['CLUSTER', 'KEYS', 'SCHEDULE']);
}
