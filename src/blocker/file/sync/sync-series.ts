/**
 * Syncs several objects of one volume in one task of libuv's thread pool, through the read helper (ADR 21). On a fast
 * disk, a task costs more than its sync. The task first starts the write-back of its files, so that their writes are in
 * flight together. Each file still gets its own `fdatasync`, and its own result.
 */
import type { FileStoreParts } from '../parts.ts';
import { syncError } from './sync-thread.ts';

const MAX_SERIES_LENGTH = 32;
/** Limits each phase of a task, so that a slow disk or large files do not keep its slot from other volumes. */
const TASK_LIMIT_US = 2000;

type SeriesParts = Pick<FileStoreParts, 'files' | 'pin' | 'syncParallelism' | 'syncSeries' | 'syncSlots'>;

interface SyncRequest {
  readonly fd: number;
  resolve(): void;
  reject(error: unknown): void;
}

/** Returns the number of objects in each series of a flush. A small flush gains more from concurrent tasks. */
export function seriesLength({ syncSeries, syncParallelism }: SeriesParts, objects: number): number {
  return syncSeries === undefined ? 1 : Math.min(MAX_SERIES_LENGTH, Math.ceil(objects / syncParallelism));
}

export class SyncSeries {
  private readonly parts: SeriesParts;
  /** The syncs that have not completed. A task is in flight or scheduled unless this is empty. */
  private readonly requests: SyncRequest[] = [];

  constructor(parts: SeriesParts) {
    this.parts = parts;
  }

  /** Like `syncData`. Calls in consecutive microtasks share a task. */
  sync(fd: number): Promise<void> {
    return new Promise((resolve, reject) => {
      if (this.requests.push({ fd, resolve, reject }) === 1) queueMicrotask(() => void this.drain());
    });
  }

  private async drain(): Promise<void> {
    const { parts, requests } = this;
    do {
      const errors = await parts.syncSlots.run(() => this.runTask());
      // Like any other sync, these complete only while the directory is in place.
      await parts.pin?.whenInPlace();
      for (const error of errors) {
        const { resolve, reject } = requests.shift()!;
        if (error === null) resolve();
        else reject(error);
      }
    } while (requests.length > 0);
  }

  /** Resolves to the errors of the first requests, with null for a success. Never rejects. */
  private runTask(): Promise<unknown[]> {
    const { files, syncSeries } = this.parts;
    const results = Int32Array.from(this.requests, ({ fd }) => fd);
    return new Promise((resolve) => {
      const completed = (count: number) =>
        resolve(Array.from(results.subarray(0, count), (result) => (result === 0 ? null : syncError(result))));
      if (syncSeries?.(results, TASK_LIMIT_US, completed) !== 0)
        files.fdatasync(results[0]!, (error) => resolve([error]));
    });
  }
}
