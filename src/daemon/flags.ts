/**
 * Node flags for daemons. V8 grows each semi-space to 16 MiB and keeps three resident. A mostly idle daemon needs none
 * of that, and a data process keeps its buffers off the heap. Measured: 115 instead of 185 MiB for an idle node.
 */
export const CONTROL_NODE_FLAGS: readonly string[] = ['--max-semi-space-size=2'];
/** The launcher's faster resolution of modules, which saves a child process a quarter of its start. */
const RESOLVE_QUICKLY = `--import=${new URL('../../bin/resolve.js', import.meta.url).href}`;
/** V8 also lets the old generation grow to four times its live size. */
export const DATA_NODE_FLAGS: readonly string[] = [
  RESOLVE_QUICKLY,
  '--max-semi-space-size=4',
  '--heap-growing-percent=60',
];
/**
 * A request runs hundreds of small functions once each. By default V8 optimizes them only after tens of thousands of
 * requests, which take an eighth more CPU time until then.
 */
const OPTIMIZE_EARLY = '--invocation-count-for-turbofan=700';
/** The index process retains the changes since the last checkpoint, and allocates much for each request. */
export const INDEX_NODE_FLAGS: readonly string[] = [
  RESOLVE_QUICKLY,
  '--max-semi-space-size=16',
  '--no-parallel-scavenge',
  OPTIMIZE_EARLY,
  '--heap-growing-percent=60',
];
/**
 * The object gateway retains little and allocates much. Incremental marking must stay on: without it, an old generation
 * that grows only by promotion is never collected.
 */
export const OBJECT_NODE_FLAGS: readonly string[] = [
  RESOLVE_QUICKLY,
  '--max-semi-space-size=16',
  '--no-parallel-scavenge',
  OPTIMIZE_EARLY,
  // The first full collection must come early, because V8 keeps the pages that it frees.
  '--initial-old-space-size=48',
  '--heap-growing-percent=60',
  // For `base/garbage.ts`.
  '--expose-gc',
];

/**
 * The environment of processes that move data. By default malloc returns large buffers to the kernel as soon as they
 * are freed, so each page of the next one faults. Measured: 250 instead of 200 MiB/s for forwarded reads.
 */
export const BYTES_ENVIRONMENT: Readonly<Record<string, string>> = {
  MALLOC_MMAP_THRESHOLD_: String(8 << 20),
  MALLOC_TRIM_THRESHOLD_: String(32 << 20),
};

/**
 * With libuv's default of four threads, one flush can occupy the whole pool, and the disk gets at most four requests.
 * An idle thread takes 15 KiB.
 */
export const DATA_ENVIRONMENT: Readonly<Record<string, string>> = { UV_THREADPOOL_SIZE: '16' };

/** Each upload occupies a thread until its block is on the disk, which merges concurrent flushes. */
export const OBJECT_ENVIRONMENT: Readonly<Record<string, string>> = { UV_THREADPOOL_SIZE: '16' };

/**
 * The descriptors that a data process inherits after stdio and the IPC channel to its parent: the socket to its control
 * process, then the NBD listening sockets.
 */
export const CONTROL_DESCRIPTOR = 4;
export const FIRST_NBD_DESCRIPTOR = 5;
/** The environment variable with the number of the store descriptor, if the front has passed one after those. */
export const STORE_DESCRIPTOR_VARIABLE = 'ARCHIPELAGO_STORE_DESCRIPTOR';
