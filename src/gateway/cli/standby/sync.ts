/** `archipelago standby sync`. */
import type { LeafCommand } from '../leaf.ts';
import { statusText } from './status.ts';

export function syncCommand(): LeafCommand<object> {
  return {
    usage: 'sync',
    summary: 'Wait until the standby has applied all that the target has now',
    details: 'It exits with status 1 if the target is unreachable, or if a backup could not be applied.',
    examples: ['standby sync'],
    async run({ api }) {
      const view = await api('syncStandby');
      return { json: view, text: statusText(view), exitStatus: view.problem === null ? 0 : 1 };
    },
  };
}
