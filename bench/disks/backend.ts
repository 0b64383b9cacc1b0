/** The interface that Archipelago and its peers implement for `bench/disks.ts`. */
import type { Target } from '../support/fio.ts';
import type { CacheControl } from './disk-cache.ts';

export interface Backend {
  /** The directory that holds the data of all disks. Null on Ceph. */
  readonly directory: string | null;
  create(sizeBytes: number): Promise<Disk>;
  /** Provides the disk over NBD, for I/O that is not measured. */
  withExport<Result>(disk: Disk, body: (uri: string) => Promise<Result>): Promise<Result>;
  /** Resolves when all acknowledged writes are in their final place, if the backend has a write log. */
  drain?(disk: Disk): Promise<void>;
}

/** Disks stay until the benchmark ends, because a removal would load the store during the next turn. */
export interface Disk {
  /** The volume name, image name or socket path by which an `Access` reaches the disk. */
  readonly name: string;
  snapshot(): Promise<Snapshot>;
}

export interface Snapshot {
  clone(): Promise<Disk>;
  remove(): Promise<void>;
}

/** One way to reach the disks of a backend. */
export interface Access {
  readonly backend: Backend;
  /** True if fio itself serves the disks, through a library. */
  readonly isInClient?: true;
  target(disk: Disk): Target;
  /** The NBD URI of the disk, unless fio serves it. */
  uri?(disk: Disk): string;
  /** The processes that serve the disk. */
  pids(disk: Disk): readonly number[];
  readonly diskCache?: CacheControl;
  /** Wraps each measured run. */
  around?<Result>(disk: Disk, body: () => Promise<Result>): Promise<Result>;
}

export function nbdTarget(uri: string): Target {
  return { name: uri, engine: ['--ioengine=nbd', `--uri=${uri}`] };
}
