/**
 * Two sites with real registries, admin handlers and manifests. A map is only a root, and stands for a **state** of its
 * volume. Each write creates a state, which continues the previous one.
 */
import { MemoryFiles } from '../../../chaos/fixtures/memory-target.ts';
import { fakeClusterAccess, localAdmin } from '../../../chaos/sim/local-admin.ts';
import type { VolumeDescription } from '../../../src/api/volumes/descriptions.ts';
import type { ClusterContext } from '../../../src/backup/context.ts';
import { encodeManifest, type Header } from '../../../src/backup/manifest.ts';
import { listHoldings } from '../../../src/backup/site/holdings.ts';
import type { PlannedItem } from '../../../src/backup/volumes/plan.ts';
import {
  ArchipelagoError,
  BACKUP_BASE_LABEL,
  backupSnapshotName,
  type Clock,
  type Generation,
  type PageRef,
  type VolumeId,
} from '../../../src/base/index.ts';
import { type AdminOptions, adminHandlers } from '../../../src/node/control/handlers.ts';
import { currentReplicas, type VolumeRecord } from '../../../src/registry/index.ts';
import { LATEST_LEVEL, versionOf } from '../../../src/registry/levels.ts';
import { belongsToSite, describeVolume } from '../../../src/services/backups/descriptions.ts';
import { lineageOf } from '../../../src/services/standby/follower/seeds.ts';
import { isInternal, isListed } from '../../../src/services/volumes/filters.ts';
import { definition, MIB, NOON, RegistryHarness } from '../../registry/harness.ts';
import { contextOf } from '../support.ts';

export interface Backup {
  readonly header: Header;
  readonly description: VolumeDescription;
  readonly state: number;
}

/** A timer fires in the next iteration of the event loop, so waiting costs no time. */
function hastyClock(): Clock {
  let nowMs = 0;
  return {
    nowMs: () => nowMs,
    wallMs: () => Date.parse(NOON) + nowMs++,
    setTimer(delayMs, callback) {
      const immediate = setImmediate(() => {
        nowMs += delayMs;
        callback();
      });
      return { cancel: () => clearImmediate(immediate) };
    },
  };
}

export class Sites {
  readonly clock = hastyClock();
  readonly files = new MemoryFiles();
  readonly context = { ...contextOf(this.files.connect()), clock: this.clock };
  /** The runs that the target has, oldest first. */
  readonly runs: { readonly clusterId: string; readonly backups: readonly Backup[] }[] = [];
  /** The state that each one continues. */
  readonly parents: (number | null)[] = [];
  readonly all = [new Site('east', this), new Site('west', this)] as const;
  private lastId = 0;

  newId(): string {
    return (++this.lastId).toString(16).padStart(8, '0').repeat(2);
  }

  now(): string {
    return new Date(this.clock.wallMs()).toISOString();
  }

  /** Retention removes the oldest run of a cluster. */
  prune(clusterId: string): void {
    const place = this.runs.findIndex((run) => run.clusterId === clusterId);
    for (const { backups } of place < 0 ? [] : this.runs.splice(place, 1))
      for (const { header } of backups) this.files.files.delete(`manifests/${header.id}`);
  }
}

export class Site {
  readonly clusterId: string;
  readonly harness = new RegistryHarness();
  readonly registry = this.harness.registry;
  /** The volumes that have a client. */
  readonly attached = new Set<number>();
  readonly request;
  private readonly sites: Sites;
  private readonly roots = new Map<number, PageRef>();

  constructor(clusterId: string, sites: Sites) {
    const { harness, registry } = this;
    this.clusterId = clusterId;
    this.sites = sites;
    harness.startNode('a', { version: versionOf(LATEST_LEVEL) });
    harness.do({ type: 'raiseLevel', level: LATEST_LEVEL });
    harness.do({
      type: 'createSchedule',
      schedule: definition('mirror', { target: { location: '/target', id: 'target' } }),
    });
    const cluster = fakeClusterAccess({
      ...{ node: 'a', clock: sites.clock, registry, members: () => ['a'] },
      propose: async (command) => harness.applyEncoded(command).result,
      methods: () => ({
        stats: ({ ids }) => (ids ?? []).map((id) => ({ id, clients: Number(this.attached.has(id)), blocks: 1 })),
        roots: ({ id }) => [this.rootOf(harness.volume(id))],
        ...{ storedBlocks: () => [], settle: () => undefined, sealLogs: () => undefined as never },
        release: ({ id }) => void harness.release(id),
        remove: ({ id, trash }) => {
          if (this.attached.has(id)) throw new ArchipelagoError('in-use', 'it has a client');
          harness.do({ type: 'trash', id, epoch: harness.volume(id).epoch, isDrained: true, ...trash!, blocks: 1 });
          return { blocks: 1 } as never;
        },
      }),
    });
    const options = { config: { clusterId }, backupProcesses: { run: () => listHoldings(null, sites.context) } };
    const identity = () => ({ clusterId });
    this.request = localAdmin({
      ...adminHandlers(cluster, options as unknown as AdminOptions),
      identity,
    } as never).request;
  }

  get context(): ClusterContext {
    return { ...this.sites.context, client: { request: this.request } } as unknown as ClusterContext;
  }

  /** Returns the volumes, snapshots and replicas. */
  records(): VolumeRecord[] {
    return this.registry.sortedRecords().filter((record) => isListed(record) && !isInternal(record));
  }

  stateOf(record: VolumeRecord): number {
    return this.rootOf(record)!.checksum;
  }

  create(name: string, labels: Record<string, string>): void {
    const { id } = this.harness.create(name, {
      sizeBytes: MIB,
      blockSizeBytes: MIB,
      labels,
      createdAt: this.sites.now(),
    });
    this.fill(id, this.sites.parents.push(null) - 1);
  }

  write(record: VolumeRecord): void {
    this.fill(record.id, this.sites.parents.push(this.stateOf(record)) - 1);
  }

  snapshot(id: VolumeId, name: string): VolumeRecord {
    const { harness } = this;
    const { epoch } = this.own(id);
    const root = this.rootOf(harness.volume(id));
    const generation = harness.reserve(id);
    return harness.do({ type: 'snapshot', id, epoch, generation, name, root, createdAt: this.sites.now() });
  }

  remove({ id }: VolumeRecord): void {
    const { harness } = this;
    const bases = this.registry.byIds(this.registry.indexes.byOrigin.ids(id)).filter(isInternal);
    for (const each of [...bases, harness.volume(id)]) harness.do({ type: 'remove', id: each.id, epoch: each.epoch });
  }

  backUp(): void {
    const { sites, registry, clusterId } = this;
    const records = this.records().filter((record) => belongsToSite(registry, record));
    const backups = records.map((record): Backup => {
      const id = sites.newId();
      const description = describeVolume(registry, record);
      const base = record.kind === 'volume' ? this.renewBase(record, id) : record;
      const state = this.stateOf(record);
      const header: Header = {
        ...{ id, clusterId, volume: record.name, volumeId: String(record.id), createdAt: sites.now(), labels: {} },
        ...{ size: MIB, blockSize: MIB, chunkSize: MIB, dataBytes: MIB, storedBytes: 0, schedule: null },
        ...{ snapshotId: String(base.id), snapshotRoot: null, snapshotAt: sites.now() },
        ...(record.kind === 'snapshot' && { part: 'snapshot' }),
      };
      const table = new Map([[0, state.toString(16).padStart(64, '0')]]);
      sites.files.files.set(`manifests/${id}`, encodeManifest({ header, table }));
      return { header, description, state };
    });
    sites.runs.push({ clusterId, backups });
  }

  /** Applies a run as the follower does. */
  apply(backups: readonly Backup[]): void {
    const { harness, registry } = this;
    const { standbyId, clusterId } = registry.standby!;
    const current = () => currentReplicas(registry.replicas(), registry.standby!);
    const volumes = backups.filter(({ description }) => description.kind === 'volume');
    for (const backup of volumes) {
      const { header, description, state } = backup;
      const hidden = this.stage(state);
      const { id } = this.snapshot(hidden, `${harness.volume(hidden).name}@1`);
      const replica = {
        ...{ clusterId: header.clusterId, schedule: 'mirror', volumeId: description.id, backup: header.id, run: 'run' },
        ...{ snapshotId: Number(header.snapshotId), snapshotAt: header.snapshotAt, content: String(state) },
        ...{ family: description.id, settings: settingsOf(description) },
      };
      harness.do({ type: 'recordLineage', id, lineage: lineageOf(backup as never) });
      harness.do({ type: 'recordReplica', standbyId, id, replica });
      const old = current().get(description.id);
      harness.do({ type: 'publishReplicas', standbyId, ids: [id], expected: old ? [old.id] : [] });
      this.remove(harness.volume(hidden));
    }
    const gone = [...current()].filter(([id]) => volumes.every(({ description }) => description.id !== id));
    if (gone.length > 0) harness.do({ type: 'retireReplicas', standbyId, ids: gone.map(([, { id }]) => id) });
    const report = { applied: null, newestRun: null, problem: null, isWaiting: false, finishedPass: 0 };
    harness.do({ type: 'reportStandby', standbyId, clusterId, ...report, isRecorded: false });
    this.removeRetired();
  }

  removeRetired(): void {
    for (const record of this.registry.replicas()) if (record.replica.state === 'retired') this.remove(record);
  }

  /** Stands in for the transfer of a restore, which publishes each item with the settings of its plan. */
  publish({ description, header }: PlannedItem, state: number): void {
    const { harness } = this;
    const hidden = this.stage(state);
    const isVolume = description.kind === 'volume';
    const id = isVolume ? hidden : this.snapshot(hidden, `${harness.volume(hidden).name}@1`).id;
    const restoredFrom = { clusterId: header.clusterId, id: description.id, backup: header.id };
    const root = this.roots.get(hidden)!;
    const restoredState = { snapshotAt: header.snapshotAt, root, sizeBytes: MIB, isPromoted: false };
    const member = { ...settingsOf(description), id, lostAt: null, restoredFrom, ...(isVolume && { restoredState }) };
    harness.do({ type: 'publishVolumes', members: [member] });
    if (!isVolume) this.remove(harness.volume(hidden));
  }

  private renewBase({ id, name }: VolumeRecord, backup: string): VolumeRecord {
    for (const old of this.registry.byIds(this.registry.indexes.byOrigin.ids(id)).filter(isInternal)) this.remove(old);
    const base = this.snapshot(id, backupSnapshotName(name, backup));
    return this.harness.do({ type: 'label', id: base.id, labels: { [`${BACKUP_BASE_LABEL}target`]: backup } });
  }

  private stage(state: number): VolumeId {
    const importer = { node: 'a', livenessEpoch: this.harness.lifeOf('a') };
    const staging = { source: { sizeBytes: MIB, blockSizeBytes: MIB }, hasOrigin: false, image: null, importer };
    const name = `hidden-${this.sites.newId()}`;
    const { id } = this.harness.do({ type: 'stageVolume', name, ...staging, createdAt: NOON });
    this.fill(id, state);
    return id;
  }

  private own(id: VolumeId): VolumeRecord {
    if (this.harness.volume(id).owner === null) this.harness.acquire(id, 'a');
    return this.harness.volume(id);
  }

  /** The checksum of a root has the state. */
  private fill(id: VolumeId, state: number): void {
    const { epoch } = this.own(id);
    const generation: Generation = this.harness.reserve(id);
    this.harness.do({ type: 'cancelReservation', id, epoch, generation });
    this.roots.set(id, { generation, sequence: 1, checksum: state, blocks: 1 });
  }

  private rootOf({ id, root }: VolumeRecord): PageRef | null {
    return this.roots.get(id) ?? root;
  }
}

function settingsOf({ name, labels, createdAt, restoredFrom }: VolumeDescription) {
  return { name, labels, createdAt, restoredFrom, accountId: null, limits: null, protected: false, access: [] };
}
