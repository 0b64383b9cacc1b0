/** The job of a backup worker, and the methods that the control process serves for it. */
import type { ClusterContext } from '../../../backup/context.ts';
import type { BackupTask, TaskOutcome, WorkerSetup } from '../../../cluster/backup-worker-methods.ts';
import { type JobKind, jobMethod } from '../../../daemon/job/protocol.ts';
import type { None } from '../../../rpc/index.ts';
import type { TargetCall } from '../../backups/methods.ts';
import type { RetentionFacts } from './expiry.ts';

interface WorkerCall extends TargetCall, WorkerSetup {
  readonly clusterId: string;
}

export interface WorkerContext extends ClusterContext {
  readonly call: WorkerCall;
  retentionFacts(): Promise<RetentionFacts | null>;
}

interface Assignment {
  readonly tasks: readonly BackupTask[];
  readonly bytesPerSecond: number | null;
}

const WORKER_PARENT = {
  /** Waits for new tasks or a new limit. Returns null when the worker must stop. */
  nextAssignment: jobMethod<None, Assignment | null>(),
  finished: jobMethod<TaskOutcome>(),
  progressed: jobMethod<None>(),
  waiting: jobMethod<{ problem: string | null }>(),
  /** Returns null once a later run has started, which applies the retention. Fails if the target has changed. */
  retentionFacts: jobMethod<None, RetentionFacts | null>(),
};

export type WorkerParent = typeof WORKER_PARENT;

export const BACKUP_WORKER_JOB: JobKind<{ call: WorkerCall }, void, WorkerParent> = {
  name: 'backup-worker',
  parent: WORKER_PARENT,
};
