/**
 * The contract of the admin API. Each operation is declared once, in the file of its resource. The server's routes and
 * validation, the OpenAPI document and the types of the client and the handlers derive from these declarations.
 */
import { type AccountView, accountOperations, type KeyView, type PurgeView, type UserView } from './accounts.ts';
import { type BackupView, type ClusterView, clusterOperations, type OpenInvitation } from './cluster.ts';
import { type DiagnosticsView, diagnosticsOperations } from './diagnostics.ts';
import { type AdoptionView, type CollectionView, gcOperations } from './gc.ts';
import { type IndexCheckView, objectIndexOperations } from './object-index.ts';
import type { Infer } from './operation.ts';
import {
  type CloneView,
  type LockView,
  lockOperations,
  transferOperations,
  type VolumeInfoView,
  type VolumeView,
  volumeOperations,
} from './volumes.ts';

export type * from './accounts.ts';
export type * from './cluster.ts';
export type * from './diagnostics.ts';
export type * from './gc.ts';
export type * from './object-index.ts';
export type * from './volumes.ts';

export const OPERATIONS = {
  ...volumeOperations,
  ...lockOperations,
  ...transferOperations,
  ...gcOperations,
  ...objectIndexOperations,
  ...clusterOperations,
  ...diagnosticsOperations,
  ...accountOperations,
};

export type Contract = typeof OPERATIONS;
export type OperationId = keyof Contract;
export type StreamId = { [Id in OperationId]: Contract[Id] extends { kind: 'stream' } ? Id : never }[OperationId];

/** The response body of an operation. */
export type Output<Id extends OperationId> = Infer<Contract[Id]['response']>;

export type DisconnectView = Output<'disconnectClients'>;
export type UriView = Output<'volumeUri'>;
export type MigrationView = Output<'migrateVolume'>;
export type IdentityView = Output<'identity'>;
export type InvitationView = Output<'invite'>;
export type MembersView = Output<'removeNode'>;
export type TransferView = Output<'transferLeader'>;
export type CheckView = Output<'checkVolume'>;
export type DiffView = Output<'diffVolume'>;
export type IndexProgressView = Output<'objectsProgress'>;
export type RotationView = Output<'rotateSecret'>;
export type AdoptedView = AdoptionView['adopted'][number];
export type RunningCollectionView = NonNullable<CollectionView['running']>;
export type FinishedCollectionView = NonNullable<CollectionView['last']>;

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

export interface CloneFileRequest extends CloneRequest {
  /** As /ACCOUNT/CONTAINER/NAME. */
  file: string;
  /** `auto`: the disk that its content shows. `raw`: its bytes as they are. */
  format?: 'auto' | 'raw';
}

export type SnapshotRequest = MakeRequest;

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

export interface IndexService {
  check(): Promise<IndexCheckView>;
  /** Without `acceptLoss` it is a check. */
  repair(request: { acceptLoss: boolean }): Promise<IndexCheckView>;
  progress(): Promise<IndexProgressView>;
}

export interface NewUser extends Omit<UserView, 'keyChangedAt'> {
  key: string | null;
  /** Take over the objects, metadata and volumes of an account that has no user. */
  reuse: boolean;
}

export interface UserService {
  add(request: NewUser): Promise<KeyView>;
  list(): Promise<UserView[]>;
  /** The key before, and all that was signed in with it, is worth nothing from then on. */
  changeKey(account: string, user: string, key: string | null): Promise<KeyView>;
  remove(account: string, user: string): Promise<UserView>;
  /** Replaces the token signing secret. When it resolves, no node accepts an earlier token. */
  rotateSecret(): Promise<RotationView>;
}
