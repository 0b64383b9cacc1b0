/**
 * What the admin API offers: the operations on volumes and the cluster, in the JSON forms that scripts rely on. The
 * node's control process implements it (`src/node`), the HTTP server exposes it and the CLI calls it through that. All
 * methods fail with `ArchipelagoError`.
 */

import type { ErrorBody } from '../base/index.ts';
import type { IndexProgress, IndexReport } from '../objects/index.ts';
import type { DiagnosticsView } from './diagnostics.ts';

/** A volume, snapshot or image as JSON shows it. Ids and epochs are strings, sizes numbers of bytes. */
export interface VolumeView {
  name: string;
  id: string;
  kind: 'volume' | 'snapshot' | 'image';
  size: number;
  blockSize: number;
  /** Name of what it was made of; null for none, or when that was removed. */
  origin: string | null;
  /** Its id, also when that was removed. */
  originId: string | null;
  owner: { node: string; epoch: string } | null;
  /** Clients attached on all nodes that answer. */
  clients: number;
  /** What the map refers to, shared included. Null where the store was too slow to tell. */
  allocatedBytes: number | null;
  createdAt: string;
  labels: Record<string, string>;
}

/** A client that has a volume or snapshot attached. */
export interface ClientView {
  /** Where it is attached. */
  node: string;
  /** `HOST:PORT`; on a Unix socket, where clients have no address, the node and a number. */
  address: string;
}

export interface VolumeInfoView extends VolumeView {
  /** Clients at the nodes that answer; none below feature level 3. */
  attached: ClientView[];
  hold: HoldView;
  /**
   * When it was noticed last that the disk of the store had not taken all that was written, in ISO 8601; null where it
   * always has.
   */
  lostWritesAt: string | null;
}

export interface DisconnectView {
  name: string;
  /** How many connections have ended. */
  disconnected: number;
  clients: ClientView[];
}

export interface UriView {
  uri: string;
  /** A client that waits for as long when its node has gone misses nothing that heals by itself. */
  reconnectSeconds: number;
  /** Of the volume: whoever attaches to it often, and knows it by these, has to ask nothing else. */
  id: string;
  labels: Record<string, string>;
}

export interface MigrationView {
  name: string;
  from: string;
  to: string;
  epoch: string;
  /** How long the volume admitted no I/O. */
  pauseMs: number;
}

/** With `ifMissing`, what is there by the name is the answer, if it is what is asked for. */
interface MakeRequest {
  name: string;
  ifMissing?: boolean;
}

export interface CreateRequest extends MakeRequest {
  size: number;
  blockSize?: number;
  labels?: Record<string, string>;
  /** The account that may read the volume's snapshots as objects. */
  account?: string;
}

export interface CloneRequest extends MakeRequest {
  size?: number;
  /** By default the account of the source, unless the source is an object that other accounts may read. */
  account?: string;
}

export interface CloneView extends VolumeView {
  account: string | null;
  /** The request named no account, and the clone has that of its source. */
  accountInherited: boolean;
  warnings: string[];
}

export interface CloneFileRequest extends CloneRequest {
  /** As /ACCOUNT/CONTAINER/NAME. */
  file: string;
  /** `auto`: the disk that its content shows. `raw`: its bytes as they are. */
  format?: 'auto' | 'raw';
}

export type SnapshotRequest = MakeRequest;

/** All, or those that fit. */
export interface ListRequest {
  label?: { key: string; value: string };
  /** What they were made of. */
  origin?: string;
  limit?: number;
  /** Only those whose names come after this one. */
  after?: string;
}

export interface OpenRequest {
  shared: boolean;
  /** Until it is closed, also when the node restarts or dies. */
  sticky: boolean;
  /** Breaks what is in the way: those nodes can change the volume no longer when this is answered. */
  force: boolean;
  /** For whom; the node that answers, when absent. */
  node?: string;
}

export interface CloseRequest {
  /** Nothing happens where the node has not opened it. */
  ifOpen: boolean;
  /**
   * For whom, be it dead or alive: nothing that has the volume attached there can change it any more when this is
   * answered.
   */
  node?: string;
}

/** Who has a volume open. */
export interface HoldView {
  /**
   * `shared`: `nodes` have it open. `exclusive`: only `holder` changes it. `locked`: nor does any other node become its
   * owner. Null: it is not open.
   */
  mode: 'shared' | 'exclusive' | 'locked' | null;
  /** Null unless exclusive or locked. */
  holder: string | null;
  nodes: string[];
  /** Those of `nodes` that have it until they close it, also after a restart. */
  sticky: string[];
  /** By node: another number each time that it opens the volume anew. */
  openings: Record<string, number>;
  /** Nodes whose lock was broken: they change nothing until they open the volume again. */
  fenced: string[];
}

export interface LockView extends HoldView {
  name: string;
}

export interface NodeView {
  name: string;
  peerId: string;
  role: 'voter' | 'learner';
  up: boolean;
  lease: boolean;
  /** Volumes that the node owns. */
  volumes: number;
  version: string;
  pids: { control: number | null; data: number[] };
  /** Of NBD, and how many it takes; not there where it does not tell. */
  clients?: { attached: number; limit: number };
}

export interface IdentityView {
  name: string;
  clusterId: string;
}

export interface ClusterView {
  /** Null when none is known. */
  leader: string | null;
  term: number;
  quorum: boolean;
  nodes: NodeView[];
  /** The feature level that the cluster is at, and the newest that the node which answers knows. */
  level: number;
  latestLevel: number;
  volumes: number;
  /**
   * Silent: it has not taken a note of the asked node for a while. Nodes that run go on voting, and none can be
   * started.
   */
  store: {
    kind: string;
    location: string;
    usedBytes: number;
    availableBytes: number | null;
    silent?: boolean;
    /**
     * How long the store's copy of the registry has lacked something; missing while no leader answers, and below
     * feature level 3.
     */
    copyBehindMs?: number;
  };
}

export interface OpenInvitation {
  /** By which it can be taken back; it is no secret. */
  id: string;
  /** ISO 8601. */
  expiresAt: string;
}

export interface InvitationView extends OpenInvitation {
  /** What `cluster join` takes. It holds a secret, and is of use once. */
  token: string;
}

/** After a removal: who is left in Raft's configuration, as far as it is carried out. */
export interface MembersView {
  node: string;
  voters: string[];
  learners: string[];
}

export interface TransferView {
  /** Null when there was none. */
  from: string | null;
  to: string;
  term: number;
}

/** The registry at one moment. */
export interface BackupView {
  clusterId: string;
  /** How often the cluster has gone on from a registry that lacked something. */
  incarnation: number;
  /** The last entry of the log that is in it, and the leader's term. */
  index: number;
  term: number;
  savedAt: string;
  level: number;
  volumes: number;
  snapshots: number;
  /** What `cluster restore` takes, in base64. */
  content: string;
}

export interface AdoptedView {
  id: string;
  name: string;
  kind: 'volume' | 'snapshot' | 'table';
  size: number;
  /** Its name before, which is another one where that is taken by now. */
  was: string;
  /**
   * `log`: all that is known of it. Its name says its number, its size where its data ends, and that blocks have the
   * usual size is a guess.
   */
  from: 'copy' | 'log';
}

/** What earlier incarnations of the cluster had left in the store. */
export interface AdoptionView {
  /** The copy of their registry that it was taken from; null without one. */
  copy: { savedAt: string; index: number } | null;
  /** Copies that cannot be read, and why. */
  problems: string[];
  adopted: AdoptedView[];
  /** Known already, and renamed, labelled, grown or reverted since. */
  changed: { id: string; name: string; kind: 'volume' | 'snapshot' | 'table'; was: string; size: number }[];
  /** Given up: removed before the cluster was lost and incomplete, or unreadable. */
  gone: { id: string; name: string; kind: 'volume' | 'snapshot' | 'table'; reason: string }[];
  /**
   * Kept and not served, because they are damaged or may not be what they were: the operator decides. Absent before
   * version 0.4.0.
   */
  doubtful?: { id: string; name: string; kind: 'volume' | 'snapshot' | 'table'; reason: string }[];
  /** Changed by a backup that is newer than the recovered state. Absent before version 0.4.0. */
  users?: { account: string; name: string; change: 'added' | 'key' | 'removed' }[];
  /** Whether that backup brings a newer token signing secret. Absent before version 0.4.0. */
  secretRotated?: boolean;
  /** Whether collection runs again. */
  collects: boolean;
}

export interface CheckView {
  name: string;
  ok: boolean;
  blocks: number;
  pages: number;
  /** What is wrong, one a line; at most the first thousand. */
  problems: string[];
}

/** Counts begin at 0 where the node that collects does not answer. */
export interface RunningCollectionView {
  cycle: number;
  node: string;
  startedAt: string;
  phase: 'marking' | 'waiting' | 'sweeping' | 'unknown';
  /** From 1. */
  pass: number;
  volumesRead: number;
  volumes: number;
  pagesRead: number;
  /** Objects and pages looked at in this pass. */
  listed: number;
  freedBytes: number;
  freedObjects: number;
}

export interface FinishedCollectionView {
  cycle: number;
  node: string;
  startedAt: string;
  finishedAt: string;
  freedBytes: number;
  freedObjects: number;
  /** Why it was cut short. */
  error: ErrorBody | null;
}

export interface CollectionView {
  running: RunningCollectionView | null;
  last: FinishedCollectionView | null;
  /** All that finished. */
  cycles: number;
  freedBytes: number;
  freedObjects: number;
}

/** What differs between a snapshot and another one, or a volume at one moment. */
export interface DiffView {
  /** Ascending. Bytes outside of all extents are equal; what the older side lacks at its end counts as zeros. */
  extents: { offset: number; length: number; zero: boolean }[];
  /** For the request that follows; null at the end. */
  next: string | null;
}

export interface AdminService {
  createVolume(request: CreateRequest): Promise<VolumeView>;
  cloneSnapshot(snapshot: string, request: CloneRequest): Promise<CloneView>;
  /** Its first clone lays the disk out where that is needed: it may take as long as an import. */
  cloneFile(request: CloneFileRequest): Promise<CloneView>;
  snapshotVolume(volume: string, request: SnapshotRequest): Promise<VolumeView>;
  /** In order of their names. */
  listVolumes(request: ListRequest): Promise<VolumeView[]>;
  volumeInfo(name: string): Promise<VolumeInfoView>;
  /**
   * Ends the connections of clients: all, or those of an address. When this is answered, nothing that came through them
   * can land any more.
   */
  disconnectClients(name: string, request: { client: string | null }): Promise<DisconnectView>;
  /**
   * Clients that are attached see the new size when they attach anew. A shrink with clients is refused, unless `force`
   * is set.
   */
  resizeVolume(name: string, request: { size: number; shrink: boolean; force: boolean }): Promise<VolumeView>;
  /** It becomes what a snapshot of it is, and keeps name, id and labels. Refused while clients are attached. */
  revertVolume(name: string, request: { snapshot: string }): Promise<VolumeView>;
  renameVolume(name: string, request: { name: string }): Promise<VolumeView>;
  /** A value of null removes the label. */
  labelVolume(name: string, labels: Record<string, string | null>): Promise<VolumeView>;
  /** With `ifExists`, null where there is none. */
  removeVolume(name: string, options: { ifExists: boolean }): Promise<VolumeView | null>;
  /** `node` null: the node that answers. */
  volumeUri(name: string, node: string | null): Promise<UriView>;
  /** Exclusive use by a node, or, with `shared`, no longer exclusive. */
  openVolume(name: string, request: OpenRequest): Promise<LockView>;
  closeVolume(name: string, request: CloseRequest): Promise<LockView>;
  lockVolume(name: string): Promise<LockView>;
  /** `force` breaks another node's lock, and that node can change the volume no longer. */
  unlockVolume(name: string, request: { force: boolean }): Promise<LockView>;
  migrateVolume(name: string, request: { to: string }): Promise<MigrationView>;
  checkVolume(name: string): Promise<CheckView>;
  /** Clears the mark of a doubtful volume. `acceptLoss` also gives up what its log has lost. */
  acceptVolume(name: string, request: { acceptLoss: boolean }): Promise<VolumeView>;
  /**
   * `cursor` null begins, and fixes the moment at which a volume is looked at; else it is what the answer before had as
   * `next`.
   */
  diffVolume(from: string, to: string, cursor: string | null): Promise<DiffView>;
  /**
   * Begins an import: makes a volume that only this node serves, that lists do not show, and that is removed when
   * `signal` aborts, or this node stops, before `finishImport`.
   */
  beginImport(
    request: { name: string; size: number; blockSize?: number },
    signal: AbortSignal,
  ): Promise<VolumeView & { uri: string }>;
  finishImport(name: string): Promise<VolumeView>;
  /**
   * Takes a snapshot for an export. It is removed when `signal` aborts, or at the next start of this node, where that
   * ends before.
   */
  beginExport(request: { volume: string; name: string }, signal: AbortSignal): Promise<VolumeView>;
  /**
   * Sees to it that a collection begins now. Resolves to the number of the first cycle that sees all that was removed
   * before the call. Files that were replaced or removed are kept for those who still read them, unless `now` is set.
   */
  collect(request: { now: boolean }): Promise<{ cycle: number }>;
  collectionStatus(): Promise<CollectionView>;
  /**
   * Takes in what earlier incarnations of the cluster have left, and lets collection go on. With `dryRun` it only
   * looks.
   */
  adopt(request: { dryRun: boolean; acceptLoss: boolean }): Promise<AdoptionView>;
  clusterStatus(): Promise<ClusterView>;
  /** Needs no quorum. */
  diagnostics(): Promise<DiagnosticsView>;
  /** Of the node that answers, which asks nobody for it. */
  identity(): Promise<IdentityView>;
  /** What the cluster knows of its volumes, for the day on which it is lost. */
  backup(): Promise<BackupView>;
  /** Hands all volumes of this node over to others. Null for `node`: the node that answers. */
  drainNode(node: string | null): Promise<{ node: string; moved: number }>;
  /** Lets one more node join, once, until the time is over; null for an hour. */
  invite(request: { expiresMs: number | null }): Promise<InvitationView>;
  /** The open ones. */
  invitations(): Promise<OpenInvitation[]>;
  /** Its token is worth nothing from then on. */
  revokeInvitation(id: string): Promise<OpenInvitation>;
  /** For good. One that answers is drained first; `force` gives up what one that does not answer owns. */
  removeNode(name: string, options: { force: boolean }): Promise<MembersView>;
  transferLeader(request: { to: string }): Promise<TransferView>;
  /**
   * Raises the feature level to the newest that this node knows, for good. Refused while a member has an older version.
   */
  finishUpgrade(): Promise<{ level: number }>;
  readonly users: UserService;
  readonly objects: IndexService;
  /** Every account with a user, a volume or a container. Succeeds even if the object index is unavailable. */
  listAccounts(): Promise<AccountView[]>;
  /**
   * One bounded step of a purge. The caller repeats it with `resume` until it is done; a resumed purge fails if the
   * account has a user again.
   */
  purgeAccount(account: string, request: { resume: boolean }): Promise<PurgeView>;
}

/** Checks and repairs of the object index. Both take as long as reading all its pages. */
export interface IndexService {
  check(): Promise<IndexCheckView>;
  /** Without `acceptLoss` it is a check. */
  repair(request: { acceptLoss: boolean }): Promise<IndexCheckView>;
  progress(): Promise<IndexProgressView>;
}

export type IndexCheckView = IndexReport;
/** Null while no check or repair runs. */
export type IndexProgressView = IndexProgress | null;

/** The counts from the object index are null while it is unavailable. */
export interface AccountView {
  account: string;
  users: number;
  /** Volumes and snapshots with the account's label. */
  volumes: number;
  containers: number | null;
  objects: number | null;
  /** The sum of the object sizes. */
  bytes: number | null;
  /** The space of images that were unpacked for clones. Also null below feature level 4. */
  unpackedBytes: number | null;
}

/** What one step of a purge has removed. */
export interface PurgeView {
  account: string;
  users: number;
  /** Volumes and snapshots that lost the account's label. */
  volumes: number;
  containers: number;
  objects: number;
  bytes: number;
  remainingBytes: number;
  done: boolean;
}

/** One who may use files, of an account. */
export interface UserView {
  account: string;
  user: string;
  /** Of the cluster: may use every account. */
  operator: boolean;
  /** May do only what containers allow, also in the own account. */
  member: boolean;
  /** ISO 8601. */
  keyChangedAt: string;
}

export interface KeyView extends UserView {
  /** Told this once. */
  key: string;
  /** Where clients sign in at the node that answers; null where it serves no files. */
  authUrl: string | null;
}

export interface NewUser extends Omit<UserView, 'keyChangedAt'> {
  key: string | null;
  /** Take over the objects, metadata and volumes of an account that has no user. */
  reuse: boolean;
}

export interface RotationView {
  /** False for a cluster that never had a user, which has no secret. */
  rotated: boolean;
}

/** `key` null: one is made. */
export interface UserService {
  add(request: NewUser): Promise<KeyView>;
  list(): Promise<UserView[]>;
  /** The key before, and all that was signed in with it, is worth nothing from then on. */
  changeKey(account: string, user: string, key: string | null): Promise<KeyView>;
  remove(account: string, user: string): Promise<UserView>;
  /** Replaces the token signing secret. When it resolves, no node accepts an earlier token. */
  rotateSecret(): Promise<RotationView>;
}
