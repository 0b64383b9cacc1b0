/** The loads of `bench/disks.ts`, with their disks, peers and targets. */

export const MIB = 2 ** 20;
const GIB = 2 ** 30;

/**
 * The state of a disk when a turn starts. All turns share a `written`, `snapshotted` or `wide` disk, and each turn gets
 * its own disk in the other states.
 *
 * - `wide`: one page in each 4 MiB is written.
 * - `used-clone`: a clone that has received scattered writes.
 * - `fleet`: many clones of an image that no node has read.
 */
export type DiskState = 'written' | 'snapshotted' | 'wide' | 'new' | 'clone' | 'used-clone' | 'fleet';

/** `owner` is Archipelago itself, without forwarding. */
export type PeerName =
  | 'nbdkit'
  | 'qcow2'
  | 'librbd, no cache'
  | 'librbd, write-around cache'
  | 'librbd, write-back cache'
  | 'owner';

export interface Load {
  /** `GROUP/NAME`. */
  readonly name: string;
  readonly title: string;
  readonly store: 'file' | 'ceph';
  readonly state: DiskState;
  readonly sizeBytes: number;
  readonly fio: readonly string[];
  /** `timed` repeats for the length of a turn. `once` also ends when it has covered the disk. `whole` has no limit. */
  readonly length: 'timed' | 'once' | 'whole';
  /** The state of the page cache when a turn starts. */
  readonly pageCache?: 'warm' | 'cold';
  readonly isForwarded?: true;
  readonly peers: readonly PeerName[];
  /** The lowest acceptable ratio to the fastest peer. */
  readonly target: number | null;
  /** The lowest acceptable ratio to Archipelago's own rate on a disk without a snapshot. */
  readonly targetBeforeSnapshot?: number;
}

const io = (pattern: string, size: string, depth: number) => [`--rw=${pattern}`, `--bs=${size}`, `--iodepth=${depth}`];
const FINAL_FLUSH = '--end_fsync=1';
const EACH_FLUSHED = '--fsync=1';
const FIRST_WRITES = [...io('randwrite', '4k', 16), '--number_ios=1024', FINAL_FLUSH];

const FILE = {
  store: 'file',
  state: 'written',
  sizeBytes: 256 * MIB,
  length: 'timed',
  pageCache: 'warm',
  peers: ['nbdkit', 'qcow2'],
} as const;
/** nbdkit's file plugin has no clones. */
const FILE_CLONE = { ...FILE, state: 'clone', peers: ['qcow2'] } as const;
const FORWARDED = { ...FILE, isForwarded: true, peers: ['owner'] } as const;
/** Write-around is librbd's default policy. */
const CEPH = {
  store: 'ceph',
  state: 'written',
  sizeBytes: 768 * MIB,
  length: 'timed',
  peers: ['librbd, write-around cache'],
} as const;
const CEPH_WRITE = { ...CEPH, peers: ['librbd, write-around cache', 'librbd, write-back cache'] } as const;

export const LOADS: readonly Load[] = [
  { ...FILE, name: 'file/read', title: '4 KiB random read, cached', fio: io('randread', '4k', 16), target: 1.2 },
  {
    ...FILE,
    name: 'file/cold-read',
    title: '4 KiB random read, cold',
    fio: io('randread', '4k', 32),
    length: 'once',
    pageCache: 'cold',
    target: 0.9,
  },
  {
    ...FILE_CLONE,
    name: 'file/clone-read',
    title: '4 KiB random read of a clone',
    fio: io('randread', '4k', 16),
    target: 1,
  },
  {
    ...FILE_CLONE,
    name: 'file/used-clone-read',
    title: '4 KiB random read of a clone with scattered writes',
    state: 'used-clone',
    fio: io('randread', '4k', 16),
    target: 1,
  },
  { ...FILE, name: 'file/write', title: '4 KiB random write, small volume', fio: io('randwrite', '4k', 16), target: 1 },
  {
    ...FILE,
    name: 'file/new-write',
    title: '4 KiB random write, new volume',
    state: 'new',
    sizeBytes: 2 * GIB,
    fio: [...io('randwrite', '4k', 16), FINAL_FLUSH],
    target: 0.7,
  },
  {
    ...FILE,
    name: 'file/wide-write',
    title: '4 KiB random write, wide',
    state: 'wide',
    sizeBytes: 16 * GIB,
    fio: [...io('randwrite', '4k', 16), '--blockalign=4m', '--norandommap'],
    target: 0.6,
  },
  {
    ...FILE,
    name: 'file/flush',
    title: '4 KiB write + flush',
    fio: [...io('write', '4k', 1), EACH_FLUSHED],
    target: 0.85,
  },
  {
    ...FILE_CLONE,
    name: 'file/clone-flush',
    title: '4 KiB write + flush to a clone',
    fio: [...io('randwrite', '4k', 1), EACH_FLUSHED],
    target: 1,
  },
  { ...FORWARDED, name: 'forwarded/read', title: '4 KiB random read', fio: io('randread', '4k', 16), target: 0.25 },
  {
    ...FORWARDED,
    name: 'forwarded/large-read',
    title: '1 MiB sequential read',
    fio: io('read', '1m', 8),
    target: 0.15,
  },
  { ...FORWARDED, name: 'forwarded/write', title: '4 KiB random write', fio: io('randwrite', '4k', 16), target: null },
  {
    ...CEPH,
    name: 'ceph/snapshot-read',
    title: '4 KiB random read after a snapshot',
    state: 'snapshotted',
    fio: io('randread', '4k', 16),
    target: 0.7,
    targetBeforeSnapshot: 0.9,
  },
  { ...CEPH, name: 'ceph/large-read', title: '1 MiB sequential read', fio: io('read', '1m', 8), target: 0.9 },
  {
    ...CEPH,
    name: 'ceph/snapshot-large-read',
    title: '1 MiB sequential read after a snapshot',
    state: 'snapshotted',
    fio: io('read', '1m', 8),
    target: 0.9,
  },
  {
    ...CEPH_WRITE,
    name: 'ceph/large-write',
    title: '1 MiB sequential write',
    fio: [...io('write', '1m', 8), FINAL_FLUSH],
    target: 0.9,
  },
  {
    ...CEPH_WRITE,
    name: 'ceph/flush',
    title: '4 KiB write + flush',
    fio: [...io('write', '4k', 1), EACH_FLUSHED],
    target: 0.95,
  },
  {
    ...CEPH_WRITE,
    name: 'ceph/new-write',
    title: 'First 4 KiB writes to a new volume',
    state: 'new',
    sizeBytes: 2 * GIB,
    fio: FIRST_WRITES,
    length: 'whole',
    target: 0.8,
  },
  {
    ...CEPH_WRITE,
    name: 'ceph/clone-write',
    title: 'First 4 KiB writes to a clone',
    state: 'clone',
    fio: [...FIRST_WRITES, '--size=128m'],
    length: 'whole',
    target: 1.2,
  },
  {
    ...CEPH_WRITE,
    name: 'ceph/clone-sequential',
    title: '64 KiB sequential writes to a clone',
    state: 'clone',
    fio: [...io('write', '64k', 16), FINAL_FLUSH],
    length: 'once',
    target: 0.6,
  },
  {
    ...CEPH,
    name: 'ceph/boot',
    title: '50 clones boot: each reads the same 32 MiB in 64 KiB requests',
    state: 'fleet',
    sizeBytes: 32 * MIB,
    fio: io('read', '64k', 4),
    length: 'whole',
    target: 3,
  },
  {
    ...CEPH,
    name: 'ceph/overwrite',
    title: '4 KiB sequential overwrites',
    fio: [...io('write', '4k', 16), FINAL_FLUSH],
    peers: ['librbd, no cache'],
    target: 0.8,
  },
];
