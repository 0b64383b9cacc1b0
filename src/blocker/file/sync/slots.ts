/**
 * Bounds the syncs of objects and pages that a process has in flight. Each one occupies a thread of libuv's pool until
 * the disk has responded. Without the bound, a few flushes after scattered writes would delay the opens, large
 * transfers and journal syncs of all volumes.
 */

/** The size of libuv's thread pool unless the environment sets another. */
const DEFAULT_THREADS = 4;

/** One volume may use half of the pool, and all volumes together three quarters, but no less than the default pool. */
export function defaultSyncLimits(threads = Number(process.env['UV_THREADPOOL_SIZE']) || DEFAULT_THREADS): {
  readonly perVolume: number;
  readonly total: number;
} {
  const share = (part: number) => Math.max(DEFAULT_THREADS, Math.floor(threads * part));
  return { perVolume: share(1 / 2), total: share(3 / 4) };
}
