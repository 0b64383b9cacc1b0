/**
 * Writes a file back while it is being written. The kernel would keep gigabytes of dirty pages, so the disk would idle
 * during the copy, and the copy's final sync would take about as long again.
 */
import type { FileHandle } from 'node:fs/promises';
import { type Clock, pause } from '../base/index.ts';

/** The pause between two syncs. */
const INTERVAL_MS = 10;

/**
 * Syncs the file repeatedly until `writing` has settled. The caller must still sync it afterwards. A failed sync fails
 * the call, because the kernel reports a write-back error only once for each descriptor.
 */
export async function withWriteBack(
  file: Pick<FileHandle, 'datasync'>,
  clock: Clock,
  writing: Promise<void>,
): Promise<void> {
  const ended = new AbortController();
  const syncUntilEnded = async () => {
    while (!ended.signal.aborted) {
      await file.datasync();
      await pause(clock, INTERVAL_MS, ended.signal);
    }
  };
  for (const outcome of await Promise.allSettled([writing.finally(() => ended.abort()), syncUntilEnded()]))
    if (outcome.status === 'rejected') throw outcome.reason;
}
