/** The RPC methods by which the leader directs the backup workers of a scheduled run. */
import type { ErrorBody, VolumeId } from '../base/index.ts';
import type { Schedule } from '../registry/index.ts';
import { method, type None } from '../rpc/index.ts';

/** A range of chunk names, as fractions of all names. It wraps around if `to` exceeds 1. */
export interface Share {
  readonly from: number;
  readonly to: number;
}

export interface TaskFailure {
  /** Null for an error of the whole run. */
  readonly volume: string | null;
  readonly error: ErrorBody;
}

export interface Survey {
  /** The standbys of this schedule that were promoted. */
  readonly promotions: readonly { readonly id: string; readonly clusterId: string }[];
  /** Set if a standby has pinned a run of this schedule. It is checked only for a schedule that is not frequent. */
  readonly isFollowed: boolean;
  /** The key of the target's location, as the worker's node spells it. */
  readonly targetKey: string;
  /** Set for a versioned bucket that may keep removed files for ever. */
  readonly noncurrentVersions?: 'kept' | 'unknown' | null;
  readonly backupIds: readonly string[];
  /** The highest id that the cluster's manifests have used, or 0. Workers of version 0.7.0 omit it. */
  readonly lastId?: number;
  /** The backed-up names that a volume outside the schedule has taken. Workers of version 0.7.0 omit it. */
  readonly lostNames?: readonly string[];
  /** The volume ids of each single backup and each complete group that the run already has. */
  readonly finished: readonly (readonly string[])[];
}

export interface Maintenance {
  readonly pruned: number;
  readonly freedBytes: number;
  /** True if backups have expired while pruning is suspended. */
  readonly isSuspended: boolean;
  /** The ids of the volumes of which the run has a backup without known damage. */
  readonly restorable: readonly string[];
  /** Null if nothing was checked. The damage is that of the remaining backups. */
  readonly verification: {
    readonly chunks: number;
    readonly damagedChunks: number;
    readonly damagedBackups: number;
    readonly damagedVolumes: readonly string[];
  } | null;
  readonly errors: readonly ErrorBody[];
}

/** A run with a deferred sweep removes only manifests. One with a due sweep prunes even if nothing has expired. */
export type Sweep = 'deferred' | 'due';

/** Every task is safe to repeat, also while another worker still performs it. */
export interface BackupTasks {
  survey: { input: None; output: Survey };
  beginCatalog: { input: { targetKey: string }; output: readonly TaskFailure[] };
  /** Several volumes form a group. The output has the error of each volume, or null. */
  backUp: {
    input: { ids: readonly VolumeId[]; targetKey: string; trustsBase?: boolean };
    output: readonly (ErrorBody | null)[];
  };
  finishCatalog: { input: { targetKey: string; busyIds?: readonly string[] }; output: readonly TaskFailure[] };
  /** Verifies a share of the chunks, and applies the retention. */
  maintain: { input: { share: Share | null; sweep?: Sweep | undefined }; output: Maintenance };
  /** Applies the retention also to the covered volumes that have no backup of this run. */
  freeSpace: { input: { keepsInterrupted: boolean }; output: Maintenance };
}

export type TaskKind = keyof BackupTasks;

export interface BackupTask {
  /** Increases with each task of a worker. */
  readonly number: number;
  readonly kind: TaskKind;
  readonly input: unknown;
}

export type TaskOutcome = { readonly number: number } & ({ readonly output: unknown } | { readonly error: ErrorBody });

/** What a worker needs to start. */
export interface WorkerSetup {
  /** The record of the running schedule. */
  readonly schedule: Schedule;
  /** The leader's Raft term. */
  readonly term: number;
  /** An estimate of the chunks that the worker's backups will have. */
  readonly expectedChunks: number;
}

export interface WorkerPoll {
  readonly workerId: string;
  /** Increases with each poll, so that a late one has no effect. */
  readonly sequence: number;
  /** Null after the first response, so that a worker that has ended never starts again. */
  readonly setup: WorkerSetup | null;
  /** All tasks whose outcome the leader lacks. */
  readonly tasks: readonly BackupTask[];
  readonly bytesPerSecond: number | null;
}

export interface WorkerReport {
  /** A worker is `queued` while its node runs too many others, and `ready` once it has written to the target. */
  readonly state: 'queued' | 'starting' | 'ready';
  /** Why it is retrying requests to the target, or null. */
  readonly waiting: string | null;
  readonly outcomes: readonly TaskOutcome[];
  /** Set if the worker has ended. */
  readonly error: ErrorBody | null;
}

/** A worker that is not polled for this long stops. */
export const WORKER_LEASE_MS = 30_000;

const CALL = { timeoutMs: 10_000, idempotent: true, replyBytes: 16 << 10 };

export const BACKUP_WORKER_METHODS = {
  /** Responds when the worker has news, or after a second. */
  pollBackupWorker: method<WorkerPoll, WorkerReport>(CALL),
  /** Responds when the process has ended. */
  stopBackupWorker: method<{ workerId: string }>(CALL),
};
