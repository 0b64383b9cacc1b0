/** The job that runs one operation on a backup target, and the method that the control process serves for it. */

import type { Output } from '../../api/admin.ts';
import type { InitializedTarget, KeyChange } from '../../api/backup-targets.ts';
import type { BackupList, BackupRemoval, BackupVerification, CreatedBackup } from '../../api/backup-views.ts';
import type { TargetAccess } from '../../api/backups.ts';
import type { RestoredVolume } from '../../api/restore-views.ts';
import type { SiteBackup, SiteBackupRequest, SiteRestore, SiteRestoreRequest } from '../../api/site-backups.ts';
import type { TransferProgress } from '../../api/transfer-job.ts';
import type { BackupRequest } from '../../backup/create.ts';
import type { VolumeSelection } from '../../backup/identity.ts';
import type { GroupRestoreRequest, RestoreRequest } from '../../backup/restore.ts';
import { type JobKind, jobMethod } from '../../daemon/job/protocol.ts';

export interface TargetReference {
  readonly location: string;
  /** If set, the location must hold the target with this id. */
  readonly id?: string;
  /** True requires an encrypted target. False accepts a plain one even where a schedule has an encrypted one. */
  readonly encrypted?: boolean | undefined;
  /** The content of a key file, in base64. It must be neither stored nor logged. */
  readonly key?: string | undefined;
  readonly access?: TargetAccess;
}

/** The node for which a backup job works. */
export interface BackupNode {
  readonly name: string;
  readonly adminSocket: string;
  readonly credentialsFile: string;
  readonly keysDirectory: string;
}

export interface TargetCall {
  readonly node: BackupNode;
  readonly target: TargetReference;
}

export interface Preparation {
  /** The volumes to back up. Without them, the location is not compared with the cluster's records of it. */
  readonly volumes?: VolumeSelection;
  readonly mustExist?: boolean;
}

export interface PreparedTarget {
  readonly id: string;
  readonly isEncrypted: boolean;
  readonly warnings: string[];
}

export interface BackupOperations {
  init: { call: TargetCall; result: InitializedTarget };
  changeKey: { call: TargetCall & { newKeyFile: string }; result: KeyChange };
  /** Checks that the target is writable, and stores its key. Creates the target unless the call has an id. */
  prepare: { call: TargetCall & Preparation; result: PreparedTarget };
  list: { call: TargetCall; result: BackupList };
  create: { call: TargetCall & BackupRequest; result: CreatedBackup };
  verify: { call: TargetCall & { ids: readonly string[] }; result: BackupVerification };
  remove: { call: TargetCall & { ids: readonly string[] }; result: BackupRemoval };
  restore: { call: TargetCall & RestoreRequest; result: RestoredVolume };
  restoreGroup: { call: TargetCall & GroupRestoreRequest; result: RestoredVolume[] };
  createSite: { call: TargetCall & SiteBackupRequest; result: SiteBackup };
  listRuns: { call: TargetCall; result: Output<'listBackupRuns'> };
  restoreSite: { call: TargetCall & SiteRestoreRequest; result: SiteRestore };
}

export type BackupOperation = keyof BackupOperations;

const QUERIES: readonly BackupOperation[] = ['init', 'changeKey', 'list', 'listRuns', 'prepare'];

export const classOf = (name: BackupOperation) => (QUERIES.includes(name) ? 'query' : 'transfer');

const BACKUP_PARENT = { progressed: jobMethod<TransferProgress>() };

export const BACKUP_JOB: JobKind<{ operation: BackupOperation; call: TargetCall }, unknown, typeof BACKUP_PARENT> = {
  name: 'backup',
  parent: BACKUP_PARENT,
};
