/**
 * `archipelago node recover`: recovery from a permanently lost majority. The cluster continues with one surviving node,
 * from that node's state or from the store's registry backup if that is newer.
 */
import { join } from 'node:path';
import { ArchipelagoError, assert, type Clock, pathExists, silentLog } from '../base/index.ts';
import type { BackupParts, NodeStore } from '../blocker/index.ts';
import { startFile } from '../cluster/status-records/start-file.ts';
import type { NodeConfig } from '../daemon/config.ts';
import { openStore } from '../daemon/open-store.ts';
import { refuseRemoved } from '../daemon/start-checks.ts';
import type { Recovery } from '../gateway/cli/cluster/recover.ts';
import { LevelStorage, Survivor } from '../raft/index.ts';
import { type NodeRecord, Registry, withMember } from '../registry/index.ts';
import { type OtherNode, startIncarnation } from './new-incarnation.ts';
import { checkAllStopped, readStatusRecords } from './other-nodes.ts';
import { grantReport, unconfirmedGrants } from './recovered/grants.ts';
import { tokenReport, unconfirmedTokens } from './recovered/tokens.ts';
import { unconfirmedUsers, userReport } from './recovered/users.ts';
import { findBackupsBefore, localBasesOf, storeBase } from './registry-backup/base.ts';
import { newestState, type SavedState, savedState, stateOfBackup } from './registry-backup/newest-state.ts';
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

/** The node must be stopped. Without `acceptsLoss`, this only reports what would be lost. */
export async function recover(
  config: NodeConfig,
  acceptsLoss: boolean,
  environment: RecoveryEnvironment,
): Promise<Recovery> {
  refuseRemoved(config);
  const { name, raftDirectory } = config;
  if (config.store.kind === 'memory')
    throw new ArchipelagoError('conflict', `the store of node ${name} was in memory: there is no data to recover`);
  if (!pathExists(join(raftDirectory, 'log'))) {
    throw new ArchipelagoError('not-found', `${raftDirectory} has no Raft log: node ${name} has never run here`, {
      hint: 'run this command on a surviving node',
    });
  }
  const log = new NodeLog(config);
  try {
    await log.open();
    const record = log.registry.node(name);
    if (record === null) {
      throw new ArchipelagoError(
        'conflict',
        `node ${name} is not in its own registry: it has no cluster state to recover from`,
        {
          hint: 'run this command on another surviving node',
        },
      );
    }
    const store = await (environment.openStore ?? openStore)(config, true, silentLog);
    try {
      return await recoverFrom({ config, record, log, store }, acceptsLoss, environment);
    } finally {
      await store.close();
    }
  } finally {
    await log.close();
  }
}

interface RecoveryInput {
  readonly config: NodeConfig;
  readonly record: NodeRecord;
  readonly log: NodeLog;
  readonly store: NodeStore;
}

async function recoverFrom(
  { config, record, log, store }: RecoveryInput,
  acceptsLoss: boolean,
  { clock, version, localBases = localBasesOf(config) }: RecoveryEnvironment,
): Promise<Recovery> {
  const { name, clusterId } = config;
  const { index, indexTerm: term } = log.survivor;
  const origin = {
    clusterId,
    incarnation: log.registry.incarnation,
    index,
    term,
    savedAt: new Date(clock.wallMs()).toISOString(),
  };
  const own = savedState(origin, [...log.registry.entries()]);
  const parts = await readCopies(store.backups);
  const { backups, problems } = findBackupsBefore((await store.incarnation()) + 1, parts, clusterId);
  const newest = newestState(own, backups.map(stateOfBackup));
  const others = othersOf(config, own.registry, newest.registry);
  const statusRecords = await readStatusRecords(store, [name, ...others.map((other) => other.name)]);
  const members = Array.from(statusRecords, ([member, record]) => ({
    name: member,
    missing: record === null ? null : Math.max(0, record.index - index),
  }));
  const revokedGrants = unconfirmedGrants(newest, parts, await store.incarnation());
  const users = unconfirmedUsers(newest, parts, await store.incarnation());
  const revoked = unconfirmedTokens(newest, parts, await store.incarnation());
  const source = newest === own ? 'node' : 'store';
  const found = {
    node: name,
    index,
    source,
    members,
    ...(problems.length > 0 && { problems }),
    ...tokenReport(newest, revoked),
    ...grantReport(revokedGrants),
    ...userReport(users),
  } as const;
  await checkAllStopped(store, statusRecords, clock);
  if (!acceptsLoss) return { ...found, incarnation: null };
  await storeBase(store.backups, localBases, (await store.incarnation()) + 1, newest);
  if (newest !== own) await log.replace(newest, record);
  const { peerId, controlAddresses, dataAddresses } = record;
  const self = { name: record.name, peerId, controlAddresses, dataAddresses, version };
  const { registry, survivor } = log;
  return {
    ...found,
    incarnation: await startIncarnation({
      config,
      self,
      others,
      statusRecords,
      store,
      registry,
      survivor,
      revoked,
      revokedGrants,
    }),
  };
}

/** The Raft log of the stopped node, applied to a registry. */
class NodeLog {
  readonly registry = new Registry();
  private readonly config: NodeConfig;
  private storage: LevelStorage | null = null;
  private opened: Survivor | null = null;

  constructor(config: NodeConfig) {
    this.config = config;
  }

  get survivor(): Survivor {
    assert(this.opened !== null, 'the log is open');
    return this.opened;
  }

  async open(): Promise<void> {
    const { name, raftDirectory } = this.config;
    this.storage = await LevelStorage.open({ id: name, directory: raftDirectory, bootstrap: [], log: silentLog });
    this.opened = await Survivor.open(this.storage, this.registry);
  }

  /** Replaces the node's state. That makes it the only member, so it is barred from starting until recovery ends. */
  async replace({ origin, entries, registry }: SavedState, self: NodeRecord): Promise<void> {
    const starts = startFile(this.config.raftDirectory);
    const { hasEnded: _, ...start } = (await starts.read()) ?? { starts: 0, run: '', incarnation: 0, hasEnded: false };
    await starts.write({ ...start, isRecovering: true });
    await this.survivor.replaceState(self.name, withMember(entries, self, registry.level), origin);
    await this.close();
    await this.open();
  }

  async close(): Promise<void> {
    const { storage } = this;
    this.storage = null;
    await storage?.close();
  }
}

/** Returns all other members, including bootstrap members that never started and so are not in the registry. */
function othersOf({ name, bootstrap }: NodeConfig, own: Registry, newest: Registry): OtherNode[] {
  const first = (bootstrap?.members ?? []).map((member) => ({
    name: member.name,
    peerId: member.peerId,
    controlAddresses: [member.control],
  }));
  const gone = new Set([name, ...newest.removedNodes().map((node) => node.name)]);
  const known = [...own.nodes(), ...newest.nodes()].map((node) => ({
    name: node.name,
    peerId: node.peerId,
    controlAddresses: node.controlAddresses,
  }));
  return [...new Map([...first, ...known].map((member) => [member.name, member])).values()].filter(
    (member) => !gone.has(member.name),
  );
}
