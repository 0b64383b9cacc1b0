/** Constructs and connects the components of a control process. `main.ts` starts and stops them. */

import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import type { Clock, Log, PinnedDirectory } from '../../base/index.ts';
import type { ClusterLinks } from '../../cluster/cluster-links.ts';
import { DataChild } from '../../cluster/data-child.ts';
import { Fanout } from '../../cluster/fanout/fanout.ts';
import { IndexClient } from '../../cluster/index-client.ts';
import { HangWatch } from '../../cluster/leases/hang-watch.ts';
import type { NodeLeases } from '../../cluster/leases/leases.ts';
import { NodeLiveness } from '../../cluster/leases/liveness.ts';
import { RaftAdmission } from '../../cluster/membership/admission.ts';
import { exitRefused } from '../../cluster/membership/exits.ts';
import { Floor } from '../../cluster/membership/floor.ts';
import { InitialLevel } from '../../cluster/membership/initial-level.ts';
import { Invitations } from '../../cluster/membership/invitations.ts';
import { LastAddresses } from '../../cluster/membership/last-addresses.ts';
import type { LeaderNotice } from '../../cluster/membership/leader-notice.ts';
import type { MemberOperations } from '../../cluster/membership/member-operations.ts';
import type { Membership } from '../../cluster/membership/membership.ts';
import { MountCheck } from '../../cluster/membership/mount-check.ts';
import { StoreHosts } from '../../cluster/membership/store-hosts.ts';
import { FILES_SOCKET } from '../../cluster/objects-methods.ts';
import { type Propose, proposeUntilKnown } from '../../cluster/proposing.ts';
import { DATA_PROCESS, type DataMethods } from '../../cluster/protocol.ts';
import { filesUrl } from '../../daemon/announced.ts';
import { systemClock } from '../../daemon/clock.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import type { FrontLink } from '../../daemon/front/link.ts';
import { runJob } from '../../daemon/job/run.ts';
import { NodeKeys } from '../../daemon/node-keys.ts';
import { DATA_PID_FILE } from '../../daemon/start-checks.ts';
import { VERSION } from '../../daemon/version.ts';
import { AuditLog } from '../../gateway/admin/audit-log.ts';
import type { HttpServer } from '../../gateway/admin/server.ts';
import type { IndexCaller } from '../../objects/index.ts';
import type { LevelStorage, RaftNode } from '../../raft/index.ts';
import { Registry, type RegistryChange } from '../../registry/index.ts';
import type { Caller } from '../../rpc/index.ts';
import { TenantCredentials } from '../../services/accounts/credentials.ts';
import { NodeEvents } from '../../services/events/events.ts';
import type { HealthMonitor } from '../../services/health/monitor.ts';
import { ControlCounts } from '../../services/metrics/counts.ts';
import { StoreSpaceMonitor } from '../../services/metrics/store-space.ts';
import { Diagnostics } from '../../services/nodes/diagnostics.ts';
import { drainCandidates } from '../../services/nodes/drain-candidates.ts';
import { DrainedLeader } from '../../services/nodes/drained-leader.ts';
import { StatusReporter } from '../../services/nodes/status.ts';
import { ObjectGateway } from '../../services/object-gateway/gateway.ts';
import { NodeReadiness } from '../../services/object-gateway/node-readiness.ts';
import type { Prober } from '../../services/probes/prober.ts';
import { ClientNotes } from '../../services/volumes/client-notes.ts';
import { activateDataProcess } from './activation.ts';
import { createServices, type Services } from './services.ts';

/** How long a child process's read barrier waits for a quorum by default. */
const BARRIER_TIMEOUT_MS = 10_000;

export class Components {
  readonly config: NodeConfig;
  readonly log: Log;
  readonly registry = new Registry();
  /** The options that most components take. */
  readonly shared: { node: string; version: string; config: NodeConfig; registry: Registry; clock: Clock; log: Log };

  readonly keys: NodeKeys;
  readonly hosts: StoreHosts;
  /** Nothing may be written to the node's directory while this is displaced. */
  readonly home: PinnedDirectory;
  readonly addresses: LastAddresses;
  readonly invitations: Invitations;
  readonly admission: RaftAdmission;
  readonly liveness: NodeLiveness;
  readonly fanout: Fanout;
  readonly mountCheck: MountCheck | null;
  readonly floor: Floor;
  readonly initialLevel: InitialLevel | null;

  readonly child: DataChild;
  readonly hang: HangWatch;
  /** Calls the data process for a client or another node, which must not wait for a hung process. */
  readonly requestData: Caller<DataMethods>;
  private readonly credentials: TenantCredentials;
  readonly objectGateway: ObjectGateway;
  readonly callIndex: IndexCaller;

  readonly services: Services;
  readonly drainedLeader: DrainedLeader;
  readonly clientNotes: ClientNotes;
  readonly space = new StoreSpaceMonitor(systemClock, () => this.child.request('storeStatus', {}));
  readonly reporter: StatusReporter;
  readonly counts: ControlCounts;
  readonly diagnostics: Diagnostics;
  readonly audit: AuditLog;
  readonly events: NodeEvents;

  // The start sets these in this order. Calls from other nodes arrive as soon as the links exist.
  links!: ClusterLinks;
  raftStorage!: LevelStorage;
  raft!: RaftNode;
  front!: FrontLink;
  prober: Prober | null = null;
  leaderNotice!: LeaderNotice;
  membership!: Membership;
  members!: MemberOperations;
  health: HealthMonitor | null = null;
  leases: NodeLeases | null = null;
  http!: HttpServer;

  constructor(config: NodeConfig, home: PinnedDirectory, log: Log, keepLevel: boolean) {
    this.home = home;
    this.config = config;
    this.log = log;
    const { registry } = this;
    const shared = { node: config.name, version: VERSION, config, home, registry, clock: systemClock, log };
    this.shared = shared;
    this.keys = new NodeKeys(config, systemClock, log);
    const propose: Propose = (command) => proposeUntilKnown(this.raft, systemClock, command);
    const [raft, links] = [() => this.raft, () => this.links];
    const barrier = ({ timeoutMs = BARRIER_TIMEOUT_MS } = {}) => this.raft.readBarrier({ timeoutMs });
    this.counts = new ControlCounts(config.name);
    this.clientNotes = new ClientNotes({ ...shared, propose });
    this.fanout = new Fanout({
      ...shared,
      renewMs: config.lease.renewMs,
      raft,
      links,
      status: () => this.reporter.processes(),
      attachments: () => this.child.request('attachments', {}),
      onAttachments: (attachments) => this.clientNotes.update(attachments),
    });
    this.events = new NodeEvents({ ...shared, raft, links });
    this.audit = new AuditLog(shared);
    this.addresses = new LastAddresses(config.dataDirectory, () => this.registry.nodes(), log, home);
    this.hosts = new StoreHosts(config);
    this.floor = new Floor({ ...shared, propose, barrier });
    const membership = () => this.membership ?? null;
    this.invitations = new Invitations({ ...shared, raft: () => this.raft ?? null, links, membership });
    this.admission = new RaftAdmission(config, log, raft, (error) => exitRefused(this, error));
    this.child = new DataChild({
      ...shared,
      pidFile: join(config.dataDirectory, DATA_PID_FILE),
      front: () => this.front,
      handlers: {
        propose,
        barrier,
        copied: () => this.services.registryBackup.settle(),
        registerClients: (all) => this.fanout.reports.register(all),
        placeElsewhere: ({ id }) => this.services.substitutes.place(id),
      },
      started: (channel) => activateDataProcess(this, channel),
    });
    this.hang = new HangWatch({ ...shared, onHang: () => void this.drainedLeader.resign() });
    this.requestData = this.hang.guardCalls(this.child.request, DATA_PROCESS.methods);
    this.callIndex = this.connectIndex();
    this.objectGateway = new ObjectGateway(
      { ...shared, barrier },
      this.createReadiness(),
      (command) => propose<typeof command.type>(command),
      () => this.credentials,
    );
    this.liveness = this.createLiveness(propose);
    const { child, hang, fanout, admission, space, isReady } = this;
    this.services = createServices({
      ...shared,
      keys: this.keys,
      runId: randomBytes(4).toString('hex'),
      raft,
      links,
      fanout,
      propose,
      barrier,
      runJob,
      request: child.request,
      hang,
      livenessEpoch: () => this.liveness.livenessEpoch,
      others: () => this.connectedNodes(),
      candidates: () => drainCandidates(config.name, this.registry.nodes(), this.links),
      resign: () => this.drainedLeader.resign(),
    });
    const status = () => this.raft.status();
    this.credentials = new TenantCredentials(this.services.cluster, {
      raft: { status },
      files: this.callIndex,
      filesUrl: filesUrl(config),
      addressIssuer: config.files?.oidc?.shareByAddress ? config.files.oidc.issuer : null,
    });
    this.drainedLeader = this.createDrainedLeader();
    const { workers, registryBackup, drainMark } = this.services;
    const probes = () => this.prober?.probes();
    const sources = { probes, child, links, admission, registryBackup, space, drainMark, isReady };
    this.reporter = new StatusReporter({ config, ...sources });
    this.diagnostics = new Diagnostics({ ...shared, links, workers, relay: fanout.relay, dataPid: () => child.pid });
    this.mountCheck = config.store.kind === 'file' && config.store.sharedDirectory ? this.createMountCheck() : null;
    this.initialLevel = keepLevel ? null : this.createInitialLevel();
  }

  /** True if the data process is in use and the lease is valid. */
  readonly isReady = (): boolean => this.child.channel !== null && this.leases?.valid === true;

  registryChanged(change: RegistryChange): void {
    this.liveness.registryChanged(change);
    this.counts.registryChanged(change);
    if (change.kind === 'nodeRemoved') this.fanout.reports.forget(change.name);
    this.initialLevel?.registryChanged(change);
    this.objectGateway.registryChanged(change);
    if (change.kind === 'collection') this.objectGateway.collected();
    if (change.kind === 'users' || change.kind === 'level' || change.kind === 'reset') this.updateGateway();
    if (change.kind === 'node' || change.kind === 'nodeRemoved' || change.kind === 'reset') this.membershipChanged();
  }

  updateGateway(): void {
    if (this.floor.isReached) this.objectGateway.update();
  }

  private membershipChanged(): void {
    this.addresses.membersChanged();
    this.membership.membersChanged();
  }

  private createLiveness(propose: Propose): NodeLiveness {
    return new NodeLiveness({
      ...this.shared,
      leases: () => this.leases,
      propose,
      restartData: () => this.child.kill(),
      onExpiry: (ping) => void this.hang.watch(ping, this.child.sampleActivity()),
    });
  }

  private connectIndex(): IndexCaller {
    const { call } = new IndexClient(join(this.config.dataDirectory, FILES_SOCKET), systemClock);
    return (name, request, origin) => this.hang.guard<unknown>(() => call(name, request, origin)) as never;
  }

  private createDrainedLeader(): DrainedLeader {
    return new DrainedLeader({
      ...this.shared,
      raft: () => this.raft,
      links: () => this.links,
      isDrained: () => this.services.drainMark.mode !== undefined,
      isHung: () => this.hang.isHung,
    });
  }

  private createReadiness(): NodeReadiness {
    return new NodeReadiness({
      node: this.config.name,
      hasLease: this.isReady,
      voters: () => this.raft.status().voters,
      isConnected: (node) => this.links.isConnected(node),
      store: () => this.prober?.storeState().state ?? 'unknown',
      clocks: (nodes) => this.diagnostics.clocks(nodes),
    });
  }

  private createInitialLevel(): InitialLevel {
    const firstMembers = (this.config.bootstrap?.members ?? []).map(({ name }) => name);
    return new InitialLevel({ ...this.shared, firstMembers, raise: () => this.members.finishUpgrade() });
  }

  private createMountCheck(): MountCheck {
    return new MountCheck({
      self: this.config.name,
      member: (name) => this.links.member(name),
      reachable: () => this.links.memberNames().filter((name) => this.links.isConnected(name)),
      change: (node, id) => this.links.call(node, 'changeShared', { id }),
      clock: systemClock,
      log: this.log,
      end: (error) => exitRefused(this, error),
    });
  }

  private connectedNodes(): string[] {
    const names = this.registry.nodes().map(({ name }) => name);
    return names.filter((name) => name !== this.config.name && this.links.isConnected(name));
  }
}
