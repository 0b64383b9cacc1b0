/** One start of a simulated node: the production services of a control process, over its data process. */

import type { AdoptionView } from '../../../../src/api/admin.ts';
import type { AdminHandlers, Input } from '../../../../src/api/handlers.ts';
import { startJob } from '../../../../src/api/jobs/job.ts';
import { ArchipelagoError, type Log, silentLog, type VolumeId } from '../../../../src/base/index.ts';
import type { ClusterLinks } from '../../../../src/cluster/cluster-links.ts';
import { NodeLiveness } from '../../../../src/cluster/leases/liveness.ts';
import { nodeHandlers } from '../../../../src/cluster/node-handlers.ts';
import { type DataMethods, NODE_METHODS, type NodeMethods } from '../../../../src/cluster/protocol.ts';
import type { NodeConfig } from '../../../../src/daemon/config.ts';
import type { AdminOptions } from '../../../../src/node/control/handlers.ts';
import { createServices, type Services } from '../../../../src/node/control/services.ts';
import type { RaftNode } from '../../../../src/raft/index.ts';
import { type Command, type CommandValues, propose, type Registry } from '../../../../src/registry/index.ts';
import { type Caller, type Handlers, type MemoryPort, memoryPorts } from '../../../../src/rpc/index.ts';
import { PendingCalls } from '../../../../src/rpc/pending-calls.ts';
import { AccountRemoval } from '../../../../src/services/accounts/removal.ts';
import { objectTransferHandlers } from '../../../../src/services/backups/object-transfers.ts';
import { Host } from '../../host.ts';
import { inProcessJobs } from '../../in-process-jobs.ts';
import { type LocalAdmin, localAdmin } from '../../local-admin.ts';
import type { Cluster } from './cluster.ts';
import { configOf, VERSION } from './config.ts';
import { DataProcess } from './data-process.ts';
import { Delivery } from './delivery.ts';
import { Gateway } from './gateway.ts';
import { registryOf } from './registry-log.ts';

export class Node {
  readonly name: string;
  readonly data: DataProcess;
  readonly gateway: Gateway;
  readonly handlers: AdminHandlers;
  /** The client's end of each socket on which a job listens. */
  readonly jobSockets = new Map<string, MemoryPort>();
  readonly admin: LocalAdmin;
  readonly accountRemoval: AccountRemoval;
  readonly services: Services;
  /** The committed entries, on their way to this node's registry. While they stall, so do proposals and the lease. */
  readonly entries: Delivery;
  /** The notices, calls and responses on their way to the data process. */
  readonly dataInbox: Delivery;
  private appliedIndex: number;
  private readonly calls: PendingCalls;
  private readonly methods: Partial<Handlers<NodeMethods>>;
  private readonly cluster: Cluster;
  private readonly config: NodeConfig;
  private readonly host: Host;
  private readonly registry: Registry;
  private readonly life: NodeLiveness;

  constructor(cluster: Cluster, name: string) {
    this.cluster = cluster;
    this.name = name;
    this.config = configOf(name, cluster.settings);
    this.host = new Host(name, cluster.time.scheduler, 1, () => undefined);
    this.registry = registryOf(cluster.log.last);
    const { config, registry, request, propose, barrier, call } = this;
    const openStore = () => cluster.storeOf(name);
    const { clock } = this.host;
    this.appliedIndex = cluster.log.last.index;
    this.entries = new Delivery(clock, cluster.nextLagMs);
    this.dataInbox = new Delivery(clock, cluster.nextLagMs);
    this.calls = new PendingCalls(NODE_METHODS, clock);
    const log: Log = {
      ...silentLog,
      warn: (fields, message) => cluster.onWarning(`${name} warns: ${message} ${JSON.stringify(fields)}`),
      child: () => log,
    };
    const shared = { node: name, registry, clock, log };
    const control = {
      propose,
      barrier,
      copied: () => this.services.registryBackup.settle(),
      registerClients() {},
      placeElsewhere: ({ id }: { id: VolumeId }) => this.services.substitutes.place(id),
    };
    const usesLevel = cluster.settings.logging !== undefined;
    this.data = new DataProcess({ config, openStore, inbox: this.dataInbox, clock, registry, usesLevel, control });
    this.gateway = new Gateway({
      config,
      store: openStore(),
      barrier,
      clock,
      registry,
      sender: `${name}-${cluster.log.last.position}`,
      route: (fileRequest) => this.data.services.routes.route(fileRequest),
    });
    this.life = new NodeLiveness({ ...shared, propose, leases: () => null, restartData: () => undefined });
    const runJob = inProcessJobs({
      clock,
      openNode: async () => ({ store: openStore(), log, callIndex: this.gateway.ask }),
      acceptClient: async (socket) => {
        const [client, server] = memoryPorts();
        this.jobSockets.set(socket, client);
        return server;
      },
    });
    this.services = createServices({
      ...shared,
      runId: cluster.log.last.position.toString(16).padStart(8, '0'),
      // A scrub would look for the directory of a file store.
      config: { ...config, store: { kind: 'memory' } },
      raft: () => this.raft,
      links: () => ({ memberNames: () => cluster.names, call }),
      propose,
      barrier,
      livenessEpoch: () => this.life.livenessEpoch,
      request,
      runJob,
      others: () => cluster.names.filter((other) => other !== name),
    });
    this.methods = this.createMethods();
    this.handlers = {
      ...this.createHandlers(),
      ...objectTransferHandlers(this.services.cluster, { config, runJob, files: this.gateway.ask }),
    };
    this.admin = localAdmin(this.handlers);
    this.accountRemoval = new AccountRemoval(this.services.cluster, this.gateway.ask);
  }

  async start(): Promise<void> {
    const { name, registry, life } = this;
    this.cluster.log.replicas.add(this.receive);
    registry.onChange((change) => life.registryChanged(change));
    this.services.workers.start();
    const peerId = registry.node(name)?.peerId ?? `peer${name}`;
    const start = {
      type: 'startNode',
      name,
      peerId,
      controlAddresses: [],
      dataAddresses: [],
      version: VERSION,
    } satisfies Command;
    this.services.drainMark.use(this.data.channel);
    await life.begin(this.data.channel, start);
    await this.renewLease();
    void this.services.exports.removeLeftovers();
  }

  private async renewLease(): Promise<void> {
    const { leaseMs } = this.cluster.settings;
    const { clock } = this.host;
    const deadlineMs = leaseMs === undefined ? Number.MAX_SAFE_INTEGER : clock.nowMs() + leaseMs;
    await this.barrier();
    const { alive, livenessEpoch } = this.registry.node(this.name)!;
    if (alive) this.life.notifyDeadline(livenessEpoch, deadlineMs);
    if (leaseMs !== undefined) clock.setTimer(leaseMs / 2, () => void this.renewLease());
  }

  kill(): void {
    this.cluster.log.replicas.delete(this.receive);
    this.host.crash();
    this.data.kill();
  }

  leaderChanged(isLeader: boolean): void {
    this.services.workers.leaderChanged(isLeader);
  }

  /** Runs a scoped cycle at once, also if garbage collection does not run by itself. This node must be the leader. */
  async collectRemovals(): Promise<unknown> {
    await this.barrier();
    const { scopedGc } = this.services;
    const removals = [...this.registry.removals.values()];
    if (scopedGc['cycle'] !== null) return;
    return startJob('gc', null, (job) => scopedGc['runCycle'](removals, job)).result;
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

  readonly request: Caller<DataMethods> = (...call) => this.data.channel.request(...call);

  /** Resolves when this node has applied everything that was committed before the call. */
  private readonly barrier = (): Promise<void> => this.entries.flush();

  private readonly receive = (command: Uint8Array, index: number, term: number): void =>
    this.entries.send(() => {
      this.appliedIndex = index;
      this.registry.apply(command, index, term);
    });

  private readonly raft = {
    propose: async (command: Uint8Array) => {
      const { log } = this.cluster;
      // A listener of the registry may propose, and the registry does not apply commands recursively.
      await (this.entries.isBlocked ? this.barrier() : null);
      if (!log.replicas.has(this.receive)) return new Promise<never>(() => undefined);
      const result = log.commit(command);
      await this.barrier();
      return result;
    },
    readBarrier: this.barrier,
    status: () => {
      const { leader, term } = this.cluster.log;
      return { leader, term, appliedIndex: this.appliedIndex, voters: this.cluster.names };
    },
  } as unknown as RaftNode;

  private createMethods(): Handlers<NodeMethods> {
    return nodeHandlers({
      node: this.name,
      registry: this.registry,
      hasLease: () => this.data.services.lease.current.valid,
      request: this.request,
      barrier: this.barrier,
      handlers: this.services.methods as never,
    });
  }

  /** Any other method goes to the data process. */
  private readonly serve = (async (method, parameters) => {
    const own = this.methods[method];
    return own === undefined
      ? this.request(method as keyof DataMethods, parameters as never)
      : own(parameters as never);
  }) as Caller<NodeMethods>;

  private readonly call: ClusterLinks['call'] = (to, method, parameters, timeoutMs, signal) =>
    this.calls.start(`node ${to}`, method, timeoutMs, signal, (id) => {
      const { nodes, network } = this.cluster;
      const deliver = async () => {
        const receiver = nodes.get(to);
        if (receiver === undefined) throw new ArchipelagoError('unavailable', `node ${to} is down`);
        return receiver.serve(method, parameters);
      };
      (network?.({ to, method, deliver }) ?? deliver()).then(
        (result) => this.calls.take(id)?.resolve(result),
        (error: ArchipelagoError) => this.calls.take(id)?.reject(error),
      );
      return undefined;
    });

  private createHandlers(): AdminHandlers {
    const { raft, gateway } = this;
    // Membership, diagnostics and events are not simulated here. Without `runJob`, adoption plans in this process.
    const options: Partial<AdminOptions> = {
      raft,
      request: (method, parameters) => this.requestForAdoption(method, parameters) as never,
      files: gateway.ask,
      localBases: this.cluster.localBasesOf(this.name),
      layOut: (request) => gateway.disks.layOut(request),
    };
    return this.services.createAdmin({ ...(options as AdminOptions), hasNoKeyCaches: true });
  }
}
