/**
 * `archipelago cluster restore`: rebuilds a cluster of which only the store is left on a new node, from a backup file
 * or the registry backup in the store, whichever is newer. The node's Raft log is built in a temporary directory and
 * renamed at the end, so an interrupted restore can simply be repeated.
 */
import { mkdirSync, renameSync, rmSync } from 'node:fs';
import { dirname } from 'node:path';
import type { Restoration } from '../api/host/recovery.ts';
import {
  ArchipelagoError,
  isSystemError,
  pathExists,
  readSmallFile,
  silentLog,
  syncDirectoryBlocking,
} from '../base/index.ts';
import type { NodeStore } from '../blocker/index.ts';
import type { MasterKey } from '../crypto/master-key.ts';
import { cipherOf } from '../crypto/sealed-file.ts';
import type { NodeConfig } from '../daemon/config.ts';
import { lockDirectory } from '../daemon/lock.ts';
import { nodeKeyOf } from '../daemon/node-keys.ts';
import { openStore } from '../daemon/open-store.ts';
import { refuseRemoved } from '../daemon/start-checks.ts';
import { loadOrCreateIdentity } from '../net/index.ts';
import { LevelStorage, Survivor } from '../raft/index.ts';
import { Registry } from '../registry/index.ts';
import type { OtherNode, SurvivorIdentity } from './new-incarnation.ts';
import { type IncarnationStart, prepareRecovery, type RecoveryEnvironment } from './preparation.ts';
import { decodeBackup } from './registry-backup/format.ts';
import { isNewer, newestState, type SavedState, savedState } from './registry-backup/newest-state.ts';
import { parseSealedBackup, unsealBackup } from './registry-backup/sealed-backup.ts';

export interface RestoreEnvironment extends RecoveryEnvironment {
  /** Runs after the backup file is read and before the first write. It may drop root privileges. */
  readonly prepare?: () => Promise<void>;
}

/** If `file` is null, restores from the registry backup in the store. */
export async function restore(
  config: NodeConfig,
  file: string | null,
  environment: RestoreEnvironment,
): Promise<Restoration> {
  refuseRemoved(config);
  const { name, raftDirectory, dataDirectory } = config;
  if (config.store.kind === 'memory') {
    throw new ArchipelagoError('conflict', `the store of node ${name} is in memory: there is no data to restore`);
  }
  if (pathExists(raftDirectory)) {
    throw new ArchipelagoError('conflict', `node ${name} has run here before: ${raftDirectory} exists`, {
      hint:
        "if it is a node of the lost cluster, use `archipelago node recover`, which also has the node's own log; " +
        'otherwise use another directory',
    });
  }
  const openFile = file === null ? null : readBackupFile(file, config);
  await environment.prepare?.();
  mkdirSync(dataDirectory, { recursive: true });
  const unlock = await lockDirectory(dataDirectory);
  const store = await (environment.openStore ?? openStore)(config, true, silentLog).catch(async (error: unknown) => {
    await unlock();
    throw error;
  });
  try {
    return await restoreFrom(config, openFile && (await openFile(store)), store, environment);
  } finally {
    await store.close();
    await unlock();
  }
}

async function restoreFrom(
  config: NodeConfig,
  given: SavedState | null,
  store: NodeStore,
  environment: RecoveryEnvironment,
): Promise<Restoration> {
  const { name } = config;
  const { version } = environment;
  const prepared = await prepareRecovery(config, store, environment, async (stored, problems) => {
    const state = given === null ? stored[0] : newestState(given, stored);
    if (state === undefined) throw noBackup(problems);
    const { peerId } = await loadOrCreateIdentity(config.identityFile, () => nodeKeyOf(store));
    const self = { name, peerId, controlAddresses: [config.listen], dataAddresses: [config.dataListen], version };
    // The backup in the store may have nodes that the file lacks.
    const registries = [state, ...stored.slice(0, 1)].map(({ registry }) => registry);
    return { state, self, others: othersOf(self, registries) };
  });
  const { state: saved, problems, others, effects } = prepared;
  const incarnation = await prepared.commit((start) => createRaftLog(config, saved, start, prepared.sealingKey));
  const [newest = null] = prepared.stored;
  const newer = given !== null && newest !== null && isNewer(newest.origin, given.origin) ? newest : null;
  const records = [...saved.registry.volumes()].filter(({ importer }) => importer === null);
  const volumes = records.filter(({ kind }) => kind === 'volume');
  return {
    node: name,
    incarnation,
    savedAt: saved.origin.savedAt,
    volumes: volumes.length,
    snapshots: records.length - volumes.length,
    sizeBytes: volumes.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0),
    newerAt: newer?.origin.savedAt ?? null,
    source: saved === given ? 'file' : 'store',
    problems,
    removed: others.map((other) => other.name),
    ...effects,
  };
}

function noBackup([problem]: readonly string[]): ArchipelagoError {
  const message =
    problem === undefined
      ? 'the store has no registry backup'
      : `the store has no readable registry backup: ${problem}`;
  return new ArchipelagoError('not-found', message, {
    hint: 'specify a backup file; see docs/guides/disaster-recovery.md',
  });
}

/** Creates the node's Raft log in a temporary directory, lets `start` append to it, and renames it into place. */
async function createRaftLog(
  { name, raftDirectory }: NodeConfig,
  { origin, entries }: SavedState,
  start: IncarnationStart,
  key: MasterKey | undefined,
): Promise<number> {
  const directory = `${raftDirectory}.restoring`;
  rmSync(directory, { recursive: true, force: true });
  const unlock = key && (async () => cipherOf(key));
  const open = () => LevelStorage.open({ id: name, directory, bootstrap: [], log: silentLog, unlock });
  const empty = await open();
  try {
    if (key !== undefined) await empty.seal(cipherOf(key));
    await Survivor.plant(empty, name, entries, origin);
  } finally {
    await empty.close();
  }
  const storage = await open();
  let incarnation: number;
  try {
    const registry = new Registry();
    const survivor = await Survivor.open(storage, registry);
    incarnation = await start({ config: { raftDirectory: directory }, registry, survivor });
  } finally {
    await storage.close();
  }
  renameSync(directory, raftDirectory);
  syncDirectoryBlocking(dirname(raftDirectory));
  return incarnation;
}

/** The uncompressed text of a backup cannot be longer either, because it must fit into one string. */
const MAX_BACKUP_FILE_BYTES = 512 * 2 ** 20;

/** Checks all that needs no store. The result completes the reading, which may need the store's key. */
function readBackupFile(file: string, config: NodeConfig): (store: NodeStore) => Promise<SavedState> {
  let bytes: Buffer;
  try {
    bytes = readSmallFile(file, { maxBytes: MAX_BACKUP_FILE_BYTES });
  } catch (error) {
    if (!isSystemError(error, 'ENOENT')) throw ArchipelagoError.from(error, `reading ${file}`);
    throw new ArchipelagoError('not-found', `there is no file ${file}`, { cause: error });
  }
  const decode = (plain: Buffer) => {
    const { origin, entries } = decodeBackup(plain, file);
    requireCluster(file, origin.clusterId, config);
    return savedState(origin, entries);
  };
  const sealed = parseSealedBackup(bytes, file);
  if (sealed === null) {
    const state = decode(bytes);
    return async () => state;
  }
  requireCluster(file, sealed.clusterId, config);
  return async ({ keys }) => {
    if (keys?.master.id === sealed.keyId) return decode(unsealBackup(sealed, keys.master, file));
    throw new ArchipelagoError('conflict', `${file} is encrypted with the key of another store`, {
      hint: 'check that node.toml names the store of the lost cluster',
    });
  };
}

function requireCluster(file: string, fileClusterId: string, { clusterId }: NodeConfig): void {
  if (fileClusterId === clusterId) return;
  throw new ArchipelagoError(
    'conflict',
    `${file} belongs to cluster ${fileClusterId}, but node.toml specifies cluster ${clusterId}`,
    {
      hint: 'set `clusterId` in node.toml to the id of the cluster that owns this store',
    },
  );
}

/**
 * Returns all former nodes, except this one if it still has its identity. Throws if its name belonged to another node.
 */
function othersOf(self: SurvivorIdentity, registries: readonly Registry[]): OtherNode[] {
  const members = registries.flatMap((registry) => registry.nodes());
  const removed = registries.flatMap((registry) => registry.removedNodes());
  const hasNamesake =
    registries.some((registry) => registry.wasRemoved(self.name)) ||
    members.some(({ name, peerId }) => name === self.name && peerId !== self.peerId);
  if (hasNamesake) {
    throw new ArchipelagoError(
      'exists',
      `the lost cluster had a node ${self.name} already, and node names cannot be reused`,
      {
        hint: 'give this node another name in its node.toml',
      },
    );
  }
  const gone = new Set(registries[0]?.removedNodes().map(({ name }) => name));
  const others = [...members, ...removed].filter(({ name }) => name !== self.name && !gone.has(name));
  return [
    ...new Map(
      others.map(({ name, peerId, controlAddresses }) => [
        name,
        { name, peerId, controlAddresses: [...controlAddresses] },
      ]),
    ).values(),
  ];
}
