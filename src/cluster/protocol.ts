/**
 * The RPC methods between nodes, and between the control and data process of a node. Parameters and results travel as
 * JSON, so they contain no bytes and no `undefined`.
 */

import type { AuditView, ClientView, ClusterView, HealthView, MembersView } from '../api/admin.ts';
import type { NodeMeasurements } from '../api/diagnostics.ts';
import type { GcView } from '../api/gc.ts';
import type { NodeProbes } from '../api/probes.ts';
import {
  type Epoch,
  type ErrorBody,
  FEATURES,
  type LivenessEpoch,
  type PageRef,
  type SyncFailure,
  type VolumeId,
} from '../base/index.ts';
import type { DiskCacheStatus, ObjectName, PartName, StoreStatus } from '../blocker/index.ts';
import type { NodeConfig } from '../daemon/config.ts';
import type { TaskName, TaskQuery, TaskStatus } from '../daemon/tasks.ts';
import type { TrafficOrder, TrafficReport } from '../gateway/object-http/traffic.ts';
import type { BlockSearch, BlockUse, GcProgress } from '../mapper/index.ts';
import type { IndexCalls, IndexProgress, IndexReport, SnapshotReferences, UserRoles } from '../objects/index.ts';
import type {
  Command,
  CommandValues,
  DamageEntry,
  FreedSpace,
  GcCycleStart,
  GroupPoint,
  Healing,
  HeartbeatResponse,
  NodeRecord,
  Removal,
  ScheduleRun,
  VolumeRecord,
} from '../registry/index.ts';
import { method, type None } from '../rpc/index.ts';
import type {
  Binding,
  CheckResult,
  DiffPage,
  DiffRequest,
  GroupRequest,
  HandOverResult,
  HistoryQuery,
  HistoryReport,
  IoStatistics,
  LoadPending,
  LoadQuery,
  LoadReport,
  LogStatistics,
  OwnedVolume,
  ReadAheadStatistics,
  RemovalOptions,
  RemovedVolume,
  Resize,
  Seal,
  SeriesReport,
  VolumeStats,
} from '../volume/index.ts';
import { BACKUP_WORKER_METHODS } from './backup-worker-methods.ts';
import { CLASS_METHODS, LOCAL_CLASS_METHODS } from './class-methods.ts';
import { type Attachments, FANOUT_METHODS, type MemberStatus, type NodeReport } from './fanout/methods.ts';
import type { HistoryRequest, HistoryResponse } from './history-messages.ts';
import { JOB_METHODS } from './job-methods.ts';
import type { Standing } from './joining.ts';
import type { KeptSnapshotQuery, MapReport, MapSource, RegistryBackupPart } from './recovery-messages.ts';
import type { LeaderRecord } from './status-records/leader-record.ts';
import type { StatusRecord } from './status-records/status-record.ts';
import { LOCAL_STORE_KEY_METHODS, STORE_KEY_METHODS } from './store-key-methods.ts';

export interface StartData {
  readonly config: NodeConfig;
  readonly bootId: string;
  /** True if the store was created earlier. A missing store is then an error. */
  readonly storeExists: boolean;
}

export interface DataStarted {
  /** The addresses on which the data process listens for other nodes. */
  readonly addresses: string[];
  readonly store: StoreReport;
  readonly storeIdentity?: NodeConfig['storeIdentity'];
}

/** The full registry state. It is sent at activation, and when Raft installs a snapshot. */
export interface RegistryTable {
  readonly volumes: readonly VolumeRecord[];
  readonly nodes: NodeRecord[];
  /** The cluster's feature level. */
  readonly level: number;
  /** The `damageKey` of each entry for which `isDamageTracked` holds. */
  readonly damageKeys?: readonly string[];
  /** The entries that are not healed. */
  readonly damagedBlocks?: readonly Pick<DamageEntry, 'generation' | 'index'>[];
  readonly healings?: readonly Healing[];
  /** See `Registry.cacheStamp`. */
  readonly cacheStamp: string;
}

export interface Activate extends RegistryTable {
  readonly livenessEpoch: LivenessEpoch;
  /** The volumes that may have had clients of the previous data process. */
  readonly hadClients?: readonly VolumeId[];
}

export type RegistryNotice =
  | { readonly volume: VolumeRecord }
  | { readonly removed: VolumeId }
  | { readonly node: NodeRecord }
  | { readonly removedNode: string }
  | { readonly level: number };

/** The end of the node's lease for a liveness epoch, on the host's monotonic clock. */
export interface LeaseNotice {
  readonly livenessEpoch: LivenessEpoch;
  readonly deadlineMs: number;
}

/** The node has a new liveness epoch and owns nothing. It follows the notices of the lost volumes. */
export interface LivenessNotice {
  readonly livenessEpoch: LivenessEpoch;
}

/** With `hasClasses`, the cycle must read the list of classes. Otherwise it may know only the default pool. */
export type CycleRequest = GcCycleStart & { readonly hasClasses?: boolean };

/** The progress of the full scan, or else of the scoped cycle, whose start only its own node records. */
export interface CycleProgress extends GcProgress {
  readonly scopedStartedAt?: string;
}

interface GarbageReport {
  /** The calls of `VolumeContext.onGarbageEvent` since the data process started. */
  readonly garbageEvents: number;
}

export interface RemovalsResult extends GcResult {
  /** False if the cycle has left something to the full scan. */
  readonly isComplete: boolean;
}

/** The result of a GC cycle. With an error the cycle was aborted, but the freed space still counts. */
export interface GcResult extends FreedSpace {
  /** The number of objects and pages that were examined. */
  readonly seen: number;
  readonly error: ErrorBody | null;
}

/** The status that a node reports. */
export interface NodeStatus extends MemberStatus {
  readonly nbdSocket: string;
  /** The path of that socket on every host. Null if it leads to another socket. Absent if unused. */
  readonly nbdAlias?: string | null;
  /** HOST:PORT of NBD over TCP. Absent without it. */
  readonly nbdAddress?: string;
  /** Set if that address requires TLS. */
  readonly nbdTls?: true;
  readonly store: ClusterView['store'];
}

export interface ClientsQuery extends ById {
  readonly name: string;
  readonly attachedAs?: string | undefined;
  /** Requests `ClientDetails` instead of addresses. Version 0.7.0 ignores it. */
  readonly withDetails?: true;
}

export type ClientDetails = Omit<ClientView, 'node' | 'host'>;

export interface DataProbes
  extends Pick<
    NodeProbes,
    | 'objectIndex'
    | 'certificates'
    | 'ioErrors'
    | 'attachErrors'
    | 'waitingDevices'
    | 'refusedWriters'
    | 'writeLogErrors'
    | 'diskCache'
  > {
  /** The peers whose data links are needed, and have no connection at the moment. */
  readonly disconnected: readonly string[];
  /** The lost connections of this process, by peer. */
  readonly losses: readonly [string, number][];
  readonly isLogOnStoreDisk: boolean;
  /** Set while the directory of the store is displaced. */
  readonly storeProblem?: string | undefined;
  /** Set while `NodeStore.checkAccess` fails. */
  readonly accessFault?: Pick<NodeProbes['store'], 'error' | 'hint'> | undefined;
  readonly storeKey?: NodeProbes['storeKey'] | undefined;
  readonly classes?: ClassesSample | undefined;
}

/** The storage classes as the data process finds them. */
export interface ClassesSample {
  /** The store's list, as it was last read. */
  readonly listed: readonly { readonly name: string; readonly isClosed: boolean }[];
  /** Set while the list cannot be read. */
  readonly listFault?: Pick<NodeProbes['store'], 'error' | 'hint'>;
  readonly faults: NonNullable<NodeProbes['classes']>;
}

export type StoreReport = Omit<StoreStatus, 'pool'> & Pick<ClusterView['store'], 'classes'>;

export type NodeLoad = LoadReport & Pick<NodeProbes, 'diskCache'>;

/** The statistics of a data process since its start, for the node's metrics. */
export interface DataStatistics extends IoStatistics {
  /** The number of attached NBD clients. */
  readonly clients: number;
  readonly clientLimit: number;
  readonly unfencedBytes: number;
  readonly readAhead: ReadAheadStatistics;
  readonly writeLog?: LogStatistics | undefined;
  readonly diskCache?: DiskCacheStatus | undefined;
  readonly links: readonly { readonly peer: string; readonly isUp: boolean }[];
}

/**
 * The wire value `standby` is unrelated to a standby site: such a node was drained, and accepts volumes only as the
 * last choice. A node that is `drained` is about to stop.
 */
export type DrainState = 'serving' | 'draining' | 'standby' | 'drained';

/** Voids a drain request once its node has been resumed. */
export interface DrainBinding {
  /** The count in the node's record when the drain began. */
  readonly resumptions?: number;
  /** True for each batch but the first. */
  readonly continues?: boolean;
}

/** A node's lease renewal, sent to the leader. */
export interface Heartbeat {
  readonly node: string;
  readonly livenessEpoch: LivenessEpoch;
  /** Absent until the data process is in use. */
  readonly report?: NodeReport;
}

export interface MountSyncRequest {
  readonly id: VolumeId;
  /** Unique for each sync. A request with the same key polls it. */
  readonly key: string;
  /** The registry records a mount at the receiver, so a device that cannot be synced is a failure. */
  readonly isMounted: boolean;
}

export type MountSyncStatus = 'pending' | 'synced' | SyncFailure;

/** A request to the object index. */
export interface IndexCall {
  readonly name: keyof IndexCalls;
  readonly request: unknown;
}

/** A query that must not delay its caller for long. */
const QUERY = { timeoutMs: 5000, idempotent: true };
/** A query whose response is always small. */
const SMALL_QUERY = { ...QUERY, replyBytes: 16 << 10 };
/** An operation that may wait for I/O in flight, or for a quorum. */
const OPERATION = { timeoutMs: 120_000, stoppable: true };
/** An operation that reads a whole volume or index. */
const SCAN = { timeoutMs: 24 * 3_600_000, idempotent: true, stoppable: true, replyBytes: 256 << 10 };
/**
 * A call within a node whose caller must learn the outcome, or whose effect must not be overtaken by a retry. It ends
 * only with its response or with the other process.
 */
export const ESSENTIAL = { timeoutMs: Number.POSITIVE_INFINITY, essential: true };
/** An essential call whose parameter `volumes` has all records of the registry. */
export const WITH_VOLUMES = { ...ESSENTIAL, longList: 'volumes' };

type ById = { id: VolumeId };
/** Binds a request that changes a node to the liveness epoch of its receiver. */
export type Addressed = Pick<Binding, 'livenessEpoch'>;
type Bound = ById & Binding;

/** Methods for one volume. They go to the data process that owns it or, if it has no owner, to any. */
const VOLUME_METHODS = {
  /** Fails with `stale-epoch` if the volume is no longer named `volumeName`. */
  snapshot: method<
    Bound & { name: string; volumeName: string; run?: ScheduleRun; exporter?: string | undefined },
    VolumeRecord
  >(OPERATION),
  /** Merges the mostly overwritten sources of these blocks, whichever other maps use them. */
  mergeBlocks: method<ById & { blocks: readonly number[] }, number>({
    ...OPERATION,
    idempotent: true,
  }),
  handOver: method<Bound & { to: string }, HandOverResult>(OPERATION),
  /** The credit is small, because all volumes of a group may have one owner. */
  groupStep: method<GroupRequest, GroupPoint | null>({
    ...OPERATION,
    replyBytes: 1 << 10,
  }),
  /** Acquires the volume if it has no owner. */
  own: method<Bound, { epoch: Epoch }>({ ...OPERATION, idempotent: true }),
  resize: method<Bound & Resize, VolumeRecord>(OPERATION),
  remove: method<Bound & RemovalOptions, RemovedVolume>(OPERATION),
  /** Releases the volume once all admitted I/O has ended. A node with attached clients acquires it again. */
  release: method<ById & Pick<Binding, 'epoch'>>({ ...OPERATION, idempotent: true }),
  check: method<ById & TaskName, CheckResult>(SCAN),
  /** Returns the root of the volume's current map. Unless it `mayLackWrites`, logged data must go home first. */
  root: method<ById & { mayLackWrites?: boolean }, PageRef | null>({ ...OPERATION, idempotent: true }),
  /** Returns the volume's content roots, oldest first, and then its root. */
  roots: method<ById, (PageRef | null)[]>({ ...OPERATION, idempotent: true, level: FEATURES.contentRoots }),
  diff: method<DiffRequest, DiffPage>({ ...OPERATION, idempotent: true, replyBytes: 1 << 20 }),
  /** `record` is that of the object index. */
  checkIndex: method<{ record: VolumeRecord; roles: UserRoles } & TaskName, IndexReport>({
    ...SCAN,
    replyBytes: 16 << 20,
  }),
  repairIndex: method<{ record: VolumeRecord } & TaskName, IndexReport>({
    ...SCAN,
    replyBytes: 16 << 20,
  }),
};

/** Methods for the store, which any data process can serve. */
const STORE_METHODS = {
  /** These two access this node's status record. */
  readNote: method<None, StatusRecord | null>(ESSENTIAL),
  writeNote: method<StatusRecord>(ESSENTIAL),
  /** These two access the status record of a removed node. The checksum is null if there is none. */
  checksumNote: method<{ node: string }, number | null>(ESSENTIAL),
  removeNote: method<{ node: string }>(ESSENTIAL),
  readLeader: method<None, LeaderRecord | null>(ESSENTIAL),
  writeLeader: method<LeaderRecord>(ESSENTIAL),
  /** Returns the cluster's incarnation. */
  incarnation: method<None, number>(ESSENTIAL),
  /** These six access the parts of registry backups. `listCopies` returns the set of each part. */
  writeCopy: method<RegistryBackupPart>(ESSENTIAL),
  hasCopy: method<PartName, boolean>(ESSENTIAL),
  removeCopies: method<{ sets: readonly number[] }>(ESSENTIAL),
  invalidateCopies: method<{ sets: readonly number[] }>(ESSENTIAL),
  readCopies: method<None, RegistryBackupPart[]>(ESSENTIAL),
  listCopies: method<None, number[]>(ESSENTIAL),
  /** Lists all volumes that have a non-empty log in the store, including those that the registry lacks. */
  listLogs: method<None, VolumeId[]>(ESSENTIAL),
  /** Returns the epoch under which a volume's log was written. */
  epochOf: method<ById, Epoch>(ESSENTIAL),
  blocksOf: method<MapSource, MapReport>(ESSENTIAL),
  searchMap: method<{ root: PageRef | null; blocks: readonly ObjectName[] }, BlockSearch>({
    ...QUERY,
    timeoutMs: 10_000,
  }),
  locateBlocks: method<{ root: PageRef | null; blocks: readonly ObjectName[] }, BlockUse[]>({
    ...OPERATION,
    idempotent: true,
  }),
  keptSnapshots: method<KeptSnapshotQuery, SnapshotReferences | null>(ESSENTIAL),
  collect: method<CycleRequest, GcResult>(ESSENTIAL),
  stopCollecting: method<None>(ESSENTIAL),
  /** These three serve scoped GC cycles. The first returns the open volumes in the scopes, by owner. */
  scopeOwners: method<{ removals: readonly Removal[] }, { node: string; ids: VolumeId[] }[]>(ESSENTIAL),
  collectRemovals: method<{ begun: CycleRequest; removals: readonly Removal[] }, RemovalsResult>(ESSENTIAL),
  stopRemovals: method<None>(ESSENTIAL),
  /** Reads the store's directory before another node changes it. `finishMountProbe` then lists what is still stale. */
  startMountProbe: method<{ id: string }, readonly string[]>(ESSENTIAL),
  finishMountProbe: method<{ id: string }, { stale: string[]; unsafe: string[] }>(ESSENTIAL),
  storeStatus: method<None, StoreReport>(ESSENTIAL),
};

/** Methods and notices that concern every data process of a node. */
const PROCESS_METHODS = {
  /** Must be the first call. */
  start: method<StartData, DataStarted>(ESSENTIAL),
  activate: method<Activate>(WITH_VOLUMES),
  table: method<RegistryTable>(WITH_VOLUMES),
  registry: method<RegistryNotice>(ESSENTIAL),
  lease: method<LeaseNotice>(ESSENTIAL),
  liveness: method<LivenessNotice>(ESSENTIAL),
  /** Responds once all earlier notices have been applied. */
  ping: method<None>(ESSENTIAL),
  /** A GC cycle has ended on some node. */
  collected: method<None>(ESSENTIAL),
  damageChanged: method<{ entry: DamageEntry; isDropped: boolean }>(ESSENTIAL),
  /** The earlier notices have named all blocks that were healed up to this stamp. */
  cacheStamp: method<{ stamp: string }>(ESSENTIAL),
  /** The node is draining. Until `endDrain`, it acquires the object index or a volume only if no other node can. */
  avoidIndex: method<None>(ESSENTIAL),
  endDrain: method<None>(ESSENTIAL),
  owned: method<None, OwnedVolume[]>(ESSENTIAL),
  attachments: method<None, Attachments | null>(QUERY),
  /** Takes one sample. */
  probe: method<None, DataProbes>(ESSENTIAL),
  figures: method<None, DataStatistics>(QUERY),
  volumeSeries: method<{ limit: number }, SeriesReport>(QUERY),
  /** With `keep`, attached clients continue at the next data process. */
  stopClients: method<{ keep: boolean }>(ESSENTIAL),
  close: method<None>(ESSENTIAL),
  /** Replaces the drain and `close` while a directory is displaced. */
  flushToExit: method<None>(ESSENTIAL),
};

/** The methods that a control process forwards to its data process. */
export const FORWARDED_METHODS = {
  ...VOLUME_METHODS,
  // For the store:
  ...STORE_KEY_METHODS,
  ...CLASS_METHODS,
  sealLogs: method<{ seals: readonly Seal[] }>({ ...QUERY, timeoutMs: 30_000 }),
  storedBlocks: method<{ ids: VolumeId[] }, VolumeStats[]>({ ...QUERY, timeoutMs: 10_000 }),
  /** Changes the files in the store's directory that the caller has read with `startMountProbe`. */
  changeShared: method<{ id: string }>({ timeoutMs: 5000 }),
  // For every data process:
  /** Covers open volumes only. */
  stats: method<{ ids?: readonly VolumeId[] }, VolumeStats[]>(QUERY),
  /** Returns the addresses of this node's clients of a volume or snapshot. `attachedAs` selects those of one name. */
  clients: method<ClientsQuery, (string | ClientDetails)[]>(QUERY),
  /** Syncs the file systems on this node's devices of a volume. The caller repeats it while it is `pending`. */
  syncMounts: method<MountSyncRequest, MountSyncStatus>({ ...SMALL_QUERY, level: FEATURES.mountSync }),
  /** Reports on a check or a repair. It waits for a stalled process, so that repeated calls do not pile up. */
  task: method<TaskQuery, TaskStatus | null>({ ...SMALL_QUERY, timeoutMs: SCAN.timeoutMs }),
  indexProgress: method<None, IndexProgress | null>(QUERY),
  /** Precedes a GC cycle. */
  checkpointForGc: method<{ timeoutMs: number; ids?: readonly VolumeId[] }, GarbageReport>({
    ...SMALL_QUERY,
    timeoutMs: 10_000,
  }),
  /** Returns the progress of the GC cycle on this node, or null if none runs. */
  collection: method<None, CycleProgress | null>(QUERY),
};

/**
 * The I/O load of a data process. The control process forwards these with a timeout: observers repeat them every
 * second, and each call that a stalled data process left pending would hold link credit.
 */
const LOAD_METHODS = {
  loadHistory: method<HistoryQuery, HistoryReport>({
    ...QUERY,
    timeoutMs: 3000,
    replyBytes: 256 << 10,
  }),
  load: method<LoadQuery, NodeLoad | LoadPending>({
    ...QUERY,
    timeoutMs: 1000,
    replyBytes: 256 << 10,
  }),
  /** The same for one volume, with less credit. */
  volumeLoad: method<LoadQuery, LoadReport | LoadPending>({
    ...SMALL_QUERY,
    timeoutMs: 1000,
  }),
};

/** The methods of a node, for its admin API and other nodes. Adjacent versions call each other, so these are fixed. */
export const NODE_METHODS = {
  ...FORWARDED_METHODS,
  ...FANOUT_METHODS,
  ...JOB_METHODS,
  ...BACKUP_WORKER_METHODS,
  ...LOAD_METHODS,
  status: method<None, NodeStatus>(SMALL_QUERY),
  /** Drains one batch. The caller repeats it while volumes move. */
  drain: method<TaskName & Addressed & DrainBinding, { node: string; moved: number; left: number }>({
    ...OPERATION,
    idempotent: true,
  }),
  drainTask: method<TaskQuery, TaskStatus | null>(SMALL_QUERY),
  drainState: method<None, DrainState>({ ...QUERY, timeoutMs: 1000 }),
  measure: method<None, NodeMeasurements & { wallMs: number }>({
    ...SMALL_QUERY,
    timeoutMs: 3000,
  }),
  /** Returns null if the node runs no object gateway. */
  objectLoad: method<{ order: TrafficOrder }, TrafficReport | null>({
    ...QUERY,
    timeoutMs: 2000,
  }),
  /** Returns a recent assessment, or null while the node is starting. */
  health: method<None, HealthView | null>({ ...SMALL_QUERY, replyBytes: 256 << 10 }),
  eventHistory: method<HistoryRequest, HistoryResponse>({ ...QUERY, timeoutMs: 1500 }),
  /** Returns true if this node is connected to `node`. */
  reaches: method<{ node: string }, boolean>({ ...QUERY, timeoutMs: 1500 }),
  /** Called by `node` while it has no leader. */
  findVoters: method<{ node: string }, Standing>({ ...SMALL_QUERY, replyBytes: 256 << 10 }),
  /** Called by a node that removes itself. The timeout covers its drain and the membership change. */
  removeNode: method<{ node: string; force: boolean } & Addressed, MembersView>({
    timeoutMs: 75_000,
    replyBytes: 4 << 20,
  }),
  /** Returns why the node cannot write to the backup target with this id, or null. */
  checkBackupTarget: method<{ location: string; id: string; encrypted?: true }, ErrorBody | null>({
    ...SMALL_QUERY,
    timeoutMs: 30_000,
  }),
  /** Returns the node's copy of the master key of a backup target, or null. */
  backupKey: method<{ targetId: string }, string | null>(SMALL_QUERY),
  collectNow: method<None>(QUERY),
  skippedScans: method<None, NonNullable<GcView['skipped']> | null>(SMALL_QUERY),
  /**
   * Makes the object gateway release the generations that no upload is using, so that GC can examine them. Returns true
   * if all its processes have reported to the owner of the object index. Version 0.7.0 returns null.
   */
  releaseGenerations: method<None, boolean | null>(SMALL_QUERY),
  /** Returns the latest `limit` entries of each kind in the node's audit log. */
  audit: method<{ limit: number }, Omit<AuditView, 'missing'>>(QUERY),
  /** Returns true once the leader's registry backup has everything committed before the call; false on a follower. */
  saveBackup: method<None, boolean>(QUERY),
  /** Responds once the data process has applied everything that was committed before the call. */
  settle: method<None>(SMALL_QUERY),
  /** Returns null unless the node is the leader. The caller passes the lease duration as the timeout. */
  heartbeat: method<Heartbeat, HeartbeatResponse | null>({ ...SMALL_QUERY, essential: true }),
};

export const DATA_PROCESS = {
  name: 'the data process of this node',
  methods: {
    ...FORWARDED_METHODS,
    load: LOAD_METHODS.load,
    loadHistory: LOAD_METHODS.loadHistory,
    ...STORE_METHODS,
    ...LOCAL_STORE_KEY_METHODS,
    ...LOCAL_CLASS_METHODS,
    ...PROCESS_METHODS,
  },
};

export const CONTROL_PROCESS = {
  name: 'the control process of this node',
  methods: {
    propose: method<Command, CommandValues[Command['type']]>(ESSENTIAL),
    /** Responds once the data process has been notified of everything that was committed before the call. */
    barrier: method<{ timeoutMs?: number }>(ESSENTIAL),
    /** Responds once the registry backup contains everything that was committed before the call. */
    copied: method<None>(ESSENTIAL),
    /** Responds once the leader's report of this node includes these clients. */
    registerClients: method<Attachments>(QUERY),
    /** Asks a node that is not drained to acquire a volume. Client I/O waits meanwhile. */
    placeElsewhere: method<ById>({ timeoutMs: 3000 }),
  },
};

export type NodeMethods = typeof NODE_METHODS;
export type DataMethods = typeof DATA_PROCESS.methods;
export type ControlMethods = typeof CONTROL_PROCESS.methods;
