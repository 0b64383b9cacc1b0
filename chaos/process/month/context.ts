/** What the parts of the month soak share. */
import { join } from 'node:path';
import type { CephCluster } from '../../ceph/cluster.ts';
import type { Cluster } from '../cluster.ts';
import type { AtEnd } from '../ending.ts';

export const UPGRADE_DAY = 3;
/** The day that begins with `cluster upgrade --finish`. */
export const FINISH_DAY = 4;
/** The day that begins with a switch to the standby and back. Its snapshots and backups are complete again by day 15. */
export const SWITCH_DAY = 5;

/** The size of each node's disk cache. The guests use more, so that the caches evict. */
export const DISK_CACHE_BYTES = 16 << 20;

export const diskCacheOf = ({ directory }: Month, node: string) => join(directory, `${node}.cache`);

export interface BackupSchedule {
  readonly name: string;
  /** A directory. */
  readonly target: string;
}

export interface Month {
  /** Three nodes, each with a front. */
  readonly cluster: Cluster;
  /** Three OSDs and a manager. */
  readonly ceph: CephCluster;
  /** The second site. It follows `diskBackups`. */
  readonly standby: Cluster;
  /** For the files of clients. It outlasts the site. */
  readonly directory: string;
  /** Covers some disks and the database, and runs during each day's fault. */
  readonly diskBackups: BackupSchedule;
  /** Covers the site, is encrypted, and runs each night. */
  readonly siteBackups: BackupSchedule;
  readonly seed: number;
  /** From 1 to `days`; 0 while the site is set up. */
  readonly day: number;
  /** 30, or fewer in a shortened run. */
  readonly days: number;
  /** The completed NBD requests of the small disks' guests. */
  readonly guestRequests: number;
  /** The data of the present disks and objects, by the model. Snapshots, versions and the trash do not count. */
  readonly liveBytes: number;
  /** Aborts when the soak is interrupted or has ended. */
  readonly signal: AbortSignal;
  readonly atEnd: AtEnd;
  readonly note: (line: string) => void;
  /** Adds to a count of the result, and returns its new value. */
  readonly count: (name: string, amount?: number) => number;
  /** Fails the soak, but lets the month continue. */
  readonly violation: (checker: string, message: string) => void;
}
