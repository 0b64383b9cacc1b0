/** The job that follows a target, and the methods that the leader's control process serves for it. */
import type { SnapshotIdentity } from '../../api/backups/sessions.ts';
import type { ClusterContext } from '../../backup/context.ts';
import type { PromotionMark } from '../../backup/standby-marks.ts';
import type { ErrorBody, VolumeId } from '../../base/index.ts';
import { type JobKind, jobMethod } from '../../daemon/job/protocol.ts';
import type { AppliedRun, Backlog, Command, Lineage, Replica, Standby } from '../../registry/index.ts';
import type { Caller, None } from '../../rpc/index.ts';
import type { TargetCall } from '../backups/methods.ts';

/** A follower or a transfer without progress for this long is ended. */
export const STALL_MS = 15 * 60_000;

/** An election at either site may take this long. */
export const MIN_ALLOWED_LAG_MS = 5 * 60_000;

export interface ReplicaState extends Omit<Replica, 'settings'> {
  readonly id: VolumeId;
  /** The name of the followed volume. */
  readonly name: string;
  readonly blockSizeBytes: number;
  /** False if a recovery has made it doubtful. */
  readonly isUsable: boolean;
}

/** See `successors.ts`. */
export interface Successor {
  readonly name: string;
  /** A backup of its source with a later time is followed nevertheless. Null if none is. */
  readonly yieldsAfter: string | null;
}

/** What one pass starts from. */
export interface PassState {
  readonly standby: Standby;
  /** The pass only releases the pins. */
  readonly isStopped: boolean;
  /** The replicas that are not retired, in the order of their ids. */
  readonly replicas: readonly ReplicaState[];
  readonly partials: readonly ReplicaState[];
  /** The promotions that a failback has reversed. */
  readonly acceptedPromotionIds: readonly string[];
  readonly ownScheduleNames: readonly string[];
  /** The storage classes that take new volumes, besides the default one. */
  readonly classNames: readonly string[];
}

export interface PassReport {
  readonly clusterId?: string | undefined;
  readonly applied?: Omit<AppliedRun, 'appliedAt'> | undefined;
  readonly newestRun?: string | undefined;
  readonly problem?: ErrorBody | undefined;
  readonly isRecorded?: boolean;
  /** True while transfers are in flight. */
  readonly isBusy?: boolean;
  /** The newest requests that have reached these two stages with this pass. */
  readonly finishedPass?: number;
  readonly updatedPass?: number;
  readonly late?: Pick<Backlog, 'groups' | 'moreGroups'>;
}

export interface RelativeQuery {
  /** The volume of this cluster that the followed one was promoted or restored from. */
  readonly sourceId: string | null;
  /** The identities of a followed volume, and then its ancestors. */
  readonly handles: readonly string[];
  readonly image: string | null;
  readonly blockSizeBytes: number;
}

/** A record of this cluster that has data of a followed volume. */
export type Relative =
  | { readonly kind: 'replica'; readonly id: string; readonly backup: string; readonly content: string }
  | {
      readonly kind: 'volume' | 'snapshot';
      readonly id: string;
      /** Its snapshots that have a backup, the newest first. */
      readonly bases: readonly { readonly backup: string; readonly snapshot: SnapshotIdentity }[];
    };

type ReplicaCommand = 'recordReplica' | 'checkpointReplica' | 'publishReplicas' | 'retireReplicas';

const STANDBY_PARENT = {
  /** Waits for that long, or until a request or `hurry`. Returns null when the job must end. */
  nextPass: jobMethod<{ waitMs: number }, PassState | null>(),
  hurry: jobMethod<None>(),
  finishPass: jobMethod<PassReport>(),
  propose: jobMethod<Extract<Command, { type: ReplicaCommand }>>(),
  /** Returns the bytes that a storage class has available, or null if that is unknown. */
  measureStore: jobMethod<{ className: string }, number | null>(),
  findRelatives: jobMethod<RelativeQuery, Relative[]>(),
  recordLineage: jobMethod<{ id: VolumeId; lineage: Lineage }>(),
  /** Fails if the standby must not begin to follow an encrypted cluster. */
  admitEncryptedSource: jobMethod<None>(),
  findSuccessors: jobMethod<None, Record<string, Successor[]>>(),
  noticePromotions: jobMethod<{ marks: readonly PromotionMark[] }>(),
  progressed: jobMethod<None>(),
  waiting: jobMethod<{ problem: string | null }>(),
};

export type StandbyParent = typeof STANDBY_PARENT;

/** What the follower shares with the bandwidth limit of its target. */
export interface Link {
  bytesPerSecond: number | null;
  /** The last time at which a read had to wait for the limit. */
  throttledMs: number;
  /** Runs a request in the name of a transfer. The transfers share the limit equally. */
  inFlow<Result>(flow: object, request: () => Result): Result;
}

export interface FollowerContext extends ClusterContext {
  /** The id of this cluster. */
  readonly clusterId: string;
  readonly request: Caller<StandbyParent>;
  readonly link: Link;
  /** Throws if the location no longer has the followed target. */
  checkTarget(): Promise<void>;
}

export const STANDBY_JOB: JobKind<{ call: TargetCall & { clusterId: string } }, void, StandbyParent> = {
  name: 'standby',
  parent: STANDBY_PARENT,
};
