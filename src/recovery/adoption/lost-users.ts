/**
 * A recovery without the store's registry backup loses the users that were added after the restored state. They were
 * not removed deliberately, so their accounts can get a user again without `--reuse`. A label on the object index
 * records the time from which users are lost. It is cleared before any user is removed or any account is purged,
 * because an account without users may then be a closed one.
 */

import { USERS_LOST_LABEL } from '../../base/index.ts';
import type { RaftNode } from '../../raft/index.ts';
import { propose, type Registry } from '../../registry/index.ts';

export function hasLostUsers(registry: Pick<Registry, 'table'>, account: { readonly createdAtMs: number }): boolean {
  const since = registry.table()?.labels[USERS_LOST_LABEL];
  return since !== undefined && account.createdAtMs >= Date.parse(since);
}

export async function beforeUserRemoval(
  raft: Pick<RaftNode, 'propose' | 'readBarrier'>,
  registry: Pick<Registry, 'table'>,
): Promise<void> {
  const options = { timeoutMs: 10_000 };
  await raft.readBarrier(options);
  const table = registry.table();
  if (table?.labels[USERS_LOST_LABEL] === undefined) return;
  await propose(raft, { type: 'label', id: table.id, labels: { [USERS_LOST_LABEL]: null } }, options);
}
