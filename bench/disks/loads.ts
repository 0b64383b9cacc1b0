/** The loads of `bench/disks.ts`, with their disks, peers and targets. */

export const MIB = 2 ** 20;
const GIB = 2 ** 30;

/**
 * The state of a disk when a turn starts. Each turn gets its own `new`, `clone`, `used-clone` or `fleet` disk, and all
 * turns share a disk in the other states.
 *
 * - `neighbor`: a second `written` disk.
 * - `four`: the `written` disk and three more, with a guest on each.
 * - `aged`: written in full, and then aged by `AGING`.
 * - `wide`: one page in each 4 MiB is written.
 * - `used-clone`: a clone that has received scattered writes.
 * - `fleet`: many clones of an image that no node has read.
 */
export type DiskState =
  | 'written'
  | 'neighbor'
  | 'four'
  | 'aged'
  | 'snapshotted'
  | 'wide'
  | 'new'
  | 'clone'
  | 'used-clone'
  | 'fleet';

/** The titles of the peers, by their name in `--peers`. */
export const PEERS = {
  nbdkit: 'nbdkit',
  qcow2: 'qcow2',
  librbd: 'librbd, no cache',
  'librbd-writearound': 'librbd, write-around cache',
  'librbd-writeback': 'librbd, write-back cache',
  qsd: 'qemu-storage-daemon, no cache',
  'qsd-writeback': 'qemu-storage-daemon, write-back cache',
};
export type PeerName = keyof typeof PEERS;

/**
 * In `ceph-uncached` the block cache has 1 MiB, so that a small volume behaves like one that exceeds the cache. Its
 * OSD can add latency. `disk-cache` adds a disk cache to that, and `faulty-cache` one whose disk can stall.
 *
 * `replicated` has three OSDs, which can add latency, and three replicas. In `erasure-coded`, the block objects and the
 * data of RBD images are in a 2+1 pool instead.
 */
export type FixtureKind =
  | 'file'
  | 'ceph'
  | 'ceph-uncached'
  | 'disk-cache'
  | 'faulty-cache'
  | 'replicated'
  | 'erasure-coded';

export const DISK_CACHE_BYTES = 160 * MIB;

/**
 * The state of the disk cache when a turn starts. All but `cold` begin with a warm cache. In `rewritten`, a neighbor
 * has then overwritten its own disk with ten times the cache's size.
 */
export type CacheState =
  | 'cold'
  | 'warm'
  | 'rewritten'
  | 'snapshotted'
  | 'restarted'
  | 'corrupted'
  | 'deleted'
  | 'stalled';

export interface NamedLoad {
  /** `GROUP/NAME`. */
  readonly name: string;
  readonly title: string;
}

interface TimedLoad extends NamedLoad {
  readonly fixture: FixtureKind;
  /** The delay of each request to the OSD. */
  readonly latencyMs?: number;
  /** True if each turn starts with another snapshot. */
  readonly takesSnapshot?: true;
  /** True if the load runs at another node than the owner. The same load at the owner is its peer. */
  readonly isForwarded?: true;
  /** True if Archipelago's side writes to a mapped volume, through the host's page cache. */
  readonly isMapped?: true;
  readonly peers: readonly PeerName[];
  /** Further peers, which have no target. */
  readonly references?: readonly PeerName[];
  /** The lowest acceptable ratio to the fastest peer. */
  readonly target: number | null;
  /** True if the ratios are those of p99 latencies, so that the target is an upper limit. */
  readonly comparesLatency?: true;
  /** The lowest acceptable ratio to another checkout, if it is not the default. */
  readonly checkoutTarget?: number;
  /** True if a turn starts with an empty write log, and its rate and costs include the complete write-home. */
  readonly includesDrain?: true;
  /** Multiply the length of a turn, by the role of a side. Another checkout is a reference. */
  readonly turnFactors?: { readonly ours?: number; readonly peer?: number; readonly reference?: number };
  /** The length of the unmeasured turn, if it is not the default. */
  readonly warmUpSeconds?: number;
}

export interface FioLoad extends TimedLoad {
  readonly state: DiskState;
  readonly sizeBytes: number;
  readonly fio: readonly string[];
  /** The concurrent load of another guest, on another disk. */
  readonly stream?: readonly string[];
  /** `timed` repeats for the length of a turn. `once` also ends when it has covered the disk. `whole` has no limit. */
  readonly length: 'timed' | 'once' | 'whole';
  /** The state of the page cache when a turn starts. */
  readonly pageCache?: 'warm' | 'cold';
  /** The lowest acceptable ratio to Archipelago's own rate on a disk without a snapshot. */
  readonly freshTarget?: number;
  readonly diskCache?: CacheState;
  /** Further options for the random reads that warm the disk cache. By default they cover the disk once. */
  readonly warming?: readonly string[];
  /** The lowest acceptable ratio to Archipelago's own rate without a disk cache. */
  readonly uncachedTarget?: number;
}

export interface DatabaseLoad extends TimedLoad {
  /** Converts the length of a turn into a fixed amount of work. */
  readonly transactionsPerSecond: number;
}

export type Load = FioLoad | DatabaseLoad;

/** A series of snapshots, each followed by random 4 KiB writes. */
export interface Aging {
  readonly sizeBytes: number;
  readonly snapshots: number;
  readonly keptSnapshots: number;
  readonly writesPerSnapshot: number;
}

export interface SpaceLoad extends NamedLoad, Aging {
  readonly store: 'file' | 'ceph';
  readonly state: DiskState;
  /** The most space that the disk may gain. */
  readonly limitBytes?: number;
}

export const AGING: Aging = { sizeBytes: 128 * MIB, snapshots: 30, keptSnapshots: 30, writesPerSnapshot: 64 };

export const io = (pattern: string, size: string, depth: number) => [
  `--rw=${pattern}`,
  `--bs=${size}`,
  `--iodepth=${depth}`,
];
export const FINAL_FLUSH = '--end_fsync=1';
export const EACH_FLUSHED = '--fsync=1';
const FIRST_WRITES = [...io('randwrite', '4k', 16), '--number_ios=1024', FINAL_FLUSH];

const FILE = {
  fixture: 'file',
  state: 'written',
  sizeBytes: 256 * MIB,
  length: 'timed',
  pageCache: 'warm',
  peers: ['nbdkit', 'qcow2'],
} as const;
/** nbdkit's file plugin has no clones. */
const FILE_CLONE = { ...FILE, state: 'clone', peers: ['qcow2'] } as const;
const FORWARDED = { ...FILE, isForwarded: true, peers: [] } as const;
/** Write-around is librbd's default policy. */
const CEPH = {
  fixture: 'ceph',
  state: 'written',
  sizeBytes: 768 * MIB,
  length: 'timed',
  peers: ['librbd-writearound'],
} as const;
const CEPH_WRITE = { ...CEPH, peers: ['librbd-writearound', 'librbd-writeback'] } as const;
const PLAIN = { ...CEPH, peers: ['qsd'], references: ['librbd', 'librbd-writearound'], target: 1 } as const;
const UNCACHED = {
  ...CEPH,
  fixture: 'ceph-uncached',
  sizeBytes: AGING.sizeBytes,
  peers: ['librbd'],
  references: ['librbd-writearound'],
} as const;
const NEIGHBOR = { ...UNCACHED, fio: io('randread', '4k', 1), comparesLatency: true, target: 2 } as const;
const AGED = { ...UNCACHED, state: 'aged' } as const;
const CACHED = {
  ...UNCACHED,
  fixture: 'disk-cache',
  latencyMs: 1,
  diskCache: 'warm',
  fio: io('randread', '4k', 1),
  peers: ['librbd', 'librbd-writearound'],
  references: [],
} as const;
/** With a center, every run of fio has the same hot blocks. */
const ZIPF = '--random_distribution=zipf:0.99:0.5';
const CACHED_ZIPF = {
  ...CACHED,
  sizeBytes: 4 * DISK_CACHE_BYTES,
  warming: [ZIPF, `--io_size=${6 * DISK_CACHE_BYTES}`],
  target: 1.5,
} as const;
const AGAINST_UNCACHED = { ...CACHED, diskCache: 'cold', target: null, uncachedTarget: 0.9 } as const;
const FAULTY_CACHE = {
  ...AGAINST_UNCACHED,
  fixture: 'faulty-cache',
  sizeBytes: 32 * MIB,
  peers: [],
  uncachedTarget: 0.8,
} as const;
const PGBENCH = {
  fixture: 'ceph-uncached',
  latencyMs: 1,
  transactionsPerSecond: 500,
  peers: ['qsd'],
  references: ['qsd-writeback'],
} as const;
/** These loads share their request path, so each needs little warm-up. */
const LOG = { fixture: 'replicated', includesDrain: true, warmUpSeconds: 0.5, checkoutTarget: 0.95 } as const;
const RANDOM_WRITES = io('randwrite', '4k', 16);
/** A turn must fill the overlay of 32 MiB several times. The other sides have none, and reach their rate at once. */
const LOG_GAIN = {
  ...CEPH,
  ...LOG,
  fio: RANDOM_WRITES,
  peers: ['librbd'],
  turnFactors: { ours: 4, peer: 1.5 },
  target: 2,
} as const;
/** These loads must only keep the rate of another checkout. */
const LOG_PARITY = { ...CEPH, ...LOG, peers: ['librbd'], turnFactors: { peer: 0.5 }, target: null } as const;
const LOG_WIDE = { ...LOG_PARITY, state: 'wide', sizeBytes: 32 * GIB } as const;

/** On a shared disk, reads must come before the writes that fragment it, and snapshots last. */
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
    ...FILE,
    name: 'file/cold-large-read',
    title: '1 MiB sequential read, cold, depth 4',
    fio: io('read', '1m', 4),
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
    target: 0.8,
  },
  {
    ...FILE,
    name: 'file/new-burst',
    title: 'The first 2,048 of those',
    state: 'new',
    sizeBytes: 2 * GIB,
    fio: [...io('randwrite', '4k', 16), '--number_ios=2048', FINAL_FLUSH],
    length: 'whole',
    target: 0.9,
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
    name: 'file/wide-burst',
    title: '1,024 of those, each in another block, and a flush',
    state: 'wide',
    sizeBytes: 16 * GIB,
    // fio's random map has an entry for each 4 KiB, so only a stride keeps it from repeating a block.
    fio: [...io('write:16380k', '4k', 16), '--number_ios=1024', FINAL_FLUSH],
    length: 'whole',
    target: 0.7,
  },
  {
    ...FILE,
    name: 'file/flush',
    title: '4 KiB write + flush',
    fio: [...io('write', '4k', 1), EACH_FLUSHED],
    target: 0.9,
  },
  {
    ...FILE_CLONE,
    name: 'file/clone-flush',
    title: '4 KiB write + flush to a clone',
    fio: [...io('randwrite', '4k', 1), EACH_FLUSHED],
    target: 1,
  },
  {
    ...FILE_CLONE,
    name: 'file/clone-burst',
    title: 'The first 200 of those',
    fio: [...io('randwrite', '4k', 1), EACH_FLUSHED, '--number_ios=200'],
    length: 'whole',
    target: 0.7,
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
    freshTarget: 0.9,
  },
  {
    ...CEPH,
    name: 'ceph/snapshot-large-read',
    title: '1 MiB sequential read after a snapshot',
    state: 'snapshotted',
    fio: io('read', '1m', 8),
    target: 0.9,
  },
  { ...PLAIN, name: 'plain/single-read', title: '4 KiB random read, depth 1', fio: io('randread', '4k', 1) },
  { ...PLAIN, name: 'plain/read', title: '4 KiB random read', fio: io('randread', '4k', 16) },
  { ...PLAIN, name: 'plain/large-read', title: '1 MiB sequential read', fio: io('read', '1m', 8) },
  { ...PLAIN, name: 'plain/large-write', title: '1 MiB sequential write', fio: [...io('write', '1m', 8), FINAL_FLUSH] },
  { ...PLAIN, name: 'plain/flush', title: '4 KiB write + flush', fio: [...io('write', '4k', 1), EACH_FLUSHED] },
  { ...PLAIN, name: 'plain/write', title: '4 KiB random write', fio: [...io('randwrite', '4k', 16), FINAL_FLUSH] },
  {
    ...CEPH_WRITE,
    name: 'ceph/new-write',
    title: 'First 4 KiB writes to a new volume',
    state: 'new',
    sizeBytes: 2 * GIB,
    fio: FIRST_WRITES,
    length: 'whole',
    references: ['librbd'],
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
    peers: ['librbd', 'librbd-writearound'],
    target: 0.8,
  },
  {
    ...CEPH,
    name: 'ceph/page-cache',
    title: "4 KiB sequential overwrites through the host's page cache",
    isMapped: true,
    // A timed turn would overwrite pages that are still dirty, which the store receives only once.
    sizeBytes: 256 * MIB,
    length: 'whole',
    fio: [...io('write', '4k', 16), FINAL_FLUSH],
    references: ['librbd-writeback'],
    target: 1,
  },
  {
    ...UNCACHED,
    name: 'latency/single-read',
    title: '4 KiB random read, depth 1, +1 ms',
    latencyMs: 1,
    fio: io('randread', '4k', 1),
    target: null,
  },
  {
    ...UNCACHED,
    name: 'latency/sequential-read',
    title: '128 KiB sequential read, depth 2, +1 ms',
    latencyMs: 1,
    fio: io('read', '128k', 2),
    target: 2,
  },
  {
    ...NEIGHBOR,
    name: 'neighbor/read',
    title: 'p99 latency of 4 KiB reads while a neighbor streams reads',
    stream: io('read', '1m', 16),
  },
  {
    ...NEIGHBOR,
    name: 'neighbor/write',
    title: 'p99 latency of 4 KiB reads while a neighbor streams writes',
    stream: io('write', '1m', 16),
  },
  { ...AGED, name: 'aged/large-read', title: '1 MiB sequential read', fio: io('read', '1m', 8), target: 0.7 },
  {
    ...AGED,
    name: 'aged/read',
    title: '4 KiB random read',
    fio: io('randread', '4k', 16),
    target: null,
    freshTarget: 0.9,
  },
  {
    ...AGED,
    name: 'aged/write',
    title: '4 KiB random writes after another snapshot',
    takesSnapshot: true,
    fio: [...io('randwrite', '4k', 4), `--number_ios=${AGING.writesPerSnapshot}`, FINAL_FLUSH],
    length: 'whole',
    target: 0.7,
  },
  { ...CACHED, name: 'cache/single-read', title: 'Warm 4 KiB random read, depth 1', target: 5 },
  {
    ...CACHED,
    name: 'cache/read',
    title: 'Warm 4 KiB random read, depth 16',
    fio: io('randread', '4k', 16),
    target: 3,
  },
  { ...CACHED, name: 'cache/aged-single-read', title: 'Warm, aged volume, depth 1', state: 'aged', target: 5 },
  {
    ...CACHED,
    name: 'cache/aged-read',
    title: 'Warm, aged volume, depth 16',
    state: 'aged',
    fio: io('randread', '4k', 16),
    target: 3,
  },
  {
    ...CACHED_ZIPF,
    name: 'cache/single-zipf',
    title: 'Zipf over 4 times the cache, 10 % writes, depth 1',
    fio: [...io('randrw', '4k', 1), '--rwmixwrite=10', ZIPF],
  },
  {
    ...CACHED_ZIPF,
    name: 'cache/zipf',
    title: 'The same at depth 16',
    fio: [...io('randrw', '4k', 16), '--rwmixwrite=10', ZIPF],
  },
  {
    ...CACHED,
    name: 'cache/beside-writer',
    title: "One pass after a neighbor has written ten times the cache's size",
    fio: io('randread', '4k', 16),
    length: 'once',
    diskCache: 'rewritten',
    peers: [],
    target: null,
  },
  { ...AGAINST_UNCACHED, name: 'cache/cold-single-read', title: 'Cold 4 KiB random read, depth 1', length: 'once' },
  {
    ...AGAINST_UNCACHED,
    name: 'cache/cold-read',
    title: 'Cold 4 KiB random read, depth 16',
    fio: io('randread', '4k', 16),
    length: 'once',
  },
  {
    ...AGAINST_UNCACHED,
    name: 'cache/cold-large-read',
    title: 'Cold 1 MiB sequential read',
    fio: io('read', '1m', 8),
    length: 'once',
  },
  { ...AGAINST_UNCACHED, name: 'cache/write', title: '4 KiB random write', fio: io('randwrite', '4k', 16) },
  {
    ...CACHED,
    name: 'cache/snapshot',
    title: 'Warm, after a snapshot, depth 1',
    diskCache: 'snapshotted',
    peers: [],
    target: null,
  },
  {
    ...CACHED,
    name: 'cache/restart',
    title: 'Warm, immutable data after SIGKILL, depth 1',
    state: 'snapshotted',
    diskCache: 'restarted',
    peers: [],
    target: null,
  },
  { ...FAULTY_CACHE, name: 'cache/corrupted', title: 'All cache files are overwritten', diskCache: 'corrupted' },
  { ...FAULTY_CACHE, name: 'cache/deleted', title: 'The cache directory is deleted', diskCache: 'deleted' },
  { ...FAULTY_CACHE, name: 'cache/stalled', title: 'The cache disk does not respond', diskCache: 'stalled' },
  { ...PGBENCH, name: 'pgbench/steady', title: 'pgbench, +1 ms', target: 0.95 },
  {
    ...PGBENCH,
    name: 'pgbench/snapshot',
    title: 'pgbench just after a snapshot, +1 ms',
    takesSnapshot: true,
    target: 0.9,
  },
  { ...LOG_GAIN, name: 'log/random', title: '4 KiB random writes over 768 MiB, depth 16' },
  {
    ...LOG_GAIN,
    name: 'log/four',
    title: 'Four such guests',
    state: 'four',
    turnFactors: { ours: 7, peer: 1.5 },
  },
  {
    ...LOG_GAIN,
    name: 'log/flush',
    title: 'Eight 4 KiB random writes and a flush',
    // fio submits the flush with the writes, and waits for all nine.
    fio: [...io('randwrite', '4k', 9), '--fsync=8', '--iodepth_batch_submit=9', '--iodepth_batch_complete_min=9'],
  },
  { ...LOG_PARITY, name: 'log/single', title: '4 KiB random overwrites, depth 1', fio: io('randwrite', '4k', 1) },
  { ...LOG_PARITY, name: 'log/sequential', title: '4 KiB sequential overwrites, depth 16', fio: io('write', '4k', 16) },
  { ...LOG_PARITY, name: 'log/large', title: '1 MiB sequential overwrites, depth 8', fio: io('write', '1m', 8) },
  {
    ...LOG_PARITY,
    name: 'log/mixed',
    title: '4 KiB random reads and writes, half each, depth 16',
    fio: io('randrw', '4k', 16),
  },
  {
    ...LOG_PARITY,
    name: 'log/spare',
    title: '4 KiB random writes, depth 16, on OSDs with spare capacity: +10 ms',
    latencyMs: 10,
    fio: RANDOM_WRITES,
    // The drain takes the same round trips after a short turn as after a long one.
    turnFactors: { ours: 5 },
  },
  {
    ...LOG_WIDE,
    name: 'log/wide-overwrite',
    title: '4 KiB overwrites of one page in each 4 MiB of 32 GiB, depth 16',
    fio: [...RANDOM_WRITES, '--blockalign=4m', '--norandommap'],
  },
  { ...LOG_WIDE, name: 'log/wide', title: '4 KiB random writes over a sparse 32 GiB, depth 16', fio: RANDOM_WRITES },
  {
    ...PGBENCH,
    ...LOG,
    name: 'log/pgbench',
    title: 'pgbench, transactions per second, +1 ms',
    transactionsPerSecond: 300,
    references: [],
    target: null,
  },
  {
    ...LOG_GAIN,
    name: 'log/single-snapshot',
    title: '4 KiB random writes after a snapshot, depth 1',
    takesSnapshot: true,
    fio: io('randwrite', '4k', 1),
    // The cost of a write falls with the time since the snapshot, so all sides must have the same time.
    turnFactors: {},
    target: 1.3,
  },
  {
    ...LOG_GAIN,
    name: 'log/snapshot',
    title: '4 KiB random writes after a snapshot, depth 16',
    takesSnapshot: true,
    turnFactors: { ours: 3.5, peer: 3.5, reference: 3.5 },
  },
  {
    ...LOG_GAIN,
    name: 'log/erasure-coded',
    title: '4 KiB random writes with erasure coding 2+1, depth 16',
    fixture: 'erasure-coded',
    target: 2.5,
  },
];

const SCHEDULES = [
  { name: 'aged', title: '30 snapshots of 128 MiB, with 64 writes after each', limitBytes: 32 * MIB },
  { name: 'light', title: '30 snapshots of 128 MiB, with 6 writes after each', writesPerSnapshot: 6 },
  { name: 'rotated', title: '300 snapshots of 128 MiB, of which 24 are kept', snapshots: 300, keptSnapshots: 24 },
  { name: 'wide', title: '30 snapshots of 64 GiB, with 64 writes after each', state: 'wide', sizeBytes: 64 * GIB },
] as const;

export const SPACE_LOADS = (['file', 'ceph'] as const).flatMap((store) =>
  SCHEDULES.map(
    (each): SpaceLoad => ({ ...AGING, store, state: 'written', ...each, name: `space/${store}/${each.name}` }),
  ),
);

/** `pick` names a load or a group. */
export function findLoads<Found extends NamedLoad>(all: readonly Found[], pick: string): Found[] {
  const loads = all.filter(({ name }) => name === pick || name.startsWith(`${pick}/`));
  if (loads.length === 0) throw new Error(`no load '${pick}'; the loads are ${all.map(({ name }) => name).join(', ')}`);
  return loads;
}
