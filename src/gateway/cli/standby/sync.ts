/** `archipelago standby sync`. */

import { describeBehind } from '../../../api/text/late-groups.ts';
import { warn } from '../../../terminal/output.ts';
import type { LeafCommand } from '../leaf.ts';
import { statusText } from './status.ts';

export function syncCommand(): LeafCommand<object> {
  return {
    usage: 'sync',
    summary: 'Wait until the standby has applied all that the target has now',
    details:
      'It exits with status 1 if the target is unreachable, if a backup could not be applied, or if the schedule ' +
      'has no whole run yet. It warns if the newest run is too old.',
    examples: ['standby sync'],
    async run({ api }) {
      const view = await api('syncStandby');
      // The primary may still be sending a volume.
      warn(view.behind && !view.lagging ? [...view.warnings, describeBehind(view.behind)] : view.warnings);
      const ok = view.problem === null && (view.state !== 'following' || view.appliedRun !== null);
      return { json: view, text: statusText(view), exitStatus: ok ? 0 : 1 };
    },
  };
}
