/** Messages for a `file` store that several hosts use without `store.sharedDirectory`. */
import { ArchipelagoError } from '../base/index.ts';

export const KEY = '`store.sharedDirectory`';
const GUIDE = 'docs/guides/stores.md';
export const HOW_TO_SHARE = `stop all nodes, set ${KEY} to true in each node.toml, and start them; see ${GUIDE}`;

export function lackingKey(): ArchipelagoError {
  return new ArchipelagoError(
    'conflict',
    `only one host may use the store's directory unless ${KEY} is set: other hosts could lose flushed data`,
    {
      hint: HOW_TO_SHARE,
    },
  );
}
