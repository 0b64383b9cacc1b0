/** The job that runs one operation on a backup target, and the method that the control process serves for it. */

import type { TargetAccess } from '../../api/backups/backups.ts';
import type { TransferProgress } from '../../api/client/transfer-job.ts';
import type { PlainConsent } from '../../backup/identity.ts';
import { type OperationName, operationOf, type RequestOf, type ResultOf } from '../../backup/operations.ts';
import type { Holdings, ObjectSearch } from '../../backup/site/holdings.ts';
import type { ComparisonRequest, RunComparison } from '../../backup/site/run-comparison.ts';
import type { PromotionMark } from '../../backup/standby-marks.ts';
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
  /** The exported key of the node's sealed files. It must be neither stored nor logged. */
  readonly sealingKey?: string | undefined;
}

export interface TargetCall {
  readonly node: BackupNode;
  readonly target: TargetReference;
}

/** The consent applies only with `isForBackups`. */
export interface Preparation extends PlainConsent {
  /** Compares the location with the cluster's records of it. */
  readonly isForBackups?: boolean;
  readonly mustExist?: boolean;
  /** A standby can follow a target that refuses its pins. */
  readonly mayBeFull?: boolean;
}

export interface PreparedTarget {
  readonly id: string;
  readonly isEncrypted: boolean;
  readonly warnings: string[];
}

export type BackupOperations = { [Name in OperationName]: { request: RequestOf<Name>; result: ResultOf<Name> } } & {
  /** Checks that the target is writable, and stores its key. Creates the target unless the call has an id. */
  prepare: { request: Preparation; result: PreparedTarget };
  listPromotions: { request: object; result: PromotionMark[] };
  compareRun: { request: ComparisonRequest; result: RunComparison };
  listHoldings: { request: { readonly clusterId: string | null }; result: Holdings };
  findMissingObjects: { request: ObjectSearch; result: number[] };
};

export type BackupOperation = keyof BackupOperations;

/** Returns false for the operations that only a node makes. */
const hasRoute = (name: BackupOperation): name is OperationName =>
  !['prepare', 'listPromotions', 'compareRun', 'listHoldings', 'findMissingObjects'].includes(name);

export const classOf = (name: BackupOperation) =>
  name === 'findMissingObjects' || (hasRoute(name) && operationOf(name).job) ? 'transfer' : 'query';

const BACKUP_PARENT = { progressed: jobMethod<TransferProgress>() };

export const BACKUP_JOB: JobKind<{ operation: BackupOperation; call: TargetCall }, unknown, typeof BACKUP_PARENT> = {
  name: 'backup',
  parent: BACKUP_PARENT,
};
