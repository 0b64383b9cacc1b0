/** What people are told where a store of the kind `file` is used by more hosts than its configuration says. */
import { ArchipelagoError } from '../base/index.ts';

export const KEY = '`store.sharedDirectory`';
export const HOW_TO_SHARE = `stop all nodes, set ${KEY} to true in each node.toml, and start them; see docs/guides/shared-directory.md`;

export function lackingKey(): ArchipelagoError {
  return new ArchipelagoError(
    'conflict',
    `the store's directory is for one host, as long as ${KEY} is not set: others could lose flushed data`,
    {
      hint: HOW_TO_SHARE,
    },
  );
}
