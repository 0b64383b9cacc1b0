/** `archipelago standby …`: a cluster that follows the backups of another one. */
import { type Command, Option } from 'commander';
import { plural } from '../../../base/index.ts';
import { table, warn } from '../../../terminal/output.ts';
import { formatTime } from '../../../terminal/times.ts';
import { addGroup, addLeaf, type CliSession } from '../leaf.ts';
import { parseLabels } from '../options/labels.ts';
import { repeatable } from '../options/repeated-options.ts';
import { cleanupCommand } from './cleanup.ts';
import { followCommand } from './follow.ts';
import { promoteCommand } from './promote.ts';
import { statusCommand } from './status.ts';
import { syncCommand } from './sync.ts';

export function addStandbyCommands(program: Command, session: CliSession): void {
  const standby = addGroup(program, 'standby', 'Follow the backups of another cluster, and take over its volumes');
  addLeaf(standby, session, followCommand());
  addLeaf(standby, session, statusCommand());
  addLeaf(standby, session, syncCommand());
  addLeaf<{ suffix: string; label?: string[] }>(standby, session, {
    usage: 'drill',
    summary: 'Clone the volumes of the standby for a test, while it keeps following',
    details:
      'The members of a group show one instant. The clones get the label standby-drill=true, and none of the ' +
      'settings of their volumes. Remove them like any volume.',
    options: [
      new Option('--suffix <text>', 'append this to the name of each volume').default('-drill'),
      repeatable('--label <key=value>', 'only the volumes that have this label at the primary'),
    ],
    examples: ['standby drill', 'standby drill --label vm=db --suffix .monday'],
    async run({ api, options: { suffix, label } }) {
      const drill = await api('drillStandby', { body: { suffix, labels: parseLabels({ ...(label && { label }) }) } });
      warn(drill.warnings);
      const rows = drill.volumes.map(({ name, snapshotAt }) => [name, formatTime(snapshotAt)]);
      return { json: drill, text: table(['VOLUME', 'DATA AS OF'], rows) };
    },
  });
  addLeaf(standby, session, promoteCommand());
  addLeaf(standby, session, cleanupCommand());
  addLeaf<{ removeReplicas?: true }>(standby, session, {
    usage: 'stop',
    summary: 'Stop following',
    details: 'The replicas stay as snapshots, and a later `standby follow` of the same schedule continues from them.',
    options: [new Option('--remove-replicas', 'remove the replicas; their clones stay')],
    examples: ['standby stop', 'standby stop --remove-replicas'],
    async run({ api, options: { removeReplicas } }) {
      const result = await api('stopStandby', { query: { removeReplicas } });
      warn(result.warnings);
      const kept = result.keptReplicas === 0 ? '' : ` Kept ${plural(result.keptReplicas, 'replica')}.`;
      return { json: result, text: `Stopped the standby.${kept}` };
    },
  });
}
