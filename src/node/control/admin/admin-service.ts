/**
 * The admin API of this node. What concerns the registry alone is proposed here; what concerns a volume is done by its
 * owner, wherever that is, or by this node's data process when there is none. Reads wait for a quorum, so that a client
 * sees on each node what it did on another.
 */

import type {
  AccountView,
  AdminService,
  AdoptionView,
  BackupView,
  CheckView,
  CloneFileRequest,
  CloneRequest,
  CloneView,
  CloseRequest,
  ClusterView,
  CollectionView,
  CreateRequest,
  DiffView,
  DisconnectView,
  IdentityView,
  InvitationView,
  ListRequest,
  LockView,
  MembersView,
  MigrationView,
  NodeView,
  OpenInvitation,
  OpenRequest,
  PurgeView,
  SnapshotRequest,
  TransferView,
  UriView,
  VolumeInfoView,
  VolumeView,
} from '../../../api/admin.ts';
import type { DiagnosticsView } from '../../../api/diagnostics.ts';
import { ArchipelagoError, type Clock, type LivenessEpoch, pause, type VolumeId } from '../../../base/index.ts';
import type { AskFiles } from '../../../objects/index.ts';
import type { RaftNode } from '../../../raft/index.ts';
import {
  ACCOUNT_LABEL,
  type Command,
  checkSize,
  LATEST_LEVEL,
  propose,
  type Registry,
  refuseDoubtful,
  suspendedCollection,
  type VolumeRecord,
} from '../../../registry/index.ts';
import { refuseClients } from '../../../volume/index.ts';
import type { NodeConfig } from '../../config.ts';
import type { Answer, Ask, DataMethods, DataRequests, Given, NodeMethods } from '../../protocol.ts';
import { adopt } from '../../recovery/adoption.ts';
import { backupOf } from '../../recovery/registry-backup/backup.ts';
import type { ClusterLinks } from '../cluster-links.ts';
import { drainWhole } from '../jobs/drain.ts';
import { IndexMaintenance } from '../jobs/index-maintenance.ts';
import type { Invitations } from '../membership/invitations.ts';
import type { MemberOperations } from '../membership/member-operations.ts';
import { proposeUntilKnown } from '../proposing.ts';
import { acceptVolume } from './accepting.ts';
import { AccountRemoval } from './account-removal.ts';
import { AccountList } from './accounts.ts';
import { ClientOperations } from './client-operations.ts';
import { type CloneOptions, cloneObject, cloneSnapshot } from './clones.ts';
import { type DiffCursor, decodeCursor, encodeCursor } from './diff-cursor.ts';
import { ExportSnapshots } from './export-snapshots.ts';
import { VolumeLocks } from './locks.ts';
import { madeBefore, type Wanted } from './repeats.ts';
import { revertVolume } from './reverting.ts';
import { Users } from './users.ts';
import { VolumeLists } from './volume-lists.ts';
import { cloneView, collectionView, gatherStats, holdView, volumeView } from './volume-views.ts';

const DEFAULT_BLOCK_BYTES = 4 << 20;
const BARRIER_TIMEOUT_MS = 5000;
const PROPOSE_TIMEOUT_MS = 10_000;
/** How long a request looks for the owner while the ownership moves. */
const OWNER_TIMEOUT_MS = 10_000;
const OWNER_RETRY_MS = 50;
/** How long one node may take over a part of an answer that can do without it. */
const GATHER_TIMEOUT_MS = 1000;
/** How long an owner may take for a snapshot, handover or resize. */
const OPERATION_TIMEOUT_MS = 120_000;
/** How long a list of accounts waits for the object index. */
const USAGE_TIMEOUT_MS = 3_000;
const CHECK_TIMEOUT_MS = 24 * 3_600_000;

export interface AdminServiceOptions {
  readonly config: NodeConfig;
  readonly clock: Clock;
  readonly raft: RaftNode;
  readonly registry: Registry;
  readonly links: ClusterLinks;
  readonly invitations: Invitations;
  readonly members: MemberOperations;
  readonly diagnostics: () => Promise<DiagnosticsView>;
  /** Of this node's processes; null while they are being started. */
  readonly livenessEpoch: () => LivenessEpoch | null;
  /** Serves a request on this node, as a link does on another. */
  readonly serve: Ask<NodeMethods>;
  /** Asks this node's data process. */
  readonly request: Ask<DataMethods>;
  /** Sends a request to the owner of the object index. */
  readonly files: AskFiles;
  readonly layOut: CloneOptions['layOut'];
}

export class NodeAdminService implements AdminService {
  private readonly options: AdminServiceOptions;
  private readonly registry: Registry;
  private readonly self: string;
  private readonly locks: VolumeLocks;
  private readonly lists: VolumeLists;
  private readonly clients: ClientOperations;
  private readonly exports: ExportSnapshots;
  private readonly accounts: AccountList;
  private readonly accountRemoval: AccountRemoval;
  readonly users: Users;
  readonly objects: IndexMaintenance;

  constructor(options: AdminServiceOptions) {
    this.options = options;
    this.registry = options.registry;
    this.self = options.config.name;
    const { raft, registry, clock, livenessEpoch } = options;
    const release = (owner: string, id: VolumeId, timeoutMs: number) =>
      this.atNode(owner, 'release', { id }, timeoutMs);
    const clientsAt = (node: string, { id, name }: VolumeRecord) => this.tryNode(node, 'clients', { id, name });
    this.clients = new ClientOperations({
      clock,
      raft,
      registry,
      members: () => options.links.memberNames(),
      clientsAt,
      settle: (node) => this.tryNode(node, 'settle', {}),
      release,
    });
    this.lists = new VolumeLists({
      node: this.self,
      registry,
      members: () => options.links.memberNames(),
      ask: (node, method, parameters, timeoutMs) => this.tryNode(node, method, parameters, timeoutMs),
    });
    this.accounts = new AccountList(options);
    this.accountRemoval = new AccountRemoval(options);
    this.users = new Users({ config: options.config, raft, registry, clock, removal: this.accountRemoval });
    this.objects = new IndexMaintenance({
      node: this.self,
      clock,
      raft,
      registry,
      atNode: (...request) => this.atNode(...request),
    });
    this.exports = new ExportSnapshots({ node: this.self, clock, registry, volumes: this });
    this.locks = new VolumeLocks({
      node: this.self,
      clock,
      raft,
      registry,
      livenessEpoch,
      find: (name) => this.find(name),
      clientsAt,
      settle: (node, timeoutMs) => this.atNode(node, 'settle', {}, timeoutMs),
      release,
    });
  }

  // ---- volumes ----

  createVolume(request: CreateRequest): Promise<VolumeView> {
    const { name, size: sizeBytes, blockSize: blockSizeBytes, account } = request;
    const labels = { ...request.labels, ...(account !== undefined && { [ACCOUNT_LABEL]: account }) };
    const wanted = { kind: 'volume', origin: null, sizeBytes, blockSizeBytes, account } as const;
    return this.made(request, wanted, () => this.create({ ...request, name, labels, importer: null }));
  }

  /** A view of what `make` has made or, with `ifMissing`, an earlier request. */
  private async made(
    { name, ifMissing }: { name: string; ifMissing?: boolean },
    wanted: Wanted,
    make: () => Promise<VolumeRecord>,
  ): Promise<VolumeView> {
    let record: VolumeRecord;
    try {
      record = await make();
    } catch (error) {
      if (!ifMissing) throw error;
      return this.lists.view(madeBefore(this.registry, name, wanted, error));
    }
    return this.newView(record);
  }

  private async create(request: {
    name: string;
    size: number;
    blockSize?: number;
    labels?: Record<string, string>;
    importer: { node: string; livenessEpoch: LivenessEpoch } | null;
  }): Promise<VolumeRecord> {
    const { name, size, blockSize = DEFAULT_BLOCK_BYTES, labels = {}, importer } = request;
    const command = {
      type: 'create',
      name,
      sizeBytes: size,
      blockSizeBytes: blockSize,
      labels,
      importer,
      createdAt: this.now(),
    } as const;
    return propose<'create'>(this.options.raft, command, { timeoutMs: PROPOSE_TIMEOUT_MS });
  }

  async cloneSnapshot(snapshot: string, request: CloneRequest): Promise<CloneView> {
    const wanted = { kind: 'volume', origin: snapshot, sizeBytes: request.size, account: request.account } as const;
    const view = await this.made(request, wanted, async () => {
      const record = await this.find(snapshot);
      refuseDoubtful(record);
      return cloneSnapshot(this.options, record.id, request, this.now());
    });
    return cloneView(this.registry, view, request, []);
  }

  async cloneFile(request: CloneFileRequest): Promise<CloneView> {
    const wanted = { kind: 'volume', origin: null, sizeBytes: request.size, account: request.account } as const;
    const warnings: string[] = [];
    const view = await this.made(request, wanted, () => cloneObject(this.options, request, this.now(), warnings));
    return cloneView(this.registry, view, request, warnings);
  }

  snapshotVolume(volume: string, request: SnapshotRequest): Promise<VolumeView> {
    return this.made(request, { kind: 'snapshot', origin: volume }, () => this.snapshot(volume, request.name));
  }

  private async snapshot(volume: string, wanted: string): Promise<VolumeRecord> {
    const taken = () => this.registry.isTaken(wanted);
    const known = this.registry.byName(volume);
    // What this node owns need not be looked for: its owner sees to it that the volume has the name, as of a command
    // that comes after this call.
    const first = known?.owner?.node === this.self && !taken() ? known : await this.find(volume);
    // The owner would notice too, but only after it has done the work.
    if (taken()) throw new ArchipelagoError('exists', `the name '${wanted}' is taken`, { hint: 'choose another name' });
    return this.atOwner(volume, 'snapshot', ({ id, name }) => ({ id, name: wanted, volumeName: name }), first);
  }

  async listVolumes(request: ListRequest): Promise<VolumeView[]> {
    await this.barrier();
    return this.lists.list(request);
  }

  async volumeInfo(name: string): Promise<VolumeInfoView> {
    const record = await this.find(name);
    const [view, attached] = await Promise.all([this.lists.view(record), this.clients.list(record)]);
    return { ...view, attached, hold: holdView(record), lostWritesAt: record.lostWrites?.noticedAt ?? null };
  }

  async disconnectClients(name: string, { client }: { client: string | null }): Promise<DisconnectView> {
    return this.clients.disconnect(await this.find(name), client);
  }

  async resizeVolume(name: string, request: { size: number; shrink: boolean; force: boolean }): Promise<VolumeView> {
    const { blockSizeBytes } = await this.find(name);
    checkSize(request.size, blockSizeBytes);
    const parameters = { sizeBytes: request.size, shrink: request.shrink, force: request.force };
    return this.lists.view(await this.atOwner(name, 'resize', ({ id }) => ({ id, ...parameters })));
  }

  async revertVolume(name: string, { snapshot }: { snapshot: string }): Promise<VolumeView> {
    const { raft, registry, clock, links } = this.options;
    const reverted = await revertVolume(
      {
        clock,
        raft,
        registry,
        members: () => links.memberNames(),
        find: (called) => this.find(called),
        clientsAt: async (node, id) => {
          const stats = await this.atNode(node, 'stats', { ids: [id] }, BARRIER_TIMEOUT_MS);
          return gatherStats([stats]).get(id)?.clients ?? 0;
        },
        release: (owner, id, timeoutMs) => this.atNode(owner, 'release', { id }, timeoutMs),
        settle: (node) => this.tryNode(node, 'settle', {}),
      },
      name,
      snapshot,
    );
    return this.newView(reverted);
  }

  async renameVolume(name: string, request: { name: string }): Promise<VolumeView> {
    const { id } = await this.find(name);
    return this.lists.view(
      await propose<'rename'>(
        this.options.raft,
        { type: 'rename', id, name: request.name },
        { timeoutMs: PROPOSE_TIMEOUT_MS },
      ),
    );
  }

  async labelVolume(name: string, labels: Record<string, string | null>): Promise<VolumeView> {
    const { id } = await this.find(name);
    return this.lists.view(
      await propose<'label'>(this.options.raft, { type: 'label', id, labels }, { timeoutMs: PROPOSE_TIMEOUT_MS }),
    );
  }

  async removeVolume(name: string, { ifExists }: { ifExists: boolean }): Promise<VolumeView | null> {
    try {
      return await this.remove(name);
    } catch (error) {
      if (
        ifExists &&
        ArchipelagoError.from(error, 'removing').code === 'not-found' &&
        this.registry.byName(name) === null
      )
        return null;
      throw error;
    }
  }

  private async remove(name: string): Promise<VolumeView> {
    const record = await this.find(name);
    if (record.owner === null && record.importer === null) {
      const view = await this.removeUnowned(record);
      if (view !== null) return view;
    }
    const { blocks } = await this.atOwner(name, 'remove', ({ id }) => ({ id }), record);
    return volumeView(this.registry, record, new Map([[record.id, { clients: 0, blocks }]]));
  }

  /** Without opening it: its log, if it has one, collection removes. Null when it has got an owner meanwhile. */
  private async removeUnowned(record: VolumeRecord): Promise<VolumeView | null> {
    const { id, epoch } = record;
    const view = await this.lists.view(record);
    refuseClients(record, view.clients);
    try {
      await propose<'remove'>(this.options.raft, { type: 'remove', id, epoch }, { timeoutMs: PROPOSE_TIMEOUT_MS });
      return view;
    } catch (error) {
      // A client that has attached since the question makes its node the owner, under another epoch, or finds the
      // volume gone.
      if (ArchipelagoError.from(error, 'remove').code === 'stale-epoch') return null;
      throw error;
    }
  }

  async volumeUri(name: string, node: string | null): Promise<UriView> {
    const record = await this.find(name);
    const { nbdSocket } = await this.atNode(node ?? this.self, 'status', {}, BARRIER_TIMEOUT_MS);
    // Nodes of an older version know it by its name only.
    return {
      uri: nbdUri(this.registry.level >= 3 ? name : record.name, nbdSocket),
      reconnectSeconds: Math.ceil(this.options.config.ioTimeoutMs / 1000),
      id: String(record.id),
      labels: { ...record.labels },
    };
  }

  async migrateVolume(called: string, request: { to: string }): Promise<MigrationView> {
    const { to } = request;
    const before = await this.find(called);
    const { name } = before;
    if (!this.registry.node(to))
      throw new ArchipelagoError('not-found', `there is no node '${to}'`, {
        hint: 'list them with `archipelago cluster status`',
      });
    if (before.kind !== 'volume')
      throw new ArchipelagoError('read-only', `'${name}' is a snapshot, which every node serves`, {
        hint: 'nothing has to move',
      });
    const from = before.owner?.node ?? to;
    if (before.owner === null) {
      const startedMs = this.options.clock.nowMs();
      const { epoch } = await this.atNode(to, 'own', { id: before.id }, OPERATION_TIMEOUT_MS);
      return { name, from, to, epoch: String(epoch), pauseMs: this.options.clock.nowMs() - startedMs };
    }
    // Also where it is there already: a client that has begun to write elsewhere may be about to move it.
    const { epoch, pauseMs } = await this.atOwner(called, 'handOver', ({ id }) => ({ id, to }));
    return { name, from, to, epoch: String(epoch), pauseMs };
  }

  openVolume(name: string, request: OpenRequest): Promise<LockView> {
    return this.locks.open(name, request);
  }

  closeVolume(name: string, request: CloseRequest): Promise<LockView> {
    return this.locks.close(name, request);
  }

  lockVolume(name: string): Promise<LockView> {
    return this.locks.lock(name);
  }

  unlockVolume(name: string, request: { force: boolean }): Promise<LockView> {
    return this.locks.unlock(name, request.force);
  }

  async checkVolume(name: string): Promise<CheckView> {
    const record = await this.find(name);
    const { blocks, pages, problems } = await this.atNode(
      record.owner?.node ?? this.self,
      'check',
      { id: record.id },
      CHECK_TIMEOUT_MS,
    );
    return { name: record.name, ok: problems.length === 0, blocks, pages, problems };
  }

  async acceptVolume(name: string, { acceptLoss }: { acceptLoss: boolean }): Promise<VolumeView> {
    const open = ({ id, owner }: VolumeRecord) =>
      this.atNode(owner?.node ?? this.self, 'root', { id }, CHECK_TIMEOUT_MS);
    return this.lists.view(await acceptVolume({ ...this.options, open }, await this.find(name), acceptLoss));
  }

  async diffVolume(fromName: string, toName: string, cursor: string | null): Promise<DiffView> {
    const from = await this.find(fromName);
    const to = await this.find(toName);
    if (from.kind !== 'snapshot') {
      const hint = 'make a snapshot of it first; only a snapshot stays what it is';
      throw new ArchipelagoError(
        'invalid-argument',
        `'${fromName}' is a volume, and what is compared with has to be a snapshot`,
        { hint },
      );
    }
    if (from.blockSizeBytes !== to.blockSizeBytes) {
      const sizes = `${from.blockSizeBytes} and ${to.blockSizeBytes} bytes`;
      const hint = 'their maps have nothing in common; compare the data itself';
      throw new ArchipelagoError('invalid-argument', `'${fromName}' and '${toName}' have blocks of ${sizes}`, { hint });
    }
    const at = cursor === null ? await this.beginDiff(from, to) : decodeCursor(cursor, from.id, to.id);
    const { root, sizeBytes, start } = at;
    const request = { from: from.root, to: root, sizeBytes, blockSizeBytes: to.blockSizeBytes, start };
    const { extents, next } = await this.options.serve('diff', request);
    return { extents, next: next === null ? null : encodeCursor({ ...at, start: next }) };
  }

  private async beginDiff(from: VolumeRecord, to: VolumeRecord): Promise<DiffCursor> {
    const root = to.kind === 'snapshot' ? to.root : await this.atOwner(to.name, 'root', ({ id }) => ({ id }));
    return { from: from.id, to: to.id, root, sizeBytes: to.sizeBytes, start: 0 };
  }

  // ---- imports ----

  async beginImport(
    request: { name: string; size: number; blockSize?: number },
    signal: AbortSignal,
  ): Promise<VolumeView & { uri: string }> {
    const livenessEpoch = this.options.livenessEpoch();
    if (livenessEpoch === null)
      throw new ArchipelagoError('unavailable', `node ${this.self} is being started`, {
        hint: 'try again in a second',
      });
    const record = await this.create({ ...request, importer: { node: this.self, livenessEpoch } });
    signal.addEventListener('abort', () => void this.abandonImport(record), { once: true });
    if (signal.aborted) void this.abandonImport(record);
    return { ...this.newView(record), uri: nbdUri(request.name, this.options.config.nbd.socket) };
  }

  async finishImport(name: string): Promise<VolumeView> {
    const { id } = await this.find(name);
    return this.lists.view(
      await propose<'finishImport'>(this.options.raft, { type: 'finishImport', id }, { timeoutMs: PROPOSE_TIMEOUT_MS }),
    );
  }

  /**
   * Removes what an import had written. Its client may still be attached for a moment; a node that stops before is
   * covered by its next start.
   */
  private async abandonImport({ id }: VolumeRecord): Promise<void> {
    const deadlineMs = this.options.clock.nowMs() + OPERATION_TIMEOUT_MS;
    for (;;) {
      const record = this.registry.byId(id);
      if (record === null || record.importer === null) return;
      try {
        await this.options.serve('remove', { id });
        return;
      } catch (error) {
        if (this.options.clock.nowMs() >= deadlineMs) throw error;
        await pause(this.options.clock, OWNER_RETRY_MS);
      }
    }
  }

  // ---- exports ----

  beginExport({ volume, name }: { volume: string; name: string }, signal: AbortSignal): Promise<VolumeView> {
    return this.exports.begin(volume, name, signal);
  }

  async removeSnapshot(id: VolumeId, name: string): Promise<void> {
    await this.barrier();
    const record = this.registry.byId(id);
    if (record?.name === name) await this.removeUnowned(record);
  }

  /** For the start of the node, once there is a quorum. */
  removeLeftExports(): Promise<void> {
    return this.exports.removeLeft();
  }

  // ---- accounts ----

  async listAccounts(): Promise<AccountView[]> {
    await this.barrier();
    return this.accounts.list(USAGE_TIMEOUT_MS);
  }

  purgeAccount(account: string, request: { resume: boolean }): Promise<PurgeView> {
    return this.accountRemoval.purge(account, request);
  }

  // ---- collection ----

  async collect({ now }: { now: boolean }): Promise<{ cycle: number }> {
    if (this.registry.collection().suspended) throw suspendedCollection();
    if (now && this.registry.table() !== null) await this.options.files('giveUpGraves', {});
    const cycle = await propose<'requestCollection'>(
      this.options.raft,
      { type: 'requestCollection' },
      { timeoutMs: PROPOSE_TIMEOUT_MS },
    );
    const deadlineMs = this.options.clock.nowMs() + PROPOSE_TIMEOUT_MS;
    // The leader that is asked may be no leader any more, and the next one begins in its own time.
    while (this.registry.collection().cycle < cycle && this.options.clock.nowMs() < deadlineMs) {
      const { leader } = this.options.raft.status();
      if (leader !== null) await this.tryNode(leader, 'collectNow', {});
      await pause(this.options.clock, OWNER_RETRY_MS);
    }
    return { cycle };
  }

  async collectionStatus(): Promise<CollectionView> {
    await this.barrier();
    const { running, last, totals } = this.registry.collection();
    const progress = running && (await this.tryNode(running.node, 'collection', {}));
    return collectionView(running, progress, last, totals);
  }

  async adopt({ dryRun, acceptLoss: acceptsLoss }: { dryRun: boolean; acceptLoss: boolean }): Promise<AdoptionView> {
    await this.barrier();
    const { config, registry, clock, raft, request } = this.options;
    const propose = <Type extends Command['type']>(command: Extract<Command, { type: Type }>) =>
      proposeUntilKnown<Type>(raft, clock, command);
    return adopt({ clusterId: config.clusterId, registry, clock, propose, request }, { dryRun, acceptsLoss });
  }

  // ---- the cluster ----

  async identity(): Promise<IdentityView> {
    return { name: this.self, clusterId: this.options.config.clusterId };
  }

  async clusterStatus(): Promise<ClusterView> {
    const { leader, term, voters } = this.options.raft.status();
    const { links } = this.options;
    const members = links.memberNames();
    // Looked up before the questions: a member may leave while they are answered.
    const peerIds = members.map((name) => links.member(name).peerId);
    const statuses = await Promise.all(members.map((node) => this.tryNode(node, 'status', {})));
    const nodes = members.map((name, place): NodeView => {
      const status = statuses[place] ?? null;
      return {
        name,
        peerId: peerIds[place] as string,
        role: voters.includes(name) ? 'voter' : 'learner',
        up: status !== null,
        lease: status?.lease ?? false,
        volumes: this.registry.volumesOf(name).filter(({ kind }) => kind === 'volume').length,
        version: status?.version ?? this.registry.node(name)?.version ?? '',
        pids: { control: status?.control ?? null, data: status?.data ?? [] },
        ...(status?.clients && { clients: status.clients }),
      };
    });
    const own = statuses[members.indexOf(this.self)];
    const { copyBehindMs } = statuses[members.indexOf(leader ?? '')]?.store ?? {};
    const volumes = [...this.registry.volumes()].filter(({ importer }) => importer === null).length;
    return {
      leader,
      term,
      // A learner goes on believing in a leader that is gone.
      quorum: leader !== null && (leader === this.self || links.isConnected(leader)),
      nodes,
      level: this.registry.level,
      latestLevel: LATEST_LEVEL,
      volumes,
      store: {
        ...(own?.store ?? { kind: this.options.config.store.kind, location: '', usedBytes: 0, availableBytes: null }),
        ...(copyBehindMs !== undefined && { copyBehindMs }),
      },
    };
  }

  diagnostics(): Promise<DiagnosticsView> {
    return this.options.diagnostics();
  }

  async backup(): Promise<BackupView> {
    await this.barrier();
    const { config, registry, raft, clock } = this.options;
    return backupOf({ clusterId: config.clusterId, registry, raft, clock });
  }

  async drainNode(node: string | null): Promise<{ node: string; moved: number }> {
    return drainWhole(() => this.atNode(node ?? this.self, 'drain', {}, OPERATION_TIMEOUT_MS));
  }

  invite(request: { expiresMs: number | null }): Promise<InvitationView> {
    return this.options.invitations.invite(request);
  }

  async invitations(): Promise<OpenInvitation[]> {
    await this.barrier();
    return this.options.invitations.open();
  }

  revokeInvitation(id: string): Promise<OpenInvitation> {
    return this.options.invitations.revoke(id);
  }

  removeNode(name: string, options: { force: boolean }): Promise<MembersView> {
    return this.options.members.remove(name, options);
  }

  transferLeader({ to }: { to: string }): Promise<TransferView> {
    return this.options.members.transferLeader(to);
  }

  finishUpgrade(): Promise<{ level: number }> {
    return this.options.members.finishUpgrade();
  }

  // ---- helpers ----

  /** Rejects with `unavailable` when no quorum confirms that what this node shows is current. */
  private async barrier(): Promise<void> {
    await this.options.raft.readBarrier({ timeoutMs: BARRIER_TIMEOUT_MS });
  }

  private async find(name: string): Promise<VolumeRecord> {
    await this.barrier();
    const record = this.registry.byName(name);
    if (!record)
      throw new ArchipelagoError('not-found', `there is no volume or snapshot '${name}'`, {
        hint: 'list them with `archipelago volume ls`',
      });
    return record;
  }

  /**
   * Has the owner do something, and follows the ownership while it moves. Without an owner this node becomes it.
   * `first` is the record by which the owner is looked for at the first attempt.
   */
  private async atOwner<Name extends keyof DataRequests>(
    name: string,
    method: Name,
    parameters: (record: VolumeRecord) => Given<NodeMethods, Name>,
    first: VolumeRecord | null = null,
  ): Promise<Answer<NodeMethods, Name>> {
    const deadlineMs = this.options.clock.nowMs() + OWNER_TIMEOUT_MS;
    for (let known = first; ; known = null) {
      const record = known ?? (await this.find(name));
      const node = record.owner?.node ?? this.self;
      try {
        return await this.atNode(node, method, parameters(record), OPERATION_TIMEOUT_MS);
      } catch (error) {
        const { code } = ArchipelagoError.from(error, method);
        // Nothing was done by a node that is no longer the owner, that could not be asked, or that lacks another node
        // for it just now.
        const again = code === 'stale-epoch' || code === 'unavailable';
        if (!again || this.options.clock.nowMs() >= deadlineMs) throw error;
        await pause(this.options.clock, OWNER_RETRY_MS);
      }
    }
  }

  private atNode<Name extends keyof NodeMethods>(
    node: string,
    method: Name,
    parameters: Given<NodeMethods, Name>,
    timeoutMs: number,
  ): Promise<Answer<NodeMethods, Name>> {
    if (node === this.self) return this.options.serve(method, parameters);
    return this.options.links.call(node, method, parameters, timeoutMs);
  }

  private tryNode<Name extends keyof NodeMethods>(
    node: string,
    method: Name,
    parameters: Given<NodeMethods, Name>,
    timeoutMs = GATHER_TIMEOUT_MS,
  ): Promise<Answer<NodeMethods, Name> | null> {
    return new Promise((resolve) => {
      // A node that does not answer is shown as such, and so is this one while its store keeps it waiting.
      const timer = this.options.clock.setTimer(timeoutMs, () => resolve(null));
      this.atNode(node, method, parameters, timeoutMs)
        .then(resolve, () => resolve(null))
        .finally(() => timer.cancel());
    });
  }

  /** Of what was made just now: nobody can have it open. */
  private newView(record: VolumeRecord): VolumeView {
    return volumeView(this.registry, record, new Map());
  }

  private now(): string {
    return new Date(this.options.clock.wallMs()).toISOString();
  }
}

function nbdUri(name: string, socket: string): string {
  return `nbd+unix:///${encodeURIComponent(name)}?socket=${encodeURIComponent(socket).replaceAll('%2F', '/')}`;
}
