/** Settling: makes the copy of a log durable in the background, after its takeover (`takeover.ts`). */

import { dirname } from 'node:path';
import { ArchipelagoError, forEachBounded, isSystemError, takeAll, type VolumeId } from '../../../base/index.ts';
import { volumeText } from '../../errors.ts';
import type { VolumeLog } from '../../store.ts';
import { HEADER, SETTLED, segmentOf, TEMPORARY, VOLUMES, volumePath } from '../layout.ts';
import { removeIfEmpty } from '../listing.ts';
import type { FileStoreParts } from '../parts.ts';
import { syncAndClose } from '../sync/pending-sync.ts';
import { closeFile, syncDirectory, syncFile, unlessGone } from '../system/durability.ts';
import { NotRunError } from '../system/syncfs-command.ts';
import { READ_ATTEMPTS } from './stored-logs.ts';

/**
 * The number of log files that are synced concurrently: half of libuv's default thread pool. The other half remains for
 * the first I/O of guests, which must open objects.
 */
const SETTLED_AT_ONCE = 2;

export interface UnsettledLog {
  readonly logDirectory: string;
  /** The paths of the logs that this one replaces. */
  readonly leftovers: readonly string[];
  /** The descriptors of the log's files by name, open since they were written. Null if the caller is not the owner. */
  readonly copies: ReadonlyMap<string, number> | null;
}

/**
 * Syncs the log's content, then the `settled` marker, then the parent directories, and only then removes the logs that
 * it replaces. Closes the descriptors in `copies`.
 */
export async function settle(parts: FileStoreParts, { logDirectory, leftovers, copies }: UnsettledLog): Promise<void> {
  const { files } = parts;
  const atOnce = Math.min(parts.syncParallelism, SETTLED_AT_ONCE);
  const open = [...(copies?.values() ?? [])];
  try {
    await forEachBounded(takeAll(open), atOnce, (fd) => syncAndClose(files, fd));
  } finally {
    for (const fd of open) await closeFile(files, fd);
  }
  const present = parts.mayBlock ? files.readdirSync(logDirectory) : await files.promises.readdir(logDirectory);
  if (!present.includes(SETTLED)) {
    const names = present.filter((name) => (name === HEADER || segmentOf(name) !== null) && !copies?.has(name));
    // This owner may have dropped journal segments meanwhile. A file server has no unsynced data.
    if (!parts.isShared)
      await forEachBounded(names, atOnce, (name) => unlessGone(syncFile(files, `${logDirectory}/${name}`)));
    await syncDirectory(files, logDirectory);
    if (copies === null) await expectWrittenBack(parts, logDirectory);
    await files.promises.writeFile(`${logDirectory}/${SETTLED}`, '', { mode: 0o600 });
    await syncDirectory(files, logDirectory);
  }
  await syncDirectory(files, dirname(logDirectory));
  await syncDirectory(files, `${parts.directory}/${VOLUMES}`);
  for (const path of leftovers) {
    await files.promises.rm(path, { recursive: true, force: true }).catch((error: unknown) => {
      parts.log.warn({ error, path }, 'removing a previous log failed; the next takeover retries');
    });
  }
}

/**
 * Removes a copy whose source still exists. It is renamed first, so that a crash cannot leave a partial log that looks
 * valid.
 */
export async function discardCopy({ files }: FileStoreParts, logDirectory: string): Promise<void> {
  const temporary = `${logDirectory}${TEMPORARY}`;
  // A later owner may have removed it.
  await unlessGone(files.promises.rename(logDirectory, temporary));
  await unlessGone(syncDirectory(files, dirname(logDirectory)));
  await files.promises.rm(temporary, { recursive: true, force: true });
  await removeIfEmpty(files, dirname(logDirectory));
}

/**
 * Verifies the log for a reader that is not the owner: the kernel may have reported a write-back error only to the
 * owner, which may have failed to record it. The page cache then still has the content, and only a sync of the file
 * system shows the error.
 */
async function expectWrittenBack(parts: FileStoreParts, path: string): Promise<void> {
  const { fileSystemSyncs, isShared } = parts;
  const syncing = isShared ? Promise.resolve() : fileSystemSyncs.cover(await parts.runLogTask('readFailures', path));
  const isSynced = await syncing.then(
    () => true,
    (error: unknown) =>
      error instanceof ArchipelagoError && !(error instanceof NotRunError) ? false : Promise.reject(error),
  );
  if (await parts.runLogTask('isWrittenBack', path, isSynced)) return;
  throw new ArchipelagoError('io-error', `write-back may have failed for part of ${path}`, {
    hint: 'opening the volume, as `archipelago volume check` does, copies its log again',
  });
}

/**
 * Returns a consistent and durable snapshot of the log from which the next owner would continue. Both its header and
 * the marker that supersedes all earlier logs are durable. Otherwise a power failure could bring back an older header,
 * whose map refers to objects that this one has dropped.
 */
export async function readLogDurably(parts: FileStoreParts, volume: VolumeId): Promise<VolumeLog | null> {
  const directory = volumePath(parts.directory, volume);
  for (let attempt = 0; attempt < READ_ATTEMPTS; attempt++) {
    try {
      const source = await parts.runLogTask('readNewestLog', directory);
      if (source === null) return null;
      const { header, segments, lost } = source;
      // No guest waits for this read, and its syncs would delay takeovers that guests do wait for.
      await parts.takeovers.whenIdle();
      // The owner may have died before settling the log, and there may have been no takeover since.
      await settle(parts, { logDirectory: source.path, leftovers: [], copies: null });
      await syncDirectory(parts.files, source.path);
      // A new owner may have copied the log before we read it. Its copy is then the valid log.
      if ((await parts.runLogTask('findNewestLog', directory))?.path === source.path)
        return {
          epoch: source.epoch,
          header,
          segments,
          ...(!source.isCached && { isCacheLost: true }),
          ...(lost && { lost }),
        };
    } catch (error) {
      const { path } = error as NodeJS.ErrnoException;
      if (!isSystemError(error, 'ENOENT'))
        throw ArchipelagoError.from(error, `reading the log of ${volumeText(volume)}`);
      if (path === directory) return null;
    }
  }
  throw new ArchipelagoError('unavailable', `cannot get a consistent read of ${directory}: its owners change too fast`);
}
