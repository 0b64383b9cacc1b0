/**
 * One start of a simulated node: the production admin handlers, registry backup writer, GC schedule and drain over its
 * data process. Its lease never ends.
 */

import type { AdoptionView } from '../../../../src/api/admin.ts';
import type { Input } from '../../../../src/api/handlers.ts';
import { startJob } from '../../../../src/api/job.ts';
import { ArchipelagoError, type Log, silentLog } from '../../../../src/base/index.ts';
import type { NodeConfig } from '../../../../src/node/config.ts';
import { AccountRemoval } from '../../../../src/node/control/admin/account-removal.ts';
import { ClusterAccess } from '../../../../src/node/control/admin/cluster-access.ts';
import { type AdminOptions, adminHandlers } from '../../../../src/node/control/admin/handlers.ts';
import { BackupProcesses } from '../../../../src/node/control/jobs/backup-processes.ts';
import { Draining } from '../../../../src/node/control/jobs/draining.ts';
import { GcSchedule } from '../../../../src/node/control/jobs/gc-schedule.ts';
import { TrashExpiry } from '../../../../src/node/control/jobs/trash-expiry.ts';
import { NodeLiveness } from '../../../../src/node/control/leases/liveness.ts';
import { Scheduler } from '../../../../src/node/control/schedules/scheduler.ts';
import type { DataMethods, NodeMethods } from '../../../../src/node/protocol.ts';
import { BackupWriter } from '../../../../src/node/recovery/registry-backup/writer.ts';
import type { RaftNode } from '../../../../src/raft/index.ts';
import { type Command, type CommandValues, propose, type Registry } from '../../../../src/registry/index.ts';
import type { Caller, Handlers } from '../../../../src/rpc/index.ts';
import { Host } from '../../host.ts';
import { type LocalAdmin, localAdmin } from '../../local-admin.ts';
import type { Cluster } from './cluster.ts';
import { configOf, VERSION } from './config.ts';
import { DataProcess } from './data-process.ts';
import { Gateway } from './gateway.ts';
import { registryOf } from './registry-log.ts';

export class Node {
  readonly name: string;
  readonly data: DataProcess;
  readonly gateway: Gateway;
  readonly admin: LocalAdmin;
  readonly accountRemoval: AccountRemoval;
  readonly backups: BackupWriter;
  readonly scheduler: Scheduler;
  wasDrained = false;
  private readonly cluster: Cluster;
  private readonly config: NodeConfig;
  private readonly host: Host;
  private readonly registry: Registry;
  private readonly life: NodeLiveness;
  private readonly trashExpiry: TrashExpiry;
  private readonly schedule: GcSchedule;
  private readonly draining: Draining;

  constructor(cluster: Cluster, name: string) {
    this.cluster = cluster;
    this.name = name;
    this.config = configOf(name, cluster.settings);
    this.host = new Host(name, cluster.time.scheduler, 1, () => undefined);
    this.registry = registryOf(cluster.log.last);
    const { config, registry, request, propose } = this;
    const store = cluster.storeOf(name);
    const { clock } = this.host;
    const log: Log = {
      ...silentLog,
      warn: (fields, message) => cluster.onWarning(`${name} warns: ${message} ${JSON.stringify(fields)}`),
      child: () => log,
    };
    const shared = { node: name, registry, clock, log };
    const control = { propose, barrier: () => undefined, copied: () => this.backups.settle(), registerClients() {} };
    this.data = new DataProcess({ config, store, clock, registry, control });
    this.gateway = new Gateway({
      config,
      store,
      clock,
      registry,
      sender: `${name}-${cluster.log.last.position}`,
      route: (fileRequest) => this.data.services.routes.route(fileRequest),
    });
    this.life = new NodeLiveness({ ...shared, propose, leases: () => null, restartData: () => undefined });
    this.trashExpiry = new TrashExpiry({ ...shared, propose });
    this.schedule = new GcSchedule({
      ...shared,
      config: config.gc,
      jobs: { add: () => 'gc' },
      livenessEpoch: () => this.life.livenessEpoch,
      request,
      links: () => ({ call: (node, method, parameters) => this.call(node)(method, parameters) }),
      propose,
    });
    this.backups = new BackupWriter({
      ...shared,
      clusterId: config.clusterId,
      raft: () => this.raft,
      store: {
        writePart: (part, bytes) => request('writeCopy', { ...part, bytes: Buffer.from(bytes).toString('base64') }),
        hasPart: (part) => request('hasCopy', part),
        listSets: () => request('listCopies', {}),
        removeSets: (sets) => request('removeCopies', { sets }),
      },
    });
    this.draining = new Draining({
      ...shared,
      child: { request },
      others: () => cluster.names.filter((other) => other !== name),
      stateOf: (other) => this.call(other)('drainState', {}),
    });
    const access = new ClusterAccess({
      ...shared,
      raft: this.raft,
      links: {
        memberNames: () => cluster.names,
        call: (node, method, parameters) => this.call(node)(method, parameters),
      },
      livenessEpoch: () => this.life.livenessEpoch,
    });
    this.admin = this.createAdmin(access);
    const backupProcesses = new BackupProcesses(config, clock);
    this.scheduler = new Scheduler({ cluster: access, jobs: { add: () => 'schedule' }, backupProcesses, log });
    this.accountRemoval = new AccountRemoval(access, this.gateway.ask);
  }

  async start(): Promise<void> {
    const { name, registry, life } = this;
    this.cluster.log.replicas.add(registry);
    registry.onChange((change) => {
      life.registryChanged(change);
      if (change.kind === 'collection') this.schedule.changed();
    });
    const peerId = registry.node(name)?.peerId ?? `peer${name}`;
    const start = {
      type: 'startNode',
      name,
      peerId,
      controlAddresses: [],
      dataAddresses: [],
      version: VERSION,
    } satisfies Command;
    life.notifyDeadline(await life.begin(this.data.channel, start), Number.MAX_SAFE_INTEGER);
  }

  kill(): void {
    this.cluster.log.replicas.delete(this.registry);
    this.host.crash();
    this.data.kill();
  }

  leaderChanged(isLeader: boolean): void {
    this.scheduler.leaderChanged(isLeader);
    this.trashExpiry.leaderChanged(isLeader);
    this.schedule.leaderChanged(isLeader);
    this.backups.leaderChanged(isLeader);
  }

  /** Runs a scoped cycle at once, also if garbage collection does not run by itself. This node must be the leader. */
  async collectRemovals(): Promise<unknown> {
    const schedule = this.schedule['removals'];
    const removals = [...this.registry.removals.values()];
    if (schedule['cycle'] !== null) return;
    return startJob('gc', null, (job) => schedule['runCycle'](removals, job)).result;
  }

  /** This method and the next exist so that planted bugs can replace them. */
  adopt(body: Input<'adopt'>['body']): Promise<AdoptionView> {
    return this.admin.request('adopt', { body });
  }

  requestForAdoption(method: keyof DataMethods, parameters: unknown): Promise<unknown> {
    return this.request(method, parameters as never);
  }

  readonly propose = <Type extends Command['type']>(
    command: Extract<Command, { type: Type }>,
  ): Promise<CommandValues[Type]> => propose<Type>(this.raft, command);

  readonly request: Caller<DataMethods> = (method, parameters) => this.data.channel.request(method, parameters);

  private readonly raft = {
    propose: async (command: Uint8Array) => {
      // A listener of the registry may propose, and the registry does not apply commands recursively.
      await null;
      return this.cluster.log.replicas.has(this.registry)
        ? this.cluster.log.commit(command)
        : new Promise<never>(() => undefined);
    },
    readBarrier: async () => undefined,
    status: () => {
      const { leader, term, last } = this.cluster.log;
      return { leader, term, appliedIndex: last.index, voters: this.cluster.names };
    },
  } as unknown as RaftNode;

  /** The control process passes all other methods on to its data process. */
  private readonly methods: Partial<Handlers<NodeMethods>> = {
    drain: async () => {
      this.wasDrained = true;
      await this.request('avoidIndex', {});
      return { node: this.name, ...(await this.draining.drainBatch()) };
    },
    drainState: () => this.draining.state,
    collectNow: () => this.schedule.collectNow(),
    settle: () => this.request('ping', {}),
  };

  private readonly serve = (async (method, parameters) => {
    const own = this.methods[method];
    return own === undefined
      ? this.request(method as keyof DataMethods, parameters as never)
      : own(parameters as never);
  }) as Caller<NodeMethods>;

  private call(name: string): Caller<NodeMethods> {
    return (
      this.cluster.nodes.get(name)?.serve ??
      (() => Promise.reject(new ArchipelagoError('unavailable', `node ${name} is down`)))
    );
  }

  private createAdmin(access: ClusterAccess): LocalAdmin {
    const { config, raft, gateway } = this;
    // Membership, diagnostics and exports are not simulated here.
    const options: Partial<AdminOptions> = {
      config,
      raft,
      request: (method, parameters) => this.requestForAdoption(method, parameters) as never,
      files: gateway.ask,
      localBases: this.cluster.localBasesOf(this.name),
      layOut: (request) => gateway.disks.layOut(request),
    };
    return localAdmin(adminHandlers(access, options as AdminOptions));
  }
}
