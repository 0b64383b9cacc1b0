/** The job that runs one operation on a backup target, and the method that the control process serves for it. */

import type { BackupList, BackupRemoval, BackupVerification, CreatedBackup } from '../../api/backup-views.ts';
import type { TargetAccess } from '../../api/backups.ts';
import type { RestoredVolume } from '../../api/restore-views.ts';
import type { TransferProgress } from '../../api/transfer-job.ts';
import type { BackupRequest } from '../../backup/create.ts';
import type { RemovalOptions } from '../../backup/remove.ts';
import type { GroupRestoreRequest, RestoreRequest } from '../../backup/restore.ts';
import { type JobKind, jobMethod } from '../../daemon/job/protocol.ts';

export interface TargetReference {
  readonly location: string;
  /** If set, the location must hold the target with this id. */
  readonly id?: string;
  readonly access?: TargetAccess;
}

/** The node for which a backup job works. */
export interface BackupNode {
  readonly name: string;
  readonly adminSocket: string;
  readonly credentialsFile: string;
}

export interface TargetCall {
  readonly node: BackupNode;
  readonly target: TargetReference;
}

export interface BackupOperations {
  /** Checks that the target is writable, and returns its id. Creates the target unless the call has an id. */
  prepare: { call: TargetCall; result: string };
  list: { call: TargetCall; result: BackupList };
  create: { call: TargetCall & BackupRequest; result: CreatedBackup };
  verify: { call: TargetCall & { ids: readonly string[] }; result: BackupVerification };
  remove: { call: TargetCall & RemovalOptions & { ids: readonly string[] }; result: BackupRemoval };
  restore: { call: TargetCall & RestoreRequest; result: RestoredVolume };
  restoreGroup: { call: TargetCall & GroupRestoreRequest; result: RestoredVolume[] };
}

export type BackupOperation = keyof BackupOperations;

export const classOf = (name: BackupOperation) => (name === 'list' || name === 'prepare' ? 'query' : 'transfer');

const BACKUP_PARENT = { progressed: jobMethod<TransferProgress>() };

export const BACKUP_JOB: JobKind<{ operation: BackupOperation; call: TargetCall }, unknown, typeof BACKUP_PARENT> = {
  name: 'backup',
  parent: BACKUP_PARENT,
};
