/**
 * How Node itself is run for daemons. V8 lets its young generation grow to 16 MiB a half, three halves of which stay
 * resident; a daemon that mostly waits needs none of that, and a data process puts its bytes outside the heap.
 * Measured: 115 instead of 185 MiB for an idle node.
 */
export const CONTROL_NODE_FLAGS: readonly string[] = ['--max-semi-space-size=2'];
/**
 * V8 also lets the old generation grow to four times what lives in it. Measured: 320 instead of 470 MiB beside a
 * million files.
 */
export const DATA_NODE_FLAGS: readonly string[] = ['--max-semi-space-size=4', '--heap-growing-percent=60'];
/**
 * The process that serves files keeps little and drops much, and no guest waits for it. Its garbage is collected in one
 * go, which takes a sixth less of all its processor time.
 */
export const OBJECT_NODE_FLAGS: readonly string[] = [
  '--max-semi-space-size=16',
  '--no-incremental-marking',
  '--no-parallel-scavenge',
];

/**
 * Of processes that move bytes. By default the C library gives the memory of large buffers back to the system as soon
 * as they are free, and each page of the next ones costs a fault. Measured: 250 instead of 200 MiB/s for reads through
 * another node.
 */
export const BYTES_ENVIRONMENT: Readonly<Record<string, string>> = {
  MALLOC_MMAP_THRESHOLD_: String(8 << 20),
  MALLOC_TRIM_THRESHOLD_: String(32 << 20),
};

/**
 * What a data process is started with, behind the standard descriptors and the channel to its parent: the way to its
 * control process, and NBD sockets.
 */
export const CONTROL_DESCRIPTOR = 4;
export const FIRST_NBD_DESCRIPTOR = 5;
