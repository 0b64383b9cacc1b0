/** Making the copy of a log durable, behind its takeover (`takeover.ts`). */

import { dirname } from 'node:path';
import { ArchipelagoError, forEachBounded, takeAll, type VolumeId } from '../../base/index.ts';
import { volumeText } from '../answers.ts';
import type { VolumeLog } from '../store.ts';
import { closeFile, syncDirectory, syncFile, unlessGone } from './durability.ts';
import type { FileSystem } from './file-system.ts';
import { HEADER, SETTLED, segmentOf, TEMPORARY, VOLUMES, volumePath } from './layout.ts';
import { removeIfEmpty } from './listing.ts';
import { LOST } from './lost-writes.ts';
import type { FileStoreParts } from './parts.ts';
import { syncAndClose } from './pending-sync.ts';
import { findLogs, isIntact, READ_ATTEMPTS, readLog, readLost } from './stored-logs.ts';

/**
 * How many files of a log are synced at a time: half of libuv's pool, by default. In the other half guests' first I/O
 * opens its objects.
 */
const SETTLED_AT_ONCE = 2;

export interface UnsettledLog {
  readonly logDirectory: string;
  /** Paths of what it replaces. */
  readonly leftovers: readonly string[];
  /** Descriptors of its files, by name, which are open since they were written; null for who is not its owner. */
  readonly copies: ReadonlyMap<string, number> | null;
}

/**
 * First the content, then the word that it is complete, then the way to it, and only then the removal of what it
 * replaces. Closes the copies.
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
  if (!files.readdirSync(logDirectory).includes(SETTLED)) {
    const names = files
      .readdirSync(logDirectory)
      .filter((name) => (name === HEADER || segmentOf(name) !== null) && !copies?.has(name));
    // Our own journal may have been dropped meanwhile.
    await forEachBounded(names, atOnce, (name) => unlessGone(syncFile(files, `${logDirectory}/${name}`)));
    await syncDirectory(files, logDirectory);
    if (copies === null) expectIntact(files, logDirectory);
    await files.promises.writeFile(`${logDirectory}/${SETTLED}`, '', { mode: 0o600 });
    await syncDirectory(files, logDirectory);
  }
  await syncDirectory(files, dirname(logDirectory));
  await syncDirectory(files, `${parts.directory}/${VOLUMES}`);
  for (const path of leftovers) {
    await files.promises.rm(path, { recursive: true, force: true }).catch((error: unknown) => {
      parts.log.warn({ error, path }, 'removing a former log failed; the next takeover tries again');
    });
  }
}

/**
 * Removes a copy whose source still exists. The rename comes first, so that no crash leaves a part of it that counts.
 */
export async function discardCopy({ files }: FileStoreParts, logDirectory: string): Promise<void> {
  const temporary = `${logDirectory}${TEMPORARY}`;
  // A later owner may have removed it.
  await unlessGone(files.promises.rename(logDirectory, temporary));
  await unlessGone(syncDirectory(files, dirname(logDirectory)));
  await files.promises.rm(temporary, { recursive: true, force: true });
  await removeIfEmpty(files, dirname(logDirectory));
}

/** Who is not the owner may not have been told of an error, which the owner was. */
function expectIntact(files: FileSystem, path: string): void {
  if (!files.readdirSync(path).includes(LOST) && isIntact(files, path)) return;
  // The owner goes on, and has changed what it had copied.
  if (files.readdirSync(path).includes(SETTLED)) return;
  throw new ArchipelagoError('io-error', `the disk did not take all of ${path}, as its owner was told`);
}

/**
 * The log that the next owner would go on from, at one moment and for good: its header is durable, and so is the word
 * that no log before it counts any more. Else a power failure could bring back an older header, whose map names objects
 * that this one has dropped.
 */
export async function readLogDurably(parts: FileStoreParts, volume: VolumeId): Promise<VolumeLog | null> {
  const directory = volumePath(parts.directory, volume);
  for (let attempt = 0; attempt < READ_ATTEMPTS; attempt++) {
    try {
      const { source } = findLogs(parts, directory, parts.files.readdirSync(directory));
      if (source === null) return null;
      const { header, segments } = readLog(parts.files, source.path);
      const lost = readLost(parts.files, source);
      // No guest waits for this, and its syncs would hold up the takeovers for which some do.
      await parts.takeovers.whenNobodyWaits();
      // Its owner may have died before it could, and nobody may have come since.
      await settle(parts, { logDirectory: source.path, leftovers: [], copies: null });
      await syncDirectory(parts.files, source.path);
      // A new owner may have copied the log before we read it: then its own is the one that counts.
      if (findLogs(parts, directory, parts.files.readdirSync(directory)).source?.path === source.path)
        return {
          epoch: source.epoch,
          header,
          segments,
          ...(!source.isCached && { isCacheLost: true }),
          ...(lost && { lost }),
        };
    } catch (error) {
      const { code, path } = error as NodeJS.ErrnoException;
      if (code !== 'ENOENT') throw ArchipelagoError.from(error, `reading the log of ${volumeText(volume)}`);
      if (path === directory) return null;
    }
  }
  throw new ArchipelagoError('unavailable', `${directory} does not come to rest: its owners change too fast`);
}
