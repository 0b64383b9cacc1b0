/** The requests to back up and to restore objects. */
import type { AccessOptions, CopyOptions } from '../../objects/index.ts';
import type { Header } from '../manifest.ts';
import type { ChunkHashes } from '../table.ts';
import type { HeldName } from './missing-objects.ts';

export interface ObjectBackupRequest extends Pick<Header, 'run' | 'schedule'> {
  /** Parts whose data need not be read again, the newest run first. Missing and damaged ones are ignored. */
  readonly previous: readonly string[];
  /** The last step before a new part becomes visible. */
  confirmPart?(): Promise<void>;
  /** Smaller parts than those of `PART_WEIGHT`, for tests. */
  readonly partWeight?: number | undefined;
}

export interface RestoredAccount {
  /** The restore stops unless the name belongs to this tenant. Null skips the check. */
  readonly accountId: string | null;
  /** The keys, links and grants that the account and its existing buckets lack count as revoked, and do not return. */
  readonly keepsRevocations?: boolean | undefined;
}

/** A backup of the objects that is later than the restored one. */
export interface LaterObjects {
  readonly parts: readonly string[];
  /** The accounts that existed then, also those without any row. */
  readonly accounts: readonly string[];
}

export interface ObjectRestoreRequest extends Pick<AccessOptions, 'withRevokedAccess' | 'isUnrecorded'> {
  /** The parts of one run. If it was cut short, those of earlier runs may follow, for the keys that it lacks. */
  readonly parts: readonly string[];
  /** The accounts to restore, by name. */
  readonly accounts: ReadonlyMap<string, RestoredAccount>;
  /** Restores only this bucket, without the settings of its account. */
  readonly bucket?: { readonly name: string; readonly newName?: string | undefined } | undefined;
  /** Restores only this object of `bucket`: all its versions, or one of them as the current object. */
  readonly object?:
    | {
        readonly name: string;
        readonly newName?: string | undefined;
        readonly versionId?: string | undefined;
        /** The names are those of folders. An empty one is the top of its bucket. */
        readonly isRecursive?: boolean | undefined;
      }
    | undefined;
  /** Also restores temporary URL keys, public links, ACLs, shares, groups and the Allow statements of policies. */
  readonly withAccess: boolean;
  /** The accounts whose names still mean the same tenant. No other account gets access. */
  readonly trusted: ReadonlySet<string>;
  /** The users of trusted accounts, as `ACCOUNT:USER`, whose names have passed to others. */
  readonly replacedUsers?: ReadonlySet<string> | undefined;
  /** When the backup began. The links and temporary URL keys of an account that was reset since do not return. */
  readonly backupAtMs?: number | undefined;
  /** The accounts that were reset after the backup, according to a later one. */
  readonly resetAccounts?: readonly string[] | undefined;
  /** Newest first. Access that has ended in one does not return. */
  readonly laterBackups?: readonly LaterObjects[] | undefined;
  /** An object that a later delete marker hides returns as a new version. */
  readonly undelete?: boolean | undefined;
  readonly copies?: CopyOptions | undefined;
  /** The storage class of all restored buckets and objects, instead of the recorded ones. */
  readonly class?: string | undefined;
  readonly dryRun?: boolean | undefined;
  /**
   * Also restores the objects of a bucket whose settings are lost, and closes it until its owner sets a policy. Also
   * replaces and deletes older copies that no backup has.
   */
  readonly acceptLoss?: boolean | undefined;
  /** Returns the positions of the names whose versions no backup of the source has. Without it, none has them. */
  findMissing?(names: readonly HeldName[], readsData: boolean): Promise<readonly number[]>;
  /** Called once, after all other objects were restored, also without any disk. A dry run passes none. */
  restoreDisks(disks: readonly DiskObject[]): Promise<void>;
}

/** An object that was a copy of a snapshot. It is restored together with the volumes, whose blocks it may share. */
export interface DiskObject extends Pick<Header, 'size' | 'blockSize' | 'chunkSize' | 'snapshotRoot'> {
  /** `/ACCOUNT/BUCKET/NAME` in this cluster. */
  readonly path: string;
  /** Only the current version can be cloned by its path. */
  readonly isCurrent: boolean;
  /** The class that the object will record, into which its data must go. Absent for the default class. */
  readonly class?: string | undefined;
  /** The last chunk is padded with zeros to `chunkSize`. */
  readTable(): Promise<ChunkHashes>;
  /** Creates the object from a snapshot with its content. The snapshot may be removed afterwards. */
  attach(snapshotId: string): Promise<void>;
  /** Reports why the content could not be restored. */
  fail(problem: string): void;
}
