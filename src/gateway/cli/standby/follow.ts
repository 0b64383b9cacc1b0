/** `archipelago standby follow`. */
import { Option } from 'commander';
import { warn } from '../../../terminal/output.ts';
import { connectWithTarget, keyFileOption, keyOf } from '../backup/options.ts';
import type { LeafCommand } from '../leaf.ts';

export function followCommand(): LeafCommand<{ from: string; schedule: string; keyFile?: string; cluster?: string }> {
  return {
    usage: 'follow',
    summary: "Apply each run of another cluster's backup schedule as it appears",
    details:
      'The clusters need no connection to each other. Every voter must be able to read and write the target. The ' +
      'command returns once the cluster has recorded it. It needs feature level 6. See docs/guides/standby.md.',
    options: [
      new Option(
        '--from <target>',
        'the directory or s3://BUCKET/PREFIX to which the schedule writes',
      ).makeOptionMandatory(),
      new Option('--schedule <name>', 'the name of the schedule at the primary').makeOptionMandatory(),
      keyFileOption(),
      new Option('--cluster <id>', 'the primary, if several clusters have such a schedule in the target'),
    ],
    examples: ['standby follow --from s3://backups/site-a --schedule mirror --key-file backup.key'],
    async run(call) {
      const { from: target, schedule, cluster } = call.options;
      const { node, body } = await connectWithTarget(call.client, {
        target,
        schedule,
        cluster,
        ...(await keyOf(call.options.keyFile)),
      });
      const view = await node.request('followStandby', { body });
      warn(view.warnings);
      return {
        json: view,
        text: `Following the schedule '${schedule}'. \`archipelago standby status\` shows the lag.`,
      };
    },
  };
}
