/**
 * What nodes ask of each other over the links of their control processes, and the two processes of a node over their
 * `Channel`: a table of methods for each side that answers. All of it travels as JSON, so there are no bytes and no
 * undefined in it.
 */

import type { ClusterView, MembersView, NodeView } from '../api/admin.ts';
import type { NodeMeasurements } from '../api/diagnostics.ts';
import type { Epoch, ErrorBody, LivenessEpoch, PageRef, VolumeId } from '../base/index.ts';
import type { PartName, StoreStatus } from '../blocker/index.ts';
import type { CollectionProgress } from '../mapper/index.ts';
import type { FileCalls, IndexProgress, IndexReport, SnapshotReferences } from '../objects/index.ts';
import type {
  BegunCycle,
  Command,
  CommandValues,
  Freed,
  HeartbeatAnswer,
  NodeRecord,
  VolumeRecord,
} from '../registry/index.ts';
import type {
  CheckResult,
  DiffPage,
  DiffRequest,
  HandOverResult,
  IoFigures,
  RemovedVolume,
  Resize,
  VolumeStats,
} from '../volume/index.ts';
import type { NodeConfig } from './config.ts';
import type { KeptSnapshotQuery, MapReport, MapSource } from './data/left-logs.ts';
import type { StoredPart } from './recovery/registry-backup/reader.ts';
import type { Note } from './recovery/status-records/note.ts';

export interface StartData {
  readonly config: NodeConfig;
  readonly bootId: string;
  /** The store was made before: a directory without one is not where it is. */
  readonly storeExists: boolean;
}

export interface DataStarted {
  /** Where the data process listens for other nodes. */
  readonly addresses: string[];
  readonly store: StoreStatus;
}

/** Everything that the registry says; sent at activation, and when Raft has replaced its state. */
export interface RegistryTable {
  readonly volumes: VolumeRecord[];
  readonly nodes: NodeRecord[];
  /** The cluster's feature level. */
  readonly level: number;
}

export interface Activate extends RegistryTable {
  readonly livenessEpoch: LivenessEpoch;
}

export type RegistryNotice =
  | { readonly volume: VolumeRecord }
  | { readonly removed: VolumeId }
  | { readonly node: NodeRecord }
  | { readonly removedNode: string }
  | { readonly level: number };

/**
 * Until when, on the host's monotonic clock in ms, this node's lease holds for what is owned under the liveness epoch.
 */
export interface LeaseNotice {
  readonly livenessEpoch: LivenessEpoch;
  readonly deadlineMs: number;
}

/** The node has a new liveness epoch, and owns nothing. Comes after the notices of what it has lost. */
export interface LivenessNotice {
  readonly livenessEpoch: LivenessEpoch;
}

/** How a cycle of collection has ended: with an error, it was cut short, and what it freed counts all the same. */
export interface Collected extends Freed {
  /** Objects and pages that were looked at. */
  readonly seen: number;
  readonly error: ErrorBody | null;
}

/** What each node tells of itself. */
export interface NodeStatus {
  readonly lease: boolean;
  readonly version: string;
  readonly control: number;
  readonly data: number[];
  readonly nbdSocket: string;
  readonly store: ClusterView['store'];
  /** Not there while the data process does not answer, nor from nodes of version 0.2. */
  readonly clients?: NodeView['clients'];
}

/** What a data process has counted since its start, for the metrics of its node. */
export interface DataFigures extends IoFigures {
  /** Of NBD, and how many there may be. */
  readonly clients: number;
  readonly clientLimit: number;
  readonly links: readonly { readonly peer: string; readonly isUp: boolean }[];
}

export type DrainState = 'serving' | 'draining' | 'drained';

/** A heartbeat, as one node sends it to the leader. */
export interface Heartbeat {
  readonly node: string;
  readonly livenessEpoch: LivenessEpoch;
}

/** One of the calls about files, as whoever answers it knows it. */
export interface FileRequest {
  readonly name: keyof FileCalls;
  readonly request: unknown;
}

/** What is asked of a data process, by its own control process or, through that, by another node's. */
export interface DataRequests {
  /** Refused with `stale-epoch` when the volume is not called `volumeName` any more. */
  snapshot(request: { id: VolumeId; name: string; volumeName: string }): VolumeRecord;
  handOver(request: { id: VolumeId; to: string }): HandOverResult;
  /** Becomes the owner, if there is none. */
  own(request: { id: VolumeId }): { epoch: Epoch };
  resize(request: { id: VolumeId } & Resize): VolumeRecord;
  remove(request: { id: VolumeId }): RemovedVolume;
  /**
   * The owner gives the volume up when all that it had admitted has ended; it goes on with it where it has clients.
   * Between nodes from level 3 on.
   */
  release(request: { id: VolumeId }): void;
  check(request: { id: VolumeId }): CheckResult;
  /** Of what is open there. Nodes of an older version tell of all, whatever is asked. */
  stats(request: { ids?: readonly VolumeId[] }): VolumeStats[];
  /** Addresses of those that have a volume or snapshot attached here. From level 3 on. */
  clients(request: { id: VolumeId; name: string }): string[];
  storedBlocks(request: { ids: VolumeId[] }): VolumeStats[];
  /** Where the map of this moment begins; answered by the owner. */
  root(request: { id: VolumeId }): PageRef | null;
  diff(request: DiffRequest): DiffPage;
  /** Changes what the asking node looks at in the store's directory. From level 3 on. */
  changeShared(request: { id: string }): void;
  /** `record` is that of the object index. These three are sent between nodes from level 4 on. */
  checkIndex(request: { record: VolumeRecord }): IndexReport;
  repairIndex(request: { record: VolumeRecord }): IndexReport;
  indexProgress(): IndexProgress | null;
  /** How far the cycle of collection is that runs here; null when there is none. */
  collection(): CollectionProgress | null;
}

/**
 * What a node can be asked, by its own admin API or by another node. Two versions in a row ask each other: a method
 * keeps its form.
 */
export interface NodeMethods extends DataRequests {
  status(): NodeStatus;
  /**
   * A part of it, where there is much: it is asked again as long as something moves. Nodes of version 0.2 do not tell
   * what is left.
   */
  drain(): { node: string; moved: number; left?: number };
  drainState(): DrainState;
  /** From level 4 on. */
  measure(): NodeMeasurements & { wallMs: number };
  /** Whether this node has a link to that one. */
  reaches(request: { node: string }): boolean;
  /** Asked by a node that removes itself. */
  removeNode(request: { node: string; force: boolean }): MembersView;
  collectNow(): void;
  /** Answered when the data process has seen everything that was committed at the call. */
  settle(): void;
  /** Null where the node does not lead. */
  heartbeat(heartbeat: Heartbeat): HeartbeatAnswer | null;
}

/** What a control process alone asks of its data process or, where there is no answer, tells it. */
export interface DataMethods extends DataRequests {
  /** First of all. */
  start(request: StartData): DataStarted;
  /** This node's, in the store. */
  readNote(): Note | null;
  writeNote(note: Note): void;
  /** The cluster's, in the store. */
  incarnation(): number;
  /** Parts of copies of the registry, in the store. */
  writeCopy(request: StoredPart): void;
  hasCopy(name: PartName): boolean;
  removeCopies(request: { sets: readonly number[] }): void;
  readCopies(): StoredPart[];
  /** Their sets, each once or more. */
  listCopies(): number[];
  /**
   * All volumes that have a log in the store, whether the registry knows them or not; under which epoch one was
   * written, and how many blocks it reaches.
   */
  listLogs(): VolumeId[];
  epochOf(request: { id: VolumeId }): Epoch;
  blocksOf(request: MapSource): MapReport;
  keptSnapshots(request: KeptSnapshotQuery): SnapshotReferences | null;
  activate(request: Activate): void;
  table(notice: RegistryTable): void;
  registry(notice: RegistryNotice): void;
  lease(notice: LeaseNotice): void;
  liveness(notice: LivenessNotice): void;
  /** Answered behind everything that was told before. */
  ping(): void;
  collect(cycle: BegunCycle): Collected;
  stopCollecting(): void;
  /** Some node has ended a cycle of collection. */
  collected(): void;
  /** The node is being drained. From now on it acquires the object index only if no other node can. */
  avoidIndex(): void;
  owned(): { id: VolumeId; clients: number }[];
  /**
   * Looks at the store's directory before another node changes it, and again afterwards: answers what is still as it
   * was.
   */
  lookAtShared(request: { id: string }): void;
  judgeShared(request: { id: string }): string[];
  figures(): DataFigures;
  /** Answered when the store has answered. */
  storeStatus(): StoreStatus;
  /** With `keep`, clients that are attached go on at the next data process. */
  stopClients(request: { keep: boolean }): void;
  close(): void;
}

/** What a data process asks of its control process. */
export interface ControlMethods {
  propose(command: Command): CommandValues[Command['type']];
  /** Answered when the data process has been told of all that was committed at the call. */
  barrier(request: { timeoutMs?: number }): void;
  /** Answered when the copy of the registry in the store has all that was committed at the call. */
  copied(): void;
}

/** What a method of a table takes: `{}` where it takes nothing. */
export type Given<Table, Name extends keyof Table> = Table[Name] extends (...given: infer All) => unknown
  ? All extends [infer Only]
    ? Only
    : Record<string, never>
  : never;

export type Answer<Table, Name extends keyof Table> = Table[Name] extends (...given: never) => infer Value
  ? Value
  : never;

/** How the methods of a table are called from elsewhere. */
export type Ask<Table> = <Name extends keyof Table>(
  method: Name,
  parameters: Given<Table, Name>,
) => Promise<Answer<Table, Name>>;

/** Who answers them. */
export type Served<Table> = {
  readonly [Name in keyof Table]: (
    parameters: Given<Table, Name>,
  ) => Answer<Table, Name> | Promise<Answer<Table, Name>>;
};
