/** What the parts of one restore share: its options, and its report. */
import type { IndexCaller } from '../calls.ts';
import type { ObjectKey } from '../core/keys.ts';
import type { AccessFilter } from './access.ts';

interface Counts {
  buckets: number;
  objects: number;
  versions: number;
  bytes: number;
}

type ReportList = 'conflicts' | 'lost' | 'changed' | 'unconfirmedLinks' | 'unconfirmedGrants';

/** Set in the restore of whole accounts from another cluster. */
export interface CopyOptions {
  /** The backed-up cluster. */
  readonly clusterId: string;
  /** The accounts whose objects are compared with the backup, also some that it lacks. */
  readonly comparedAccounts: readonly string[];
  /** Those of them that were restored from an earlier backup. */
  readonly outdatedAccounts: readonly string[];
  readonly replacesOlder: boolean;
}

export interface RestoreContext {
  readonly index: IndexCaller;
  readonly access: AccessFilter;
  readonly dryRun: boolean;
  readonly undelete: boolean;
  readonly copies: CopyOptions | undefined;
  /** A dry run must not create the index, which any call would. */
  readonly hasIndex: boolean;
  readonly totals: {
    readonly restored: Counts;
    readonly present: Counts;
    addedSettings: number;
    pausedBuckets: number;
  };
  report(list: ReportList, key: ObjectKey, problem: string): void;
  /** Whether the access that the account and its existing buckets lack counts as revoked. */
  keepsRevocations(account: string): boolean;
  /** Throws if the name has passed to another tenant. */
  confirmTenant(account: string): Promise<void>;
}
