/**
 * The control process: Raft and its log, the registry, the admin API and the links between control processes. This file
 * assembles a node's components, and starts and stops them in order.
 */

import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import type { ClusterView } from '../../api/admin.ts';
import { ArchipelagoError, type Clock, type Log, Prng, withTimeout } from '../../base/index.ts';
import { ClusterAccess } from '../../cluster/cluster-access.ts';
import { ClusterLinks } from '../../cluster/cluster-links.ts';
import { type DataChannel, DataChild } from '../../cluster/data-child.ts';
import { Fanout } from '../../cluster/fanout/fanout.ts';
import { IndexClient } from '../../cluster/index-client.ts';
import { NodeLeases } from '../../cluster/leases/leases.ts';
import { NodeLiveness, type NodeLivenessOptions } from '../../cluster/leases/liveness.ts';
import { topologyOf } from '../../cluster/link-plan.ts';
import { Admission } from '../../cluster/membership/admission.ts';
import { InitialLevel } from '../../cluster/membership/initial-level.ts';
import { Invitations } from '../../cluster/membership/invitations.ts';
import { LastAddresses } from '../../cluster/membership/last-addresses.ts';
import { LeaderNotice } from '../../cluster/membership/leader-notice.ts';
import { MemberOperations } from '../../cluster/membership/member-operations.ts';
import { Membership } from '../../cluster/membership/membership.ts';
import { MountCheck } from '../../cluster/membership/mount-check.ts';
import { endWhenRefused, StoreHosts } from '../../cluster/membership/store-hosts.ts';
import { nodeHandlers } from '../../cluster/node-handlers.ts';
import { FILES_SOCKET } from '../../cluster/objects-methods.ts';
import { proposeUntilKnown } from '../../cluster/proposing.ts';
import type { NodeMethods, NodeStatus } from '../../cluster/protocol.ts';
import { SealSchedule } from '../../cluster/seal-worker.ts';
import { advertisedAddresses, advertisedNbdAddress } from '../../daemon/announced.ts';
import { bootId } from '../../daemon/boot-id.ts';
import { systemClock } from '../../daemon/clock.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { becomeDaemonProcess } from '../../daemon/daemon-process.ts';
import { raiseDiskPriority } from '../../daemon/disk-priority.ts';
import { FrontLink } from '../../daemon/front/link.ts';
import { tokenReader } from '../../daemon/http-access.ts';
import { runJob } from '../../daemon/job/run.ts';
import { openLog } from '../../daemon/log.ts';
import { NBD_ALIAS, NbdAlias } from '../../daemon/nbd-alias.ts';
import { notifyWhenReady } from '../../daemon/service-manager.ts';
import {
  DATA_PID_FILE,
  markRemoved,
  refuseRemoved,
  refuseWithoutLog,
  warnOfUnreachableSockets,
} from '../../daemon/start-checks.ts';
import type { TaskName } from '../../daemon/tasks.ts';
import { VERSION } from '../../daemon/version.ts';
import { AuditLog } from '../../gateway/admin/audit-log.ts';
import { JobTable } from '../../gateway/admin/job-table.ts';
import { type HttpServer, startHttpServer } from '../../gateway/admin/server.ts';
import type { CliHandlers } from '../../gateway/cli/cluster.ts';
import { loadOrCreateIdentity } from '../../net/index.ts';
import type { IndexCaller } from '../../objects/index.ts';
import { RaftNode } from '../../raft/index.ts';
import { localBasesOf } from '../../recovery/registry-backup/base.ts';
import { BackupWriter } from '../../recovery/registry-backup/writer.ts';
import { Registry, type RegistryChange } from '../../registry/index.ts';
import type { Handlers } from '../../rpc/index.ts';
import { AccountList } from '../../services/accounts/handlers.ts';
import { BackupProcesses } from '../../services/backups/processes.ts';
import { BackupSweeper } from '../../services/backups/sweeper.ts';
import { NodeEvents } from '../../services/events/events.ts';
import { GcSchedule } from '../../services/gc/worker.ts';
import { jobMethods } from '../../services/jobs/handlers.ts';
import { ControlCounts } from '../../services/metrics/counts.ts';
import { NodeMetrics } from '../../services/metrics/metrics.ts';
import { StoreSpace } from '../../services/metrics/store-space.ts';
import { Diagnostics } from '../../services/nodes/diagnostics.ts';
import { drainCandidates } from '../../services/nodes/drain-candidates.ts';
import { Draining } from '../../services/nodes/draining.ts';
import { Scheduler } from '../../services/schedules/scheduler.ts';
import { ScrubSchedule } from '../../services/scrub/worker.ts';
import { TrashExpiry } from '../../services/trash/expiry.ts';
import { ClientNotes } from '../../services/volumes/client-notes.ts';
import { ExportSnapshots } from '../../services/volumes/export-snapshots.ts';
import { ShrinkSweeper } from '../../services/volumes/shrink-sweeper.ts';
import { adminGate } from './admin-gate.ts';
import { adminHandlers } from './handlers.ts';
import { ObjectGateway } from './object-gateway.ts';

/** The timeout of the read barrier in `settle`. */
const SETTLE_TIMEOUT_MS = 2000;
/** How long a status request waits for the data process. Only the client count depends on it. */
const CLIENTS_WITHIN_MS = 300;
/** How long one step of a clean stop may take. */
const STOP_STEP_TIMEOUT_MS = 5000;

/** How long a child process's read barrier waits for a quorum by default. */
const BARRIER_TIMEOUT_MS = 10_000;

/** The store errors that a restart of the data process cannot fix. */
const PERMANENT_STORE_ERRORS: readonly string[] = ['unsupported-version', 'corrupt', 'conflict', 'not-found'];

type StartOptions = Parameters<CliHandlers['start']>[1];

/** Runs one daemon until SIGTERM or SIGINT, then drains and stops it. Rejects if it cannot start. */
export async function runControlProcess(config: NodeConfig, options: StartOptions): Promise<void> {
  refuseRemoved(config);
  refuseWithoutLog(config);
  const log = openLog(config, 'control');
  const signal = new Promise<string>((resolve) => {
    for (const name of ['SIGTERM', 'SIGINT'] as const) process.on(name, () => resolve(name));
  });
  becomeDaemonProcess(log);
  const node = await ControlProcess.start(config, log, options);
  process.on('SIGHUP', () => node.reload());
  void notifyWhenReady(() => node.ready, systemClock, log);
  await raiseDiskPriority(log);
  log.info({ signal: await signal }, 'stopping: handing volumes over');
  await node.stop();
  log.info({}, 'stopped');
  process.exit(0);
}

class ControlProcess {
  private readonly config: NodeConfig;
  private readonly log: Log;
  private readonly registry = new Registry();
  /** The options that most components take. */
  private readonly shared: {
    node: string;
    version: string;
    config: NodeConfig;
    registry: Registry;
    clock: Clock;
    log: Log;
  };
  private readonly child: DataChild;
  private links!: ClusterLinks;
  private readonly hosts: StoreHosts;
  private raft!: RaftNode;
  private membership!: Membership;
  private leaderNotice!: LeaderNotice;
  private members!: MemberOperations;
  private readonly invitations: Invitations;
  private readonly clientNotes: ClientNotes;
  private readonly admission: Admission;
  private http!: HttpServer;
  private backupSweeper: BackupSweeper | null = null;
  private shrinkSweeper: ShrinkSweeper | null = null;
  private front!: FrontLink;
  private leases: NodeLeases | null = null;
  private readonly liveness: NodeLiveness;
  private readonly space = new StoreSpace(systemClock, () => this.child.request('storeStatus', {}));
  private readonly counts: ControlCounts;
  private readonly diagnostics: Diagnostics;
  private readonly fanout: Fanout;
  private readonly audit: AuditLog;
  private readonly draining: Draining;
  private readonly events: NodeEvents;
  private readonly addresses: LastAddresses;
  private readonly jobs: JobTable;
  private readonly trashExpiry: TrashExpiry;
  private readonly gcSchedule: GcSchedule;
  private readonly scrubSchedule: ScrubSchedule;
  private readonly backupProcesses: BackupProcesses;
  private scheduler: Scheduler | null = null;
  private readonly backup: BackupWriter;
  private readonly sealSchedule: SealSchedule;
  private readonly mountCheck: MountCheck | null;
  private readonly objectGateway: ObjectGateway;
  private readonly callIndex: IndexCaller;
  private readonly initialLevel: InitialLevel | null;
  /** True if the node has been drained since its start. */
  private wasDrained = false;

  private constructor(config: NodeConfig, log: Log, keepLevel: boolean) {
    this.config = config;
    this.log = log;
    const shared = { node: config.name, version: VERSION, config, registry: this.registry, clock: systemClock, log };
    this.shared = shared;
    const { propose } = this;
    const [raft, links] = [() => this.raft, () => this.links];
    const barrier = ({ timeoutMs = BARRIER_TIMEOUT_MS } = {}) => this.raft.readBarrier({ timeoutMs });
    this.jobs = new JobTable({ ...shared, runId: randomBytes(4).toString('hex') });
    this.counts = new ControlCounts(config.name);
    this.clientNotes = new ClientNotes({ ...shared, propose });
    this.fanout = new Fanout({
      ...shared,
      renewMs: config.lease.renewMs,
      raft,
      links,
      status: () => this.processStatus(),
      attachments: () => this.child.request('attachments', {}),
      onAttachments: (attachments) => this.clientNotes.update(attachments),
    });
    const { relay, reports } = this.fanout;
    this.diagnostics = new Diagnostics({ ...shared, links, relay, dataPid: () => this.child.pid });
    this.events = new NodeEvents({ ...shared, raft, links });
    this.audit = new AuditLog(shared);
    this.addresses = new LastAddresses(config.dataDirectory, () => this.registry.nodes(), log);
    this.hosts = new StoreHosts(config, { ...shared, level: () => this.registry.level });
    const membership = () => this.membership ?? null;
    this.invitations = new Invitations({ ...shared, raft: () => this.raft ?? null, links, membership });
    this.admission = new Admission(config, log, raft, (error) => this.endRefused(error));
    this.child = new DataChild({
      ...shared,
      pidFile: join(config.dataDirectory, DATA_PID_FILE),
      front: () => this.front,
      handlers: {
        propose,
        barrier,
        copied: () => this.backup.settle(),
        registerClients: (all) => reports.register(all),
      },
      started: (channel) => this.activate(channel),
    });
    const [{ request }, { jobs }] = [this.child, this];
    this.callIndex = new IndexClient(join(config.dataDirectory, FILES_SOCKET), systemClock).call;
    this.objectGateway = new ObjectGateway({ ...shared, barrier }, (command) => propose<typeof command.type>(command));
    this.liveness = new NodeLiveness({
      ...shared,
      leases: () => this.leases,
      propose,
      restartData: () => this.child.kill(),
    });
    this.draining = new Draining({
      ...shared,
      child: this.child,
      others: () => this.otherNodes(),
      candidates: () => drainCandidates(config.name, this.registry.nodes(), this.links),
      stateOf: (name) => this.links.call(name, 'drainState', {}),
    });
    const livenessEpoch = () => this.liveness.livenessEpoch;
    this.trashExpiry = new TrashExpiry({ ...shared, propose });
    this.gcSchedule = new GcSchedule({ ...shared, config: config.gc, livenessEpoch, request, links, propose, jobs });
    this.scrubSchedule = new ScrubSchedule({ ...shared, barrier, propose, jobs, runJob });
    this.backupProcesses = new BackupProcesses(config, systemClock, runJob);
    this.backup = new BackupWriter({
      ...shared,
      clusterId: config.clusterId,
      raft,
      store: {
        writePart: (name, bytes) => request('writeCopy', { ...name, bytes: Buffer.from(bytes).toString('base64') }),
        hasPart: (name) => request('hasCopy', name),
        listSets: () => request('listCopies', {}),
        removeSets: (sets) => request('removeCopies', { sets }),
      },
    });
    this.sealSchedule = new SealSchedule({ ...shared, sealLogs: (seals) => request('sealLogs', { seals }) });
    this.mountCheck = config.store.kind === 'file' && config.store.sharedDirectory ? this.createMountCheck() : null;
    const firstMembers = (config.bootstrap?.members ?? []).map(({ name }) => name);
    const raise = () => this.members.finishUpgrade();
    this.initialLevel = keepLevel ? null : new InitialLevel({ ...shared, firstMembers, raise });
  }

  private createMountCheck(): MountCheck {
    return new MountCheck({
      self: this.config.name,
      member: (name) => this.links.member(name),
      reachable: () => this.links.memberNames().filter((name) => this.links.isConnected(name)),
      change: (node, id) => this.links.call(node, 'changeShared', { id }),
      clock: systemClock,
      log: this.log,
      end: (error) => this.endRefused(error),
    });
  }

  static async start(config: NodeConfig, log: Log, { front, keepLevel }: StartOptions): Promise<ControlProcess> {
    const node = new ControlProcess(config, log, keepLevel);
    try {
      await ControlProcess.assemble(node, config, log, front);
      return node;
    } catch (error) {
      // The components that have started would keep the process alive, and its parent waiting.
      node.hosts.stop();
      node.events.recorder.stop();
      node.membership?.stop();
      await node.raft?.stop();
      await node.links?.stop();
      throw error;
    }
  }

  private static async assemble(node: ControlProcess, config: NodeConfig, log: Log, front: boolean): Promise<void> {
    const identity = await loadOrCreateIdentity(config.identityFile);
    node.links = await ClusterLinks.start({
      ...node.shared,
      identity,
      raftFrame: (from, frame) => node.raft?.receive(from, frame),
      handlers: node.createHandlers(),
      nonMembers: node.invitations,
      agreement: node.hosts,
      topology: () => topologyOf(node.registry, node.raft, node.membership?.hintedVoters()),
      isExpired: (name) => node.registry.node(name)?.alive === false,
    });
    // Takes the lock of `raft/`: from here on this is the only control process of the node.
    node.raft = await RaftNode.open({
      id: config.name,
      directory: config.raftDirectory,
      bootstrap: (config.bootstrap?.members ?? []).map(({ name }) => name),
      stateMachine: node.registry,
      transport: node.links,
      clock: systemClock,
      log,
      random: new Prng(randomBytes(6).readUIntBE(0, 6)),
      tickMs: config.raft.heartbeatMs,
      heartbeatTicks: 1,
      electionTicks: Math.round(config.raft.electionTimeoutMs / config.raft.heartbeatMs),
      admission: node.admission.granted,
      onLeaderChange: (leader, term) => {
        log.info({ leader, term }, 'leader');
        node.counts.leaderChanged(leader);
        if (node.membership) node.links.replan();
        node.membership?.kick();
        node.trashExpiry.leaderChanged(leader === config.name);
        node.gcSchedule.leaderChanged(leader === config.name);
        node.scrubSchedule.leaderChanged(leader === config.name);
        node.scheduler?.leaderChanged(leader === config.name);
        node.backup.leaderChanged(leader === config.name);
        node.leases?.leaderChanged();
        node.sealSchedule.leaderChanged(leader === config.name);
        node.admission.termChanged();
        node.events.recorder.leaderChanged(leader);
      },
      onApplied: (index) => {
        node.leases?.applied(index);
        node.events.recorder.applied(index);
      },
      onLoaded: (index) => node.events.recorder.loaded(index),
      onTermStarted: (index, term, leader) => node.events.recorder.termStarted(index, term, leader),
      onVotersChanged: (index, voters, previous) => node.events.recorder.votersChanged(index, voters, previous),
      onProposalEnded: (error) => node.counts.proposalEnded(error),
      onSynced: (elapsedMs) => {
        node.counts.syncs.add(0, elapsedMs);
        node.diagnostics.logSynced(elapsedMs);
      },
      fatal: (error) => {
        log.error({ error: error.message }, 'stopping: the Raft log of this node can no longer be trusted');
        process.exit(1);
      },
    });
    node.front = await FrontLink.open({ ...node.shared, expected: front });
    await node.front.listen(config.nbd);
    node.startMembership();
    node.leases = node.createLeases();
    node.registry.onChange((change) => node.registryChanged(change));
    node.objectGateway.update();
    const exports = await node.serveHttp();
    // Not awaited: it needs a quorum, and the admin API must respond without one.
    void node.child
      .start()
      .catch((error: unknown) => log.error({ error: String(error) }, 'the data process is not in use yet'))
      .then(() => exports.removeLeftovers());
  }

  private startMembership(): void {
    const { config, raft, registry, links, log } = this;
    const first = (config.bootstrap ?? config.join)?.members ?? [];
    const shared = { self: config.name, raft, registry, links, clock: systemClock };
    this.leaderNotice = new LeaderNotice({ ...shared, hasJoined: config.join !== null, log });
    this.membership = new Membership({
      ...shared,
      config,
      hasLease: () => this.leases?.valid === true,
      leaderNotice: this.leaderNotice,
      firstMembers: this.addresses.addTo(
        first.map(({ name, peerId, control }) => ({ name, peerId, controlAddresses: [control] })),
      ),
      alone: this.admission.alone,
      log,
      onRemoved: (reportedBy) => this.endRemoved(reportedBy),
    });
    this.members = new MemberOperations({ ...shared, membership: this.membership, hosts: this.hosts });
    endWhenRefused({
      states: () => links.states(),
      isInService: () => this.ready,
      clock: systemClock,
      end: (error) => this.endRefused(error),
    });
  }

  /**
   * Exits at once: a removed node must serve nothing, and no peer would accept a handover. The data process exits with
   * this one.
   */
  private endRemoved(reportedBy: string): void {
    const { message, hint } = markRemoved(this.config);
    this.log.error({ toldBy: reportedBy, hint }, `stopping: ${message}`);
    process.exit(1);
  }

  /** Exits at once on a permanent refusal: this node may have lost Raft state, or is incompatible with the others. */
  private endRefused({ code, message, hint }: ArchipelagoError): never {
    if (code === 'removed') markRemoved(this.config);
    this.log.error({ code, hint }, `stopping: ${message}`);
    process.exit(1);
  }

  private async serveHttp(): Promise<ExportSnapshots> {
    const { config, raft, links, log } = this;
    const livenessEpoch = () => this.liveness.livenessEpoch;
    const cluster = new ClusterAccess({ ...this.shared, raft, links, livenessEpoch, fanout: this.fanout });
    this.backupSweeper = new BackupSweeper(cluster, () => raft.status().role === 'leader', log);
    this.backupSweeper.start();
    this.shrinkSweeper = new ShrinkSweeper(cluster, () => raft.status().role === 'leader', log);
    this.shrinkSweeper.start();
    const exports = new ExportSnapshots(cluster);
    const handlers = adminHandlers(cluster, {
      config,
      raft,
      exports,
      jobs: this.jobs,
      links,
      backupProcesses: this.backupProcesses,
      invitations: this.invitations,
      members: this.members,
      diagnostics: this.diagnostics,
      events: this.events,
      request: this.child.request,
      files: this.callIndex,
      localBases: localBasesOf(config),
      runJob,
      gatewayStarted: () => this.objectGateway.started(),
      layOut: (request, job) => this.objectGateway.layOut(request, job),
    });
    this.events.addFeeds(handlers);
    const { socket: socketPath, access, listen, tokenFile } = config.http;
    const metrics = this.createMetrics();
    this.http = await startHttpServer({
      handlers,
      jobs: this.jobs,
      socketPath,
      access,
      tcp: listen,
      gate: adminGate({ ...this.shared, tokenFile, raft, links, audit: this.audit }),
      metrics,
      isReady: () => this.ready,
      clock: systemClock,
      log,
      version: VERSION,
    });
    this.scheduler = new Scheduler({ cluster, jobs: this.jobs, backupProcesses: this.backupProcesses, log });
    this.scheduler.leaderChanged(raft.status().leader === config.name);
    warnOfUnreachableSockets(config, log);
    new NbdAlias(config).publish(log);
    return exports;
  }

  private createMetrics(): NodeMetrics {
    const { registry, raft, links, counts, child } = this;
    return new NodeMetrics({
      ...this.shared,
      accounts: new AccountList({ registry, files: this.callIndex, clock: systemClock }),
      schedule: this.gcSchedule,
      raft,
      links,
      counts,
      liveness: this.liveness,
      isReady: () => this.ready,
      store: () => this.store(),
      dataStatistics: () => child.request('figures', {}),
      volumeSeries: () => child.request('volumeSeries', { limit: this.config.metrics.maxVolumes }),
      gatewayStatistics: () => this.objectGateway.statistics(),
    });
  }

  /** Reloads the certificates and the token only. A change of node.toml needs a restart. */
  reload(): void {
    const { config, log } = this;
    log.info({ signal: 'SIGHUP' }, 'reloading certificates and the token');
    this.http.reload();
    this.objectGateway.reload();
    // Each request reads the token. This call only logs an unusable file.
    if (config.http.listen !== null && config.http.tokenFile !== null) tokenReader(config.http.tokenFile, log)();
  }

  /** True if the data process is in use and the lease is valid. */
  get ready(): boolean {
    return this.child.channel !== null && this.leases?.valid === true;
  }

  private createLeases(): NodeLeases {
    const { durationMs, renewMs, driftMs } = this.config.lease;
    return new NodeLeases({
      ...this.shared,
      timing: { leaseMs: durationMs, driftMs },
      renewMs,
      raft: this.raft,
      send: (leader, heartbeat) =>
        this.links.call(leader, 'heartbeat', this.fanout.reports.addTo(heartbeat), durationMs),
      pingData: () => this.liveness.pingData(),
      isDataStopped: () => this.child.isStopped,
      onDeadline: (livenessEpoch, deadlineMs) => this.liveness.notifyDeadline(livenessEpoch, deadlineMs),
    });
  }

  /**
   * True once this node has joined or started before. A missing store then means a wrong path or mount, and must not be
   * created again.
   */
  private get storeExists(): boolean {
    return this.config.join !== null || this.registry.node(this.config.name) !== null;
  }

  // ---- the data process ----

  /** Initializes a new data process: opens the store, passes admission, and registers a new liveness epoch. */
  private async activate(channel: DataChannel): Promise<void> {
    this.liveness.end();
    const { config } = this;
    const started = await channel
      .request('start', { config, bootId: bootId(), storeExists: this.storeExists })
      .catch((error: unknown) => {
        const { code, message, hint } = ArchipelagoError.from(error, 'starting the data process');
        // A new data process would fail in the same way.
        if (!PERMANENT_STORE_ERRORS.includes(code)) throw error;
        this.log.error({ code, error: message, hint }, 'stopping: the store cannot be used');
        process.exit(1);
      });
    if (this.wasDrained) channel.notify('avoidIndex', {});
    await this.admission.admit(channel);
    this.leaderNotice.use(channel);
    this.space.opened(started.store);
    await this.mountCheck?.begin(channel);
    await this.membership.placement.publishBeforeStart();
    this.clientNotes.processStarted();
    const livenessEpoch = await this.liveness.begin(channel, {
      type: 'startNode',
      name: config.name,
      peerId: this.links.ownPeerId,
      controlAddresses: advertisedAddresses(config, 'control', this.links.addresses),
      dataAddresses: advertisedAddresses(config, 'data', started.addresses),
      version: VERSION,
    });
    this.initialLevel?.registered(livenessEpoch);
  }

  private registryChanged(change: RegistryChange): void {
    this.liveness.registryChanged(change);
    this.sealSchedule.registryChanged(change);
    this.counts.registryChanged(change);
    if (change.kind === 'nodeRemoved') this.fanout.reports.forget(change.name);
    this.initialLevel?.registryChanged(change);
    this.scrubSchedule.registryChanged(change);
    this.objectGateway.registryChanged(change);
    if (change.kind === 'collection') this.gcSchedule.changed();
    if (change.kind === 'collection') this.objectGateway.collected();
    if (change.kind === 'level') this.links.replan();
    if (change.kind === 'users' || change.kind === 'reset') this.objectGateway.update();
    if (change.kind === 'node' || change.kind === 'nodeRemoved' || change.kind === 'reset') this.membershipChanged();
  }

  private membershipChanged(): void {
    this.addresses.membersChanged();
    this.membership.membersChanged();
  }

  private readonly propose: NodeLivenessOptions['propose'] = (command) =>
    proposeUntilKnown(this.raft, systemClock, command);

  // ---- calls from this node's admin API and from other nodes ----

  private createHandlers(): Handlers<NodeMethods> {
    return nodeHandlers({
      ...this.shared,
      hasLease: () => this.ready,
      clientNotes: this.clientNotes,
      request: this.child.request,
      barrier: () => this.raft.readBarrier({ timeoutMs: SETTLE_TIMEOUT_MS }),
      handlers: {
        ...jobMethods(this.jobs),
        ...this.fanout.methods,
        status: () => this.status(),
        drain: (task) => this.drain(task),
        drainTask: (query) => this.draining.tasks.status(query),
        drainState: () => this.draining.state,
        eventHistory: (request) => this.events.recorder.serve(request),
        measure: () => this.diagnostics.measure(),
        audit: ({ limit }) => this.audit.recent(limit),
        saveBackup: () => this.backup.save(),
        reaches: ({ node }) => this.links.isConnected(node),
        findVoters: ({ node }) => this.membership?.standingOf(node) ?? { removed: false },
        removeNode: ({ node, force }) => this.members.removeForItself(node, force),
        checkBackupTarget: (target) => this.backupProcesses.problemOf(target),
        collectNow: () => this.gcSchedule.collectNow(),
        releaseGenerations: () => this.objectGateway.releaseGenerations(),
        heartbeat: (heartbeat) => {
          this.fanout.reports.receive(heartbeat.report);
          return this.leases?.renew(heartbeat) ?? null;
        },
      },
    });
  }

  /** Returns the other nodes that are connected. */
  private otherNodes(): string[] {
    const names = this.registry.nodes().map(({ name }) => name);
    return names.filter((name) => name !== this.config.name && this.links.isConnected(name));
  }

  private processStatus() {
    const { pid } = this.child;
    return { lease: this.ready, version: VERSION, control: process.pid, data: pid === null ? [] : [pid] };
  }

  private async status(): Promise<NodeStatus> {
    const store = await this.store();
    // A busy or absent data process only leaves out the client count.
    const data = await this.child.request('figures', {}, CLIENTS_WITHIN_MS).catch(() => null);
    const [control] = advertisedAddresses(this.config, 'control', this.links.addresses);
    const nbdAddress = advertisedNbdAddress(this.config, control);
    const alias = new NbdAlias(this.config).state();
    return {
      ...this.processStatus(),
      nbdSocket: this.config.nbd.socket,
      ...(alias === 'own' && { nbdAlias: NBD_ALIAS }),
      ...(alias === 'foreign' && { nbdAlias: null }),
      ...(nbdAddress && { nbdAddress }),
      ...(this.config.nbd.tls && { nbdTls: true }),
      store,
      ...(data && { clients: { attached: data.clients, limit: data.clientLimit } }),
    };
  }

  private async store(): Promise<ClusterView['store']> {
    const { kind } = this.config.store;
    const known = await this.space.status();
    const { behindMs } = this.backup;
    return {
      ...(known ?? { kind, location: '', usedBytes: 0, availableBytes: null }),
      ...(this.admission.isStoreUnresponsive && { silent: true }),
      ...(behindMs !== null && { copyBehindMs: behindMs }),
    };
  }

  private async drain(task: TaskName) {
    this.wasDrained = true;
    await this.child.request('avoidIndex', {});
    return { node: this.config.name, ...(await this.draining.drainBatch(task)) };
  }

  /** Stops cleanly. Given a quorum, the node owns nothing afterwards. */
  async stop(): Promise<void> {
    this.objectGateway.stop();
    this.events.recorder.stop();
    this.backupSweeper?.stop();
    this.shrinkSweeper?.stop();
    this.trashExpiry.leaderChanged(false);
    this.gcSchedule.stop();
    this.scrubSchedule.stop();
    this.scheduler?.leaderChanged(false);
    this.scheduler = null;
    if (this.child.channel !== null) {
      this.draining.beginStop();
      this.child.channel.notify('avoidIndex', {});
      // Without a response, the previous note stays.
      const attachments = await this.child.request('attachments', {}, CLIENTS_WITHIN_MS).catch(() => null);
      this.clientNotes.stop(attachments);
      this.fanout.reports.beginStop(attachments);
      await this.lastStep(
        this.child.request('stopClients', { keep: this.front.outlives }),
        'NBD clients were disconnected abruptly',
      );
      await this.draining.drainToStop();
    }
    await this.lastStep(this.backup.end(), 'the registry backup in the store lacks the latest changes');
    this.membership.stop();
    this.leases?.stop();
    // Raft must stop before the node status record marks this run as ended, because its vote counts until then.
    await this.raft.stop();
    if (this.child.channel !== null) {
      await this.lastStep(this.admission.end(), 'the node status record does not show that this node has stopped');
      await this.lastStep(this.child.request('close', {}), 'the data process did not close cleanly');
    }
    await this.child.stop();
    this.front.close();
    await this.http.close();
    await this.links.stop();
  }

  /**
   * Runs a shutdown step and only logs its failure. Work that waits for an owner or a quorum must not block the stop.
   */
  private async lastStep(step: Promise<unknown>, otherwise: string): Promise<void> {
    try {
      await withTimeout(step, STOP_STEP_TIMEOUT_MS, systemClock);
    } catch (error) {
      this.log.warn({ error: String(error) }, otherwise);
    }
  }
}
