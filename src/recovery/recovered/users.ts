/**
 * The recovered state may be older than the removal of a user or the change of a key. Unlike tokens, such users are
 * only reported: revoking them would lock every tenant out.
 */
import type { RegistryBackupPart } from '../../cluster/recovery-messages.ts';
import type { UnconfirmedUser } from '../../gateway/cli/accounts/unconfirmed-users.ts';
import type { User } from '../../registry/index.ts';
import type { SavedState } from '../registry-backup/newest-state.ts';
import { newerStates } from './tokens.ts';

/** Returns the users of `state` that the store does not confirm. `incarnation` is the store's, before this recovery. */
export function unconfirmedUsers(state: SavedState, parts: readonly RegistryBackupPart[], incarnation: number): User[] {
  const users = state.registry.users();
  if (users.length === 0) return [];
  const newer = newerStates(state, parts, incarnation);
  return users.filter((user) => !newer?.every(({ registry }) => hasUserKey(registry, user)));
}

export function hasUserKey(registry: SavedState['registry'], { account, name, keyHash }: User): boolean {
  return registry.user(account, name)?.keyHash === keyHash;
}

/** Returns the part of a report that lists these users. It is empty if there are none. */
export function userReport(users: readonly User[]): { unconfirmedUsers?: UnconfirmedUser[] } {
  return users.length === 0 ? {} : { unconfirmedUsers: users.map(({ account, name }) => ({ account, name })) };
}
