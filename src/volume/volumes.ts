/** The directory of all volumes and snapshots in this process, and the devices that clients attach to. */
import {
  ArchipelagoError,
  type Epoch,
  nextTurn,
  type PageRef,
  REMOVING_LABEL,
  SECTOR_BYTES,
  settleAll,
  type VolumeId,
} from '../base/index.ts';
import { decodeHeader, PagedTree } from '../mapper/index.ts';
import type { Link } from '../net/index.ts';
import { logOf } from '../registry/generations.ts';
import {
  classOf,
  isHidden,
  type NodeRecord,
  refuseDoubtful,
  type ScheduleRun,
  type VolumeRecord,
} from '../registry/index.ts';
import { type Binding, bindContext } from './binding.ts';
import { VolumeCatalog } from './catalog.ts';
import { ClientFlushes } from './client-flushes.ts';
import type { VolumeContext } from './context.ts';
import {
  type Attachment,
  changes,
  type Device,
  type DeviceDescription,
  type DeviceDirectory,
  type Extent,
  IO_FLUSH,
  IO_READ,
  MAX_EXTENTS,
  type VolumeIo,
} from './device.ts';
import { SessionServer } from './forwarding/session-server.ts';
import { GcCheckpoints } from './gc/checkpoints.ts';
import { takeOverForGc } from './gc/takeover.ts';
import { type CheckMonitor, type CheckResult, checkMap, MAX_PROBLEMS, writtenGenerations } from './inspection/check.ts';
import { type DiffPage, type DiffRequest, diffPage } from './inspection/diff.ts';
import type { VolumeCounters } from './load/counters.ts';
import { VolumeLoads } from './load/volume-loads.ts';
import { isOpenSince, refusesHostDevices } from './locks.ts';
import { createSuccessorPolicy } from './merge/policy.ts';
import type { IoMeter } from './meter.ts';
import { releaseVolume } from './operations.ts';
import { type HandOverResult, handOverVolume } from './ownership/handover.ts';
import { type RemovalOptions, type RemovedVolume, removeVolume } from './removal.ts';
import { type Resize, resizeVolume } from './resize/resize.ts';
import type { KnownDamage } from './serving/known-damage.ts';
import { ServedVolume } from './serving/served-volume.ts';
import { GroupMembers } from './snapshots/group-members.ts';
import { snapshotVolume } from './snapshots/snapshot.ts';
import { Volume } from './volume.ts';
import type { ClientConnection, ClientCounts, Standing } from './writers/client.ts';
import { ClientRequests } from './writers/client-requests.ts';
import { allowsManyWriters } from './writers/rule.ts';

/** How long an attach waits for the volume to become usable. */
const ATTACH_TIMEOUT_MS = 30_000;
const HEADERS_PER_ITERATION = 16;

/** Volume statistics for the admin API that the registry does not have. */
export interface VolumeStats extends ClientCounts {
  readonly id: VolumeId;
  readonly clients: number;
  /** Null if the map is not open here; -1 if the count cannot be determined. */
  readonly blocks: number | null;
  /** An upper bound of the blocks that the owner has yet to fence. Absent if there are none. */
  readonly unfencedBlocks?: number;
  /** Why data of the write log cannot be stored in its block. Absent if all can. */
  readonly writeLogError?: string;
  /** The clients at other nodes whose I/O this owner serves. Absent if there are none. */
  readonly forwardedClients?: number;
  /** A client without a connection may still reconnect. */
  readonly awaitsClients?: true;
  /** The process of such a client, if it is known to be running. */
  readonly awaitedPid?: number;
}

export interface OwnedVolume {
  readonly id: VolumeId;
  /** Absent for the object index. */
  readonly epoch?: Epoch;
  readonly clients: number;
}

/** A snapshot that clients of this process are attached to. */
interface OpenSnapshot {
  readonly served: ServedVolume;
  /** Serves the clients that rescue damaged data, from the same pages. */
  rescue?: ServedVolume;
  clients: number;
  /** The registry has removed the snapshot, so GC may remove its block objects at any time. */
  removed: boolean;
}

export class Volumes implements DeviceDirectory {
  readonly sessions: SessionServer;
  readonly loads: VolumeLoads;
  readonly groups: GroupMembers;
  private readonly context: VolumeContext;
  private readonly gcCheckpoints: GcCheckpoints;
  private readonly records = new Map<VolumeId, VolumeRecord>();
  private readonly idsByName = new Map<string, VolumeId>();
  readonly catalog = new VolumeCatalog(this.records, this.idsByName);
  private readonly open = new Map<VolumeId, Volume>();
  private readonly snapshots = new Map<VolumeId, OpenSnapshot>();

  constructor(context: VolumeContext) {
    this.context = { ...context, snapshotsOf: (id) => this.catalog.allSnapshotsOf(id) };
    this.gcCheckpoints = new GcCheckpoints(context);
    this.loads = new VolumeLoads(context.clock);
    this.groups = new GroupMembers(context, (id, work) => this.withOpenVolume(id, work));
    this.sessions = new SessionServer(
      { volumeById: (id) => this.volumeById(id), clients: context.clients },
      context.log,
    );
  }

  // ---- registry updates ----

  /** `missed` is true if intermediate updates of the record may have been skipped. */
  update(record: VolumeRecord, missed = false): void {
    const before = this.records.get(record.id);
    if (before && before.name !== record.name && this.idsByName.get(before.name) === record.id)
      this.idsByName.delete(before.name);
    this.catalog.changed(before, record);
    this.records.set(record.id, record);
    this.idsByName.set(record.name, record.id);
    const volume = this.open.get(record.id);
    if (volume) volume.update(record, missed);
    else if (record.owner?.node === this.context.node) this.volumeById(record.id)?.update(record);
    if (before && logOf(before) !== logOf(record)) this.mapEnded(before);
    if (record.revoked && record.owner?.node === this.context.node && !before?.revoked) this.releaseRevoked(record.id);
  }

  /** Releases a volume after this node's lock was broken, so that other nodes need not wait for the lease to expire. */
  private releaseRevoked(id: VolumeId): void {
    // A failure is harmless: the leader reassigns the volume once all earlier leases have expired.
    this.release(id).catch((error: unknown) =>
      this.context.log.info({ volume: id, error: String(error) }, 'could not release a revoked volume'),
    );
  }

  /** Replaces all records, after a restart or when the intermediate changes are no longer available. */
  replaceAll(records: readonly VolumeRecord[]): void {
    const ids = new Set(records.map(({ id }) => id));
    for (const id of [...this.records.keys()]) if (!ids.has(id)) this.remove(id);
    for (const record of records) this.update(record, true);
  }

  remove(id: VolumeId): void {
    const record = this.records.get(id);
    if (!record) return;
    this.catalog.changed(record, undefined);
    this.records.delete(id);
    if (this.idsByName.get(record.name) === id) this.idsByName.delete(record.name);
    this.open.get(id)?.remove();
    this.open.delete(id);
    this.loads.remove(id);
    this.mapEnded(record);
    const snapshot = this.snapshots.get(id);
    // A client attached while the snapshot was being removed.
    if (snapshot) snapshot.removed = true;
  }

  /** The map may have been the last other user of the bases of partial blocks. */
  private mapEnded(record: VolumeRecord): void {
    for (const { served } of this.open.values()) served?.merger?.mapEnded(logOf(record));
  }

  /** Merges have skipped the block object while it was on the damage record. */
  damageCleared(): void {
    for (const { served } of this.open.values()) served?.merger?.examineWholeMap();
  }

  /** Returns the records of all volumes, snapshots and tables that this process has received. */
  allRecords(): VolumeRecord[] {
    return [...this.records.values()];
  }

  /** Also finds a volume in the trash. */
  recordById(id: VolumeId): VolumeRecord | null {
    return this.records.get(id) ?? null;
  }

  /** Ends a link's sessions whenever the link goes down. */
  watchLink(link: Link): void {
    link.onDown(() => this.sessions.linkDown(link.peerId));
  }

  // ---- clients ----

  names(): string[] {
    return [...this.records.values()]
      .filter(({ name, importer }) => !isHidden(name) && importer === null)
      .map(({ name }) => name);
  }

  async attach(name: string, opening: number | null = null, isHostDevice = false): Promise<Device> {
    const record = this.usable(name);
    this.checkOpening(record.id, opening);
    if (isHostDevice && refusesHostDevices(record, this.context.node)) {
      throw new ArchipelagoError(
        'unavailable',
        `${record.kind} '${record.name}' is being removed: it has the label ${REMOVING_LABEL}`,
        {
          hint: 'if the removal was interrupted, remove the label',
        },
      );
    }
    if (record.kind === 'snapshot') return this.attachSnapshot(record);
    const volume = this.volumeById(record.id);
    if (!volume) throw notFound(name);
    const attachedEpoch = volume.record.epoch;
    volume.clientsChanged(1);
    if (!(await volume.whenAdmitting(ATTACH_TIMEOUT_MS)) || volume.removed || volume.record.trashed) {
      volume.clientsChanged(-1);
      if (volume.record.trashed) await this.closeUnused(volume);
      if (volume.removed || volume.record.trashed) throw notFound(name);
      const error = volume.whyNotServed;
      this.context.meter?.refused(record.id, error);
      throw error;
    }
    this.context.meter?.attached(record.id);
    return new VolumeDevice(volume, attachedEpoch, this.context, this.loads);
  }

  reattach({ volumeId, toldOf: reportedEpoch }: Attachment): Device {
    const record = this.records.get(volumeId);
    if (record?.trashed) throw notFound(record.trashed.name);
    if (record?.kind === 'snapshot') return this.attachSnapshot(record);
    const volume = this.volumeById(volumeId);
    if (!volume) throw new ArchipelagoError('not-found', `volume ${volumeId} was removed`);
    volume.clientsChanged(1);
    return new VolumeDevice(volume, volume.record.epoch, this.context, this.loads, reportedEpoch);
  }

  /** Makes the completed writes of all volumes durable. One failure does not stop the other flushes. */
  async flushAll(): Promise<void> {
    await settleAll(Array.from(this.open.values(), ({ served }) => served?.owned?.map.flush() ?? null));
  }

  /** Admits all throttled requests, so that the stop of this process need not wait for their tokens. */
  stopThrottling(): void {
    for (const { admission } of this.open.values()) admission.setLimits(undefined);
  }

  /** Throws `not-found` unless this node has had the volume open since `opening`. Null skips the check. */
  checkOpening(id: VolumeId, opening: number | null): void {
    const record = this.records.get(id);
    if (record === undefined || opening === null || isOpenSince(record, this.context.node, opening)) return;
    throw new ArchipelagoError(
      'not-found',
      `node ${this.context.node} has closed volume '${record.name}' since the open to which the export is bound`,
      {
        hint: 'remove the device and create a new one, or stop the guest and generate its URI again',
      },
    );
  }

  describe(name: string): DeviceDescription {
    const record = this.usable(name);
    const { sizeBytes, kind, replaced } = record;
    return {
      sizeBytes,
      readOnly: kind === 'snapshot' || replaced !== undefined,
      minBlockBytes: minBlockOf(this.context),
      hasOneWriter: !allowsManyWriters(record, this.context.level?.() ?? 0),
    };
  }

  private usable(name: string): VolumeRecord {
    const record = this.recordOf(name);
    refuseDoubtful(record);
    if (record.importer === null || record.importer === this.context.node) return record;
    throw new ArchipelagoError('in-use', `volume '${name}' is being imported by node ${record.importer}`, {
      hint: 'wait until the import has ended',
    });
  }

  private attachSnapshot(record: VolumeRecord): Device {
    const opened = this.openSnapshot(record);
    opened.clients++;
    const counters = this.loads.attach(record.id);
    return new SnapshotDevice(record, opened, this.context, counters, () => {
      this.loads.detach(counters);
      opened.clients--;
      if (opened.clients > 0) return;
      this.snapshots.delete(record.id);
      // Prefetches may outlast the last client.
      void Promise.all([opened.served.stopAdmitting(), opened.rescue?.stopAdmitting()]).then(() => {
        opened.served.forgetBlocks();
        opened.rescue?.forgetBlocks();
        opened.served.pages.close();
      });
    });
  }

  private openSnapshot(record: VolumeRecord): OpenSnapshot {
    let opened = this.snapshots.get(record.id);
    if (!opened) {
      const { blockStore, pageCache, damage } = this.context;
      const pages = new PagedTree(blockStore, record.root, pageCache);
      opened = { served: serveSnapshot(this.context, record, pages, damage), clients: 0, removed: false };
      this.snapshots.set(record.id, opened);
    }
    return opened;
  }

  private recordOf(name: string): VolumeRecord {
    const record = this.catalog.find(name);
    if (record === null) throw notFound(name);
    return record;
  }

  private volumeById(id: VolumeId): Volume | null {
    const known = this.open.get(id);
    if (known) return known;
    const record = this.records.get(id);
    if (record?.kind !== 'volume') return null;
    const volume = new Volume(this.context, record, this.records);
    this.open.set(id, volume);
    return volume;
  }

  private volumeToChange(id: VolumeId): Volume {
    const volume = this.volumeById(id);
    if (volume) return volume;
    const record = this.records.get(id);
    if (record)
      throw new ArchipelagoError('read-only', `'${record.name}' is a snapshot`, {
        hint: 'clone it, and change the clone',
      });
    throw new ArchipelagoError('not-found', `volume ${id} does not exist`);
  }

  // ---- requests from the control process ----

  /** Returns true if this process serves the volume under `epoch`, and its lease proves that no other one does. */
  serves(id: VolumeId, epoch: Epoch): boolean {
    const served = this.open.get(id)?.served;
    return served?.epoch === epoch && served.owned?.lease.valid === true;
  }

  /** With `volumeName`, fails with `stale-epoch` unless the volume has that name at some moment after the call. */
  async snapshot(
    id: VolumeId,
    name: string,
    volumeName?: string,
    run?: ScheduleRun,
    request?: Binding & { readonly exporter?: string | undefined },
  ): Promise<VolumeRecord> {
    refuseDoubtful(this.volumeToChange(id).record);
    const context = this.contextFor(id, request);
    const exporter = request?.exporter;
    return this.withOpenVolume(id, (volume) => snapshotVolume(context, volume, name, volumeName, run, exporter));
  }

  /** Returns the number of merged blocks, which is 0 if this process does not serve the volume. */
  async mergeBlocks(id: VolumeId, blocks: readonly number[]): Promise<number> {
    const volume = this.open.get(id);
    const served = volume?.served;
    if (!volume || !served?.merger || !served.admits) return 0;
    const indexes = blocks.filter((index) => index * served.blockSizeBytes < served.sizeBytes);
    return served.merger.mergeNow(indexes, createSuccessorPolicy(this.context, classOf(volume.record)));
  }

  handOver(id: VolumeId, to: Pick<NodeRecord, 'name' | 'livenessEpoch'>, binding?: Binding): Promise<HandOverResult> {
    return handOverVolume(this.contextFor(id, binding), this.volumeToChange(id), to);
  }

  /** Acquires the volume if it has no owner. A volume in the trash is released again after the takeover. */
  async own(id: VolumeId, binding?: Binding): Promise<{ epoch: Epoch }> {
    const volume = this.volumeToChange(id);
    bindContext(this.context, volume, binding).refuseLate?.();
    const { epoch } = await volume.own(ATTACH_TIMEOUT_MS);
    if (volume.record.trashed) await this.closeUnused(volume);
    return { epoch };
  }

  takeOverForGc(id: VolumeId): Promise<void> {
    return takeOverForGc(this.context, this.volumeToChange(id));
  }

  /** With `epoch`, ends only that ownership. */
  release(id: VolumeId, epoch?: Epoch): Promise<void> {
    const volume = this.volumeToChange(id);
    return releaseVolume(this.context, volume, () => epoch !== undefined && volume.served?.epoch !== epoch);
  }

  async resize(id: VolumeId, request: Resize & Binding): Promise<VolumeRecord> {
    const context = this.contextFor(id, request);
    const record = await this.withOpenVolume(id, (volume) =>
      resizeVolume(context, volume, request, () => this.sessions.clientsOf(volume)),
    );
    // Return the current record, so that a retry gets the same response and it shows no former owner.
    return this.records.get(id) ?? record;
  }

  removeVolume(id: VolumeId, request?: RemovalOptions & Binding): Promise<RemovedVolume> {
    const volume = this.volumeToChange(id);
    return removeVolume(this.contextFor(id, request), volume, () => this.sessions.clientsOf(volume), request);
  }

  /** Throws `stale-epoch` for a request that is late already. */
  private contextFor(id: VolumeId, binding?: Binding): VolumeContext {
    const context = bindContext(this.context, this.volumeToChange(id), binding);
    context.refuseLate?.();
    return context;
  }

  async check(id: VolumeId, monitor?: CheckMonitor): Promise<CheckResult> {
    const record = this.records.get(id);
    if (!record) throw notFound(String(id));
    const { blockStore } = this.context;
    const checkOnce = async () => {
      const before = this.records.get(id) ?? record;
      // The check must list the damage that keeps logged data from going home.
      const root = await this.root(id, true);
      const { blockSizeBytes, ...after } = this.records.get(id) ?? record;
      // The map has blocks beyond the end until a shrink has finished.
      const isShrinking = before.zeroFromBytes !== null || after.zeroFromBytes !== null;
      const sizeBytes = isShrinking ? Number.POSITIVE_INFINITY : Math.max(before.sizeBytes, after.sizeBytes);
      const others = [...this.records.values()].filter((other) => other.kind === 'volume' && other.id !== id);
      const writtenElsewhere = await writtenGenerations(blockStore, others, monitor?.signal);
      return checkMap(blockStore, { root, sizeBytes, blockSizeBytes, writtenElsewhere }, monitor);
    };
    const first = await checkOnce();
    if (!this.records.has(id))
      throw new ArchipelagoError('not-found', `'${record.name}' was removed while it was checked`);
    if (record.kind === 'snapshot' || first.problems.length === 0) return first;
    // During the first pass, GC may have removed block objects that the volume no longer references. Those are not in
    // the map of the second pass, but objects that are really missing are.
    const second = await checkOnce();
    if (first.problems.length >= MAX_PROBLEMS) return second;
    const problems = new Set(second.problems);
    return { ...second, problems: first.problems.filter((problem) => problems.has(problem)) };
  }

  /**
   * Returns the root of the current map. Its tree stays intact until GC finds that the volume no longer needs it. If
   * logged data cannot go home, it fails, or returns a map that `mayLackWrites`.
   */
  async root(id: VolumeId, mayLackWrites = false): Promise<PageRef | null> {
    const record = this.records.get(id);
    if (record?.kind === 'snapshot') return record.root;
    return (await this.roots(id, mayLackWrites)).at(-1) ?? null;
  }

  /** Returns the content roots of a volume, oldest first, and then the root of its map. All have the same data. */
  roots(id: VolumeId, mayLackWrites = false): Promise<(PageRef | null)[]> {
    // A handover must account for every checkpoint, so they are serialized.
    return this.withOpenVolume(id, (volume) =>
      volume.exclusively(async () => {
        const { owned, writeLog } = await volume.own(ATTACH_TIMEOUT_MS);
        if (writeLog !== null)
          await writeLog.drain().catch((error: unknown) => {
            if (!mayLackWrites) throw error;
          });
        const root = (await owned?.map.checkpoint()) ?? null;
        return [...(owned?.map.contentRoots ?? []), root];
      }),
    );
  }

  /** Lets the next GC cycle free the blocks that the volumes of this node have overwritten or discarded. */
  checkpointForGc(timeoutMs: number, ids?: readonly VolumeId[]): Promise<void> {
    const volumes = ids?.flatMap((id) => this.open.get(id) ?? []) ?? this.open.values();
    return this.gcCheckpoints.run(volumes, timeoutMs);
  }

  /** Runs `work` on a volume. If the volume was not open, closes it again afterwards. */
  private async withOpenVolume<Result>(id: VolumeId, work: (volume: Volume) => Promise<Result>): Promise<Result> {
    const volume = this.volumeToChange(id);
    const isOpen = volume.served !== null;
    try {
      return await work(volume);
    } finally {
      if (!isOpen) await this.closeUnused(volume);
    }
  }

  private async closeUnused(volume: Volume): Promise<void> {
    const isUsed = () => volume.clients + this.sessions.clientsOf(volume) > 0;
    try {
      await releaseVolume(this.context, volume, isUsed);
    } catch (error) {
      // The requested operation is unaffected.
      this.context.log.info({ volume: volume.record.id, error: String(error) }, 'could not close an unused volume');
    }
  }

  diff(request: DiffRequest): Promise<DiffPage> {
    return diffPage(this.context.blockStore, request);
  }

  /**
   * Returns the block counts of closed volumes from their headers. Changes since the last checkpoint are not counted.
   */
  async storedBlocks(ids: readonly VolumeId[]): Promise<VolumeStats[]> {
    const stats: VolumeStats[] = [];
    const addStats = async (id: VolumeId) => {
      const record = this.records.get(id);
      if (record === undefined) return;
      const log = logOf(record);
      try {
        const header = await this.context.blockStore.readHeader(log);
        if (header) stats.push({ id, clients: 0, blocks: decodeHeader(header, log).header.root?.blocks ?? 0 });
      } catch (error) {
        // A damaged header must not hide the other volumes.
        this.context.log.warn({ volume: id, error: String(error) }, 'the header of a volume cannot be read');
        stats.push({ id, clients: 0, blocks: -1 });
      }
    };
    for (let at = 0; at < ids.length; at += HEADERS_PER_ITERATION) {
      await Promise.all(ids.slice(at, at + HEADERS_PER_ITERATION).map(addStats));
      // Let guest I/O run.
      await nextTurn();
    }
    return stats;
  }

  /** Returns statistics of the volumes and snapshots that are open or have clients here, optionally only of `ids`. */
  stats(ids: Iterable<VolumeId> = [...this.open.keys(), ...this.snapshots.keys()]): VolumeStats[] {
    const stats: VolumeStats[] = [];
    const forwarded = this.sessions.clientCounts();
    for (const id of ids) {
      const volume = this.open.get(id);
      if (volume) {
        const { clients, served } = volume;
        const unfencedBlocks = served?.fencer?.remainingBlocks ?? 0;
        const homeError = served?.writeLog?.homeError;
        const forwardedClients = forwarded.get(volume);
        stats.push({
          id,
          clients,
          blocks: served?.pages.blocks ?? null,
          ...(unfencedBlocks > 0 && { unfencedBlocks }),
          ...(homeError && { writeLogError: homeError.message }),
          ...(served && forwardedClients && { forwardedClients }),
          ...this.context.clients?.count(id),
        });
      }
      const snapshot = this.snapshots.get(id);
      if (snapshot) stats.push({ id, clients: snapshot.clients, blocks: snapshot.served.pages.blocks });
    }
    return stats;
  }

  /** An upper bound of the data that this process has yet to fence. */
  get unfencedBytes(): number {
    let bytes = 0;
    for (const { served } of this.open.values())
      if (served?.fencer) bytes += served.fencer.remainingBlocks * served.blockSizeBytes;
    return bytes;
  }

  /** Returns the volumes that this process serves as their owner, with their client counts across all nodes. */
  owned(): OwnedVolume[] {
    const owned: OwnedVolume[] = [];
    const forwarded = this.sessions.clientCounts();
    for (const [id, volume] of this.open) {
      if (volume.served)
        owned.push({ id, epoch: volume.served.epoch, clients: (forwarded.get(volume) ?? 0) + volume.clients });
    }
    return owned;
  }
}

function notFound(name: string): ArchipelagoError {
  return new ArchipelagoError('not-found', `there is no volume or snapshot '${name}'`, {
    hint: 'list them with `archipelago volume ls`',
  });
}

function withinBounds(io: VolumeIo, sizeBytes: number): boolean {
  if (io.offset + io.length <= sizeBytes) return true;
  io.done(
    new ArchipelagoError(
      'invalid-argument',
      `I/O of ${io.length} bytes at ${io.offset} is past the end of the volume (${sizeBytes} bytes)`,
    ),
  );
  return false;
}

/** An encrypted store changes only whole sectors. */
const minBlockOf = ({ blockStore }: VolumeContext) => (blockStore.cipher === undefined ? 1 : SECTOR_BYTES);

/** The store's own refusal would come too late: after the journal, or after other parts of the I/O. */
function isAligned(io: VolumeIo, minBlockBytes: number): boolean {
  if (minBlockBytes === 1 || (io.offset % minBlockBytes === 0 && io.length % minBlockBytes === 0)) return true;
  const change = `a change of ${io.length} bytes at ${io.offset}`;
  const message = `${change} is not aligned to ${minBlockBytes} bytes, the minimum block size on an encrypted store`;
  io.done(new ArchipelagoError('invalid-argument', message));
  return false;
}

/** Records a failure, except that of a comparison, which also fails if its base is removed meanwhile. */
function metered(extents: Promise<Extent[]>, base: PageRef | null | undefined, meter: IoMeter | null, id: VolumeId) {
  if (base !== undefined) return extents;
  return extents.catch((error: unknown) => {
    meter?.extentsFailed(id, ArchipelagoError.from(error, 'finding extents'));
    throw error;
  });
}

class VolumeDevice implements Device {
  readonly readOnly: boolean;
  readonly minBlockBytes: number;
  private readonly volume: Volume;
  private readonly attachedEpoch: Epoch;
  private readonly flushes: ClientFlushes;
  private readonly meter: IoMeter | null;
  private readonly loads: VolumeLoads;
  private readonly counters: VolumeCounters;
  private readonly context: VolumeContext;
  /** Null until the client is identified. */
  private requests: ClientRequests | null = null;
  private writes = false;
  private closed = false;

  constructor(volume: Volume, attachedEpoch: Epoch, context: VolumeContext, loads: VolumeLoads, reportedEpoch?: Epoch) {
    this.readOnly = volume.record.replaced !== undefined;
    this.minBlockBytes = minBlockOf(context);
    this.volume = volume;
    this.context = context;
    this.meter = context.meter ?? null;
    this.loads = loads;
    this.counters = loads.attach(volume.record.id);
    this.flushes = new ClientFlushes(volume, reportedEpoch);
    this.attachedEpoch = attachedEpoch;
  }

  get volumeId(): VolumeId {
    return this.volume.record.id;
  }

  get attachment(): Attachment {
    return { volumeId: this.volumeId, toldOf: this.flushes.reportedEpoch };
  }

  get sizeBytes(): number {
    return this.volume.record.sizeBytes;
  }

  get blockSizeBytes(): number {
    return this.volume.record.blockSizeBytes;
  }

  get isThrottled(): boolean {
    return this.volume.admission.isThrottled;
  }

  get hasOneWriter(): boolean {
    return !this.volume.allowsManyWriters;
  }

  identify(connection: ClientConnection): Promise<void> {
    const device = { pass: (io: VolumeIo) => this.pass(io), wrote: () => this.wrote() };
    this.requests = new ClientRequests(this.context, this.volume, connection, device);
    return this.requests.start();
  }

  async standing(): Promise<Standing | null> {
    return this.requests?.standing() ?? null;
  }

  submit(io: VolumeIo): void {
    this.meter?.began(io, this.counters);
    if (!withinBounds(io, this.volume.record.sizeBytes)) return;
    if (changes(io.kind)) {
      if (!isAligned(io, this.minBlockBytes)) return;
      if (this.requests === null) this.wrote();
    }
    if (this.requests === null) this.pass(io);
    else this.requests.submit(io);
  }

  private wrote(): void {
    this.writes ||= this.volume.clientWrites(this.attachedEpoch);
  }

  private pass(io: VolumeIo): void {
    if (io.kind === IO_FLUSH) this.flushes.submit(io);
    else this.volume.admission.submit(io);
  }

  extents(offset: number, length: number, maxExtents = MAX_EXTENTS, base?: PageRef | null): Promise<Extent[]> {
    const error = this.requests?.resetError;
    if (error) return Promise.reject(error);
    return metered(this.volume.extents(offset, length, maxExtents, base), base, this.meter, this.volumeId);
  }

  async close(): Promise<void> {
    if (this.closed) return;
    this.closed = true;
    if (this.writes) this.volume.writers.ended();
    this.loads.detach(this.counters);
    this.volume.clientsChanged(-1);
  }
}

function serveSnapshot(
  context: VolumeContext,
  { sizeBytes, blockSizeBytes }: Pick<VolumeRecord, 'sizeBytes' | 'blockSizeBytes'>,
  pages: PagedTree,
  damage: KnownDamage | undefined,
): ServedVolume {
  const { blockStore, blockBudget, readAheadBudget, meter = null } = context;
  const sizes = { sizeBytes, blockSizeBytes };
  return new ServedVolume({ blockStore, pages, owned: null, ...sizes, damage, meter, blockBudget, readAheadBudget });
}

class SnapshotDevice implements Device {
  readonly volumeId: VolumeId;
  readonly sizeBytes: number;
  readonly blockSizeBytes: number;
  readonly readOnly = true;
  readonly minBlockBytes: number;
  private readonly name: string;
  private readonly opened: OpenSnapshot;
  private readonly context: VolumeContext;
  private served: ServedVolume;
  private readonly meter: IoMeter | null;
  private readonly counters: VolumeCounters;
  private release: (() => void) | null;

  constructor(
    record: VolumeRecord,
    opened: OpenSnapshot,
    context: VolumeContext,
    counters: VolumeCounters,
    release: () => void,
  ) {
    this.name = record.name;
    this.volumeId = record.id;
    this.sizeBytes = record.sizeBytes;
    this.blockSizeBytes = record.blockSizeBytes;
    this.minBlockBytes = minBlockOf(context);
    this.opened = opened;
    this.context = context;
    this.served = opened.served;
    this.meter = context.meter ?? null;
    this.counters = counters;
    this.release = release;
  }

  get attachment(): Attachment {
    return { volumeId: this.volumeId, toldOf: 0 as Epoch };
  }

  submit(io: VolumeIo): void {
    this.meter?.began(io, this.counters);
    if (io.kind !== IO_READ && io.kind !== IO_FLUSH)
      io.done(
        new ArchipelagoError('read-only', 'a snapshot does not change', { hint: 'clone it, and write to the clone' }),
      );
    else if (this.opened.removed)
      io.done(new ArchipelagoError('not-found', `snapshot '${this.name}' was removed`, { reason: 'volume-removed' }));
    else if (withinBounds(io, this.sizeBytes)) this.served.submit(io);
  }

  beginRescue(): void {
    const { opened, context } = this;
    const { damage, pages } = opened.served;
    opened.rescue ??= serveSnapshot(context, this, pages, { has: (object) => damage.has(object), isRescue: true });
    this.served = opened.rescue;
  }

  extents(offset: number, length: number, maxExtents = MAX_EXTENTS, base?: PageRef | null): Promise<Extent[]> {
    return metered(this.opened.served.extents(offset, length, maxExtents, base), base, this.meter, this.volumeId);
  }

  async close(): Promise<void> {
    this.release?.();
    this.release = null;
  }
}
