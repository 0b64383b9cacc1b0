/** The steps that `node recover` and `cluster restore` share, from reading the store to the new incarnation. */
import { type Clock, FEATURES, supports } from '../base/index.ts';
import type { BackupParts, NodeStore } from '../blocker/index.ts';
import type { RegistryBackupPart } from '../cluster/recovery-messages.ts';
import type { NodeConfig } from '../daemon/config.ts';
import type { openStore } from '../daemon/open-store.ts';
import { FLOOR_LEVEL, type Registry } from '../registry/index.ts';
import { reviewCredentials } from './fates/unconfirmed.ts';
import { type SurvivingNode, startIncarnation } from './new-incarnation.ts';
import { checkAllStopped, readStatusRecords } from './other-nodes.ts';
import { findBackupsBefore, storeBase, withoutBases } from './registry-backup/base.ts';
import { localBasesOf } from './registry-backup/local-bases.ts';
import { isNewer, type SavedState, stateOfBackup } from './registry-backup/newest-state.ts';
import { findBackups } from './registry-backup/reader.ts';
import { readCopies } from './registry-backups.ts';

export interface RecoveryEnvironment {
  readonly clock: Clock;
  /** The program's version. */
  readonly version: string;
  /** Replaces the store that node.toml configures. For the simulator. */
  readonly openStore?: typeof openStore;
  /** Replaces those in the data directory. For the simulator. */
  readonly localBases?: BackupParts;
}

interface StartingPoint extends Pick<SurvivingNode, 'self' | 'others'> {
  readonly state: SavedState;
}

/** Starts the incarnation in a Raft log that has the chosen state, and returns its number. */
export type IncarnationStart = (log: Pick<SurvivingNode, 'config' | 'registry' | 'survivor'>) => Promise<number>;

/**
 * Changes nothing in the store before `commit`, and throws while a node is running. `choose` receives the store's
 * newest backup of each incarnation, newest first, and the problems of the damaged ones.
 */
export async function prepareRecovery(
  config: NodeConfig,
  store: NodeStore,
  { clock, localBases }: RecoveryEnvironment,
  choose: (stored: readonly SavedState[], problems: readonly string[]) => StartingPoint | Promise<StartingPoint>,
) {
  const parts = await readCopies(store.backups);
  const incarnation = (await store.incarnation()) + 1;
  const { backups, problems } = findBackupsBefore(incarnation, parts, config.clusterId);
  const stored = backups.map(stateOfBackup);
  const { state, self, others } = await choose(stored, problems);
  const statusRecords = await readStatusRecords(
    store,
    [self, ...others].map(({ name }) => name),
  );
  const { revocations, report } = reviewCredentials(state.registry, () => newerStates(state, parts, incarnation));
  await checkAllStopped(store, statusRecords, clock);
  // Only a cluster of that level can have added a class.
  const level = Math.max(levelAfterRecovery(state, stored), store.classes?.isInUse ? FEATURES.classes : 0);
  const from = state.registry.level;
  const nodeKey = store.keys?.master.deriveNodeKey();
  const seals = supports(level, 'sealedFiles');
  return {
    /** Set if the recovered node must seal its files. */
    sealingKey: seals ? nodeKey : undefined,
    state,
    stored,
    problems,
    others,
    statusRecords,
    effects: { ...report, ...(from < level && { upgrade: { from, level } }) },
    /** The base must be stored first: without it, `gc adopt` could apply an older backup to the new incarnation. */
    async commit(withLog: (start: IncarnationStart) => Promise<number>): Promise<number> {
      await storeBase(
        store.backups,
        localBases ?? localBasesOf(config, nodeKey, seals),
        (await store.incarnation()) + 1,
        state,
      );
      return withLog((log) => startIncarnation({ ...log, self, others, statusRecords, store, revocations, level }));
    },
  };
}

/**
 * A recovery never lowers the level that the lost cluster is known to have reached. It finishes no upgrade either, so
 * that the previous version can still run the cluster.
 */
function levelAfterRecovery(state: SavedState, stored: readonly SavedState[]): number {
  const newer = stored.filter(({ origin }) => isNewer(origin, state.origin));
  return Math.max(FLOOR_LEVEL, ...[state, ...newer].map(({ registry }) => registry.level));
}

/** Returns the store's backups that are newer than `state`, or null if the store can confirm nothing. */
function newerStates(state: SavedState, parts: readonly RegistryBackupPart[], incarnation: number): Registry[] | null {
  // A base is the starting point of a recovery, possibly an interrupted one, and may be a copy of this very state.
  const { backups, problems } = findBackups(withoutBases(parts, incarnation), state.origin.clusterId);
  if (backups.length === 0 || problems.length > 0) return null;
  return backups.filter(({ origin }) => isNewer(origin, state.origin)).map((backup) => stateOfBackup(backup).registry);
}
