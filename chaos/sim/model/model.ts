/** What the cluster must contain, according to the responses that clients have received. */
import type { VolumeId } from '../../../src/base/index.ts';
import type { VolumeRecord } from '../../../src/registry/index.ts';
import { TargetModel } from './backups/target.ts';
import type { Cells } from './cells.ts';
import type { MultipartUpload } from './multipart.ts';
import type { History } from './versions.ts';

/**
 * The content of a snapshot, or of a volume from its creation or last revert on. It lives in the store, so no loss of
 * the registry changes it.
 */
export interface Content {
  cells: Cells;
  /** The cells that the volume started with. Only the registry records where they are. */
  readonly initial: Cells;
  /** The cells with an acknowledged write in the volume's own log. */
  readonly written: Set<number>;
  /** The cells with an acknowledged write since the volume's last snapshot. */
  readonly unshared: Set<number>;
  /** The registry position of the first acknowledged write. From then on the registry must record the log. */
  loggedAt: number | null;
  /** The registry position of the last acknowledged write. */
  writtenAt?: number;
}

export interface Disk {
  readonly id: VolumeId;
  readonly kind: VolumeRecord['kind'];
  readonly originId: VolumeId | null;
  name: string;
  sizeBytes: number;
  labels: Readonly<Record<string, string>>;
  /** The key of its content: its own id, or that of the log that its last revert began. */
  logId: VolumeId;
  isProtected?: boolean;
}

export interface TrashedDisk {
  readonly disk: Disk;
  /** The simulated time before which it must not expire. */
  readonly keptUntilMs: number;
}

export interface StoredObject {
  readonly cells: Cells;
  readonly sizeBytes: number;
  /** Equal for objects with the same ETag. */
  readonly version: number;
  /** A metadata header that names the request that changed the object last. */
  readonly tag: number;
  readonly isSnapshotCopy: boolean;
}

export type Objects = ReadonlyMap<string, StoredObject>;

/** An account with a record in the object index. */
interface Account {
  /** The registry position at which the record was created. */
  readonly createdAt: number;
  /** A recovery went back to before that, so `account create` must take the name without `--reuse`. */
  readonly isLost: boolean;
}

class VersionsModel {
  /** Null until the container exists with versioning. */
  isEnabled: boolean | null = null;
  /** Several while the outcome of a failed request is unknown. */
  histories: readonly History[] = [[]];
  /** Every id that a listing has shown, which no later version may have. */
  readonly usedIds = new Set<string>();
}

export class Model {
  /** Volumes and snapshots. */
  disks = new Map<VolumeId, Disk>();
  trash = new Map<VolumeId, TrashedDisk>();
  retentionMs = 0;
  /** Includes removed and reverted disks, because an old registry can bring their records back. */
  readonly contents = new Map<VolumeId, Content>();
  /** The possible states of the container: several while the outcome of a failed request is unknown. */
  objects: readonly Objects[] = [new Map()];
  /** By schedule id: all snapshots that the schedule has taken, oldest first, with the names that it gave them. */
  readonly scheduledSnapshots = new Map<string, Map<VolumeId, string>>();
  /** The ids of the schedules whose retention was set since the last recovery. No other may prune. */
  readonly confirmedSchedules = new Set<string>();
  target = new TargetModel();
  hasContainer = false;
  readonly versions = new VersionsModel();
  upload: MultipartUpload | null = null;
  /** Key hashes by `ACCOUNT:USER`. */
  users = new Map<string, string>();
  /** The hashes of named keys by `ACCOUNT:USER:KEY`. */
  namedKeys = new Map<string, string>();
  tokenSecret: string | null = null;
  readonly accounts = new Map<string, Account>();
  /** A recovery had no registry backup in the store, and no user was removed and no account purged since. */
  mayHaveLostUsers = false;

  addDisk(disk: Omit<Disk, 'logId'>, cells: Cells): void {
    this.disks.set(disk.id, { ...disk, logId: disk.id });
    this.addContent(disk.id, cells);
  }

  addContent(logId: VolumeId, cells: Cells): void {
    this.contents.set(logId, { cells, initial: cells, written: new Set(), unshared: new Set(), loggedAt: null });
  }

  contentOf({ logId }: Pick<Disk, 'logId'>): Content {
    return this.contents.get(logId)!;
  }

  /** Includes those in the trash. */
  allDisks(): Disk[] {
    return [...this.disks.values(), ...Array.from(this.trash.values(), ({ disk }) => disk)];
  }

  ofKind(kind: Disk['kind']): Disk[] {
    return [...this.disks.values()].filter((disk) => disk.kind === kind);
  }
}
