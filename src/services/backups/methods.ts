/** The RPC methods between a backup process and the control process that has started it. */
import type { VolumeView } from '../../api/admin.ts';
import type { BackupList, BackupRemoval, BackupVerification, CreatedBackup } from '../../api/backup-views.ts';
import type { TransferProgress } from '../../api/transfer-job.ts';
import type { BackupRequest } from '../../backup/create.ts';
import type { RemovalOptions } from '../../backup/remove.ts';
import type { RestoreRequest } from '../../backup/restore.ts';
import { ESSENTIAL } from '../../cluster/protocol.ts';
import { method, type None } from '../../rpc/index.ts';

export interface TargetReference {
  readonly location: string;
  /** If set, the location must hold the target with this id. */
  readonly id?: string;
}

/** The node for which a backup process works. */
export interface BackupNode {
  readonly name: string;
  readonly adminSocket: string;
  readonly credentialsFile: string;
}

export interface TargetCall {
  readonly node: BackupNode;
  readonly target: TargetReference;
}

const OPERATIONS = {
  /** Checks that the target is writable, and returns its id. Creates the target unless the call has an id. */
  prepare: method<TargetCall, string>(ESSENTIAL),
  list: method<TargetCall, BackupList>(ESSENTIAL),
  create: method<TargetCall & BackupRequest, CreatedBackup>(ESSENTIAL),
  verify: method<TargetCall & { ids: readonly string[] }, BackupVerification>(ESSENTIAL),
  remove: method<TargetCall & RemovalOptions & { ids: readonly string[] }, BackupRemoval>(ESSENTIAL),
  restore: method<TargetCall & RestoreRequest, VolumeView>(ESSENTIAL),
};

/** A process serves one operation. After the notice `abort`, the operation cleans up and fails. */
export const BACKUP_PROCESS = {
  name: 'the backup process',
  methods: { ...OPERATIONS, abort: method<None>(ESSENTIAL) },
};

export const BACKUP_PARENT = {
  name: 'the control process of this node',
  methods: {
    /** A notice. It also shows that the process is not stalled. */
    progressed: method<TransferProgress>(ESSENTIAL),
  },
};

export type BackupOperation = keyof typeof OPERATIONS;
export type BackupProcessMethods = typeof BACKUP_PROCESS.methods;
export type BackupParentMethods = typeof BACKUP_PARENT.methods;
