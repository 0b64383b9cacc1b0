/** The job that follows a target, and the methods that the leader's control process serves for it. */
import type { SnapshotIdentity } from '../../api/backups/sessions.ts';
import type { ClusterContext } from '../../backup/context.ts';
import type { PromotionMark } from '../../backup/standby-marks.ts';
import type { ErrorBody, VolumeId } from '../../base/index.ts';
import { type JobKind, jobMethod } from '../../daemon/job/protocol.ts';
import type { AppliedRun, Command, Replica, Standby } from '../../registry/index.ts';
import type { Caller, None } from '../../rpc/index.ts';
import type { TargetCall } from '../backups/methods.ts';

export interface ReplicaState extends Omit<Replica, 'settings'> {
  readonly id: VolumeId;
  readonly blockSizeBytes: number;
  /** False if a recovery has made it doubtful. */
  readonly isUsable: boolean;
}

/** What one pass starts from. */
export interface PassState {
  readonly standby: Standby;
  /** The pass only releases the pins. */
  readonly isStopped: boolean;
  /** Those that are not retired, in the order of their ids. */
  readonly replicas: readonly ReplicaState[];
  /** The promotions of this cluster's own schedules that a failback has reversed. */
  readonly acceptedPromotionIds: readonly string[];
}

export interface PassReport {
  readonly clusterId?: string | undefined;
  readonly applied?: Omit<AppliedRun, 'appliedAt'> | undefined;
  readonly newestRun?: string | undefined;
  readonly problem?: ErrorBody | undefined;
  readonly isRecorded?: boolean;
}

/** A volume of this cluster that a followed one was promoted or restored from. */
export interface Predecessor {
  readonly id: string;
  readonly blockSizeBytes: number;
  /** Its snapshots that have a backup, the newest first. */
  readonly bases: readonly { readonly backup: string; readonly snapshot: SnapshotIdentity }[];
}

const STANDBY_PARENT = {
  /** Waits until the next pass is due. Returns null when the job must end. */
  nextPass: jobMethod<None, PassState | null>(),
  finishPass: jobMethod<PassReport>(),
  propose: jobMethod<Extract<Command, { type: 'recordReplica' | 'publishReplicas' | 'retireReplicas' }>>(),
  findPredecessor: jobMethod<{ id: string }, Predecessor | null>(),
  /** Returns the volumes that were promoted or restored from those of the followed cluster, by the ids there. */
  findSuccessors: jobMethod<None, Record<string, string>>(),
  noticePromotions: jobMethod<{ marks: readonly PromotionMark[] }>(),
  progressed: jobMethod<None>(),
  waiting: jobMethod<{ problem: string | null }>(),
};

export type StandbyParent = typeof STANDBY_PARENT;

export interface FollowerContext extends ClusterContext {
  /** That of this cluster. */
  readonly clusterId: string;
  readonly request: Caller<StandbyParent>;
}

export const STANDBY_JOB: JobKind<{ call: TargetCall & { clusterId: string } }, void, StandbyParent> = {
  name: 'standby',
  parent: STANDBY_PARENT,
};
