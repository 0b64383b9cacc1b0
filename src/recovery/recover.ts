/**
 * `archipelago node recover`: recovery from a permanently lost majority. The cluster continues with one surviving node,
 * from that node's state or from the store's registry backup if that is newer.
 */
import { join } from 'node:path';
import type { Recovery } from '../api/host/recovery.ts';
import { ArchipelagoError, assert, pathExists, silentLog } from '../base/index.ts';
import type { NodeStore } from '../blocker/index.ts';
import { startFile } from '../cluster/status-records/start-file.ts';
import type { MasterKey } from '../crypto/master-key.ts';
import { cipherOf } from '../crypto/sealed-file.ts';
import type { NodeConfig } from '../daemon/config.ts';
import { NodeKeys } from '../daemon/node-keys.ts';
import { openStore } from '../daemon/open-store.ts';
import { refuseRemoved } from '../daemon/start-checks.ts';
import { LevelStorage, Survivor } from '../raft/index.ts';
import { type NodeRecord, Registry, withMember } from '../registry/index.ts';
import type { OtherNode } from './new-incarnation.ts';
import { prepareRecovery, type RecoveryEnvironment } from './preparation.ts';
import { newestState, type SavedState, savedState } from './registry-backup/newest-state.ts';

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
  const log = new NodeLog(config, new NodeKeys(config, environment.clock, silentLog));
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
  environment: RecoveryEnvironment,
): Promise<Recovery> {
  const { name, clusterId } = config;
  const { index, indexTerm: term } = log.survivor;
  const origin = {
    clusterId,
    incarnation: log.registry.incarnation,
    index,
    term,
    savedAt: new Date(environment.clock.wallMs()).toISOString(),
  };
  const own = savedState(origin, [...log.registry.entries()]);
  const { peerId, controlAddresses, dataAddresses } = record;
  const self = { name, peerId, controlAddresses, dataAddresses, version: environment.version };
  const prepared = await prepareRecovery(config, store, environment, (stored) => {
    const state = newestState(own, stored);
    return { state, self, others: othersOf(config, own.registry, state.registry) };
  });
  const { state, problems, statusRecords, effects } = prepared;
  const members = Array.from(statusRecords, ([member, record]) => ({
    name: member,
    missing: record === null ? null : Math.max(0, record.index - index),
  }));
  const source = state === own ? 'node' : 'store';
  const found = {
    node: name,
    index,
    source,
    members,
    ...(problems.length > 0 && { problems }),
    ...effects,
  } as const;
  if (!acceptsLoss) return { ...found, incarnation: null };
  const incarnation = await prepared.commit(async (start) => {
    if (prepared.sealingKey !== undefined) await log.seal(prepared.sealingKey);
    if (state !== own) await log.replace(state, record);
    return start({ config, registry: log.registry, survivor: log.survivor });
  });
  return { ...found, incarnation };
}

/** The Raft log of the stopped node, applied to a registry. */
class NodeLog {
  readonly registry = new Registry();
  private readonly config: NodeConfig;
  private readonly keys: NodeKeys;
  private storage: LevelStorage | null = null;
  private opened: Survivor | null = null;

  constructor(config: NodeConfig, keys: NodeKeys) {
    this.config = config;
    this.keys = keys;
  }

  get survivor(): Survivor {
    assert(this.opened !== null, 'the log is open');
    return this.opened;
  }

  async open(): Promise<void> {
    const { name, raftDirectory } = this.config;
    const unlock = () => this.keys.nodeKey().then(cipherOf);
    this.storage = await LevelStorage.open({
      id: name,
      directory: raftDirectory,
      bootstrap: [],
      log: silentLog,
      unlock,
    });
    this.opened = await Survivor.open(this.storage, this.registry);
  }

  async seal(key: MasterKey): Promise<void> {
    await this.storage?.seal(cipherOf(key));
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
  const known = [...own.nodes(), ...newest.nodes()].map((node) => ({
    name: node.name,
    peerId: node.peerId,
    controlAddresses: node.controlAddresses,
  }));
  return [...new Map([...first, ...known].map((member) => [member.name, member])).values()].filter(
    (member) => member.name !== name && !newest.wasRemoved(member.name),
  );
}
