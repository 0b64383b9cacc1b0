/** `archipelago standby follow`. */
import { Option } from 'commander';
import { warn } from '../../../terminal/output.ts';
import { formatSize } from '../../../terminal/sizes.ts';
import {
  accessOf,
  allowPlainStoreOption,
  bandwidthOption,
  connectWithTarget,
  keyFileOption,
  keyOf,
} from '../backup/options.ts';
import type { LeafCommand } from '../leaf.ts';

interface FollowOptions {
  from: string;
  schedule: string;
  keyFile?: string;
  cluster?: string;
  bandwidth?: string;
  allowPlain?: true;
}

export function followCommand(): LeafCommand<FollowOptions> {
  return {
    usage: 'follow',
    summary: "Apply each run of another cluster's backup schedule as it appears",
    details:
      'The clusters need no connection to each other. Every voter must be able to read and write the target. The ' +
      'command returns once the cluster has recorded it. Repeat it with another --bandwidth to change the limit, or ' +
      'with 0 to remove it. See docs/guides/standby.md.',
    options: [
      new Option(
        '--from <target>',
        'the directory or s3://BUCKET/PREFIX to which the schedule writes',
      ).makeOptionMandatory(),
      new Option('--schedule <name>', 'the name of the schedule at the primary').makeOptionMandatory(),
      keyFileOption(),
      new Option('--cluster <id>', 'the primary, if several clusters have such a schedule in the target'),
      allowPlainStoreOption(),
      bandwidthOption(),
    ],
    examples: [
      'standby follow --from s3://backups/site-a --schedule mirror --key-file backup.key',
      'standby follow --from s3://backups/site-a --schedule mirror --bandwidth 20M',
    ],
    async run(call) {
      const { from: target, schedule, cluster, bandwidth, allowPlain } = call.options;
      const bytesPerSecond = bandwidth === undefined ? undefined : (accessOf({ bandwidth }).bandwidth ?? null);
      const { node, body } = await connectWithTarget(call.client, {
        target,
        schedule,
        cluster,
        bytesPerSecond,
        allowPlain,
        ...(await keyOf(call.options.keyFile)),
      });
      const view = await node.request('followStandby', { body });
      warn(view.warnings);
      const limit = view.bytesPerSecond ? ` at up to ${formatSize(view.bytesPerSecond)}/s` : '';
      return {
        json: view,
        text: `Following the schedule '${schedule}'${limit}. \`archipelago standby status\` shows the lag.`,
      };
    },
  };
}
