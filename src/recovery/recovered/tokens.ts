/**
 * Decides which admin API tokens survive a recovery. The recovered state may be older than a revocation. `token rm`
 * waits for the leader's registry backup in the store, so a token stays valid only if that backup confirms it.
 */

import type { RegistryBackupPart } from '../../cluster/recovery-messages.ts';
import type { RecoveredTokens } from '../../gateway/cli/accounts/token.ts';
import type { Token } from '../../registry/index.ts';
import { withoutBases } from '../registry-backup/base.ts';
import { isNewer, type SavedState, stateOfBackup } from '../registry-backup/newest-state.ts';
import { findBackups } from '../registry-backup/reader.ts';

/** Returns the tokens of `state` that must be revoked. `incarnation` is the store's, before this recovery. */
export function unconfirmedTokens(
  state: SavedState,
  parts: readonly RegistryBackupPart[],
  incarnation: number,
): Token[] {
  const tokens = state.registry.tokens();
  if (tokens.length === 0) return [];
  const newer = newerStates(state, parts, incarnation);
  if (newer === null) return tokens;
  return tokens.filter(({ tokenId }) => newer.some(({ registry }) => registry.token(tokenId) === null));
}

/** Returns the store's backups that are newer than `state`, or null if the store can confirm nothing. */
export function newerStates(
  state: SavedState,
  parts: readonly RegistryBackupPart[],
  incarnation: number,
): SavedState[] | null {
  // A base is the starting point of a recovery, possibly an interrupted one, and may be a copy of this very state.
  const { backups, problems } = findBackups(withoutBases(parts, incarnation + 1), state.origin.clusterId);
  if (backups.length === 0 || problems.length > 0) return null;
  return backups.filter(({ origin }) => isNewer(origin, state.origin)).map(stateOfBackup);
}

/** Returns the part of a recovery's report that concerns tokens. It is empty if the state has none. */
export function tokenReport({ registry }: SavedState, revoked: readonly Token[]): { tokens?: RecoveredTokens } {
  const names = registry.tokens().map(({ name }) => name);
  const revokedNames = revoked.map(({ name }) => name);
  if (names.length === 0) return {};
  return { tokens: { kept: names.filter((name) => !revokedNames.includes(name)), revoked: revokedNames } };
}
