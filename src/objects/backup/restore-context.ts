/** What the parts of one restore share: its options, and its report. */
import type { IndexCaller } from '../calls.ts';
import type { ObjectKey } from '../core/keys.ts';
import type { CurrentManifests } from '../manifest-twins.ts';
import type { AccessFilter, CopyOptions } from './access.ts';

interface Counts {
  buckets: number;
  objects: number;
  versions: number;
  bytes: number;
}

type ReportList = 'conflicts' | 'lost' | 'changed' | 'unconfirmedLinks' | 'unconfirmedGrants';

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
  /** Returns the class to restore into, or null if the cluster lacks the recorded one. */
  chooseClass(recorded: string): string | null;
  /** Returns the large objects that the account had before the restore wrote its first one. */
  currentManifests(account: string): Promise<CurrentManifests>;
  report(list: ReportList, key: ObjectKey, problem: string): void;
  /** Whether the access that the account and its existing buckets lack counts as revoked. */
  keepsRevocations(account: string): boolean;
  /** Throws if the name has passed to another tenant. */
  confirmTenant(account: string): Promise<void>;
}
