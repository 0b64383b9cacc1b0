/** The work of one sync of a volume. */
import { forEachBounded, type Generation, hex16, settleAll, takeAll } from '../../../base/index.ts';
import { ObjectNames } from '../../object-names.ts';
import type { ObjectName } from '../../store.ts';
import { objectPath } from '../layout.ts';
import type { FileStoreParts } from '../parts.ts';
import { closeFile, syncData, syncDirectory, syncFile, unlessGone } from '../system/durability.ts';
import type { FileSystem } from '../system/file-system.ts';
import type { UnsyncedFile } from './unsynced-files.ts';

/** An object file, as its syncs see it. */
export interface ChangedFile extends ObjectName, UnsyncedFile {
  dirty: boolean;
  beginSync(): void;
  endSync(): void;
  makeDurable(): Promise<void>;
}

export class PendingSync {
  readonly objects = new Set<ChangedFile>();
  /**
   * Objects that the previous owner left unsynced and this owner has not written since. Only their names are kept,
   * without a copy: there may be many, and a guest waits during the handover.
   */
  adopted = new ObjectNames();
  /** The open descriptors of unsynced pages. */
  readonly pages: number[] = [];
  /** Functions that release the previous owner's unsynced files, see `BlockStore.hold`. */
  readonly held: (() => void)[] = [];
  /** The paths of directories with new entries. */
  readonly directories = new Set<string>();
  /** The generations with new directory entries. An object that was synced on its own is durable before its entry. */
  readonly generations = new Set<Generation>();
  /** True if an object was closed while it was unsynced, so that the kernel may have dropped its write-back error. */
  hasClosedObjects = false;

  /** Records that a generation's directory has a new entry. */
  addGeneration(parent: string, generation: number, mayBeNew = true): void {
    if (mayBeNew) this.directories.add(parent);
    this.directories.add(`${parent}/${hex16(generation)}`);
  }
}

/**
 * Makes a batch durable. `knownFailures` is the number of syncfs calls that had failed before its data was written.
 *
 * Only a sync of the file system is certain to report the write-back error of a closed object. It goes first if
 * possible, because it writes many files more efficiently.
 */
export async function syncPending(parts: FileStoreParts, batch: PendingSync, knownFailures: number): Promise<void> {
  const startsWithClosed = batch.hasClosedObjects;
  if (startsWithClosed) await parts.fileSystemSyncs.coverPatiently(knownFailures);
  await syncEach(parts, batch);
  if (batch.hasClosedObjects && !startsWithClosed) await parts.fileSystemSyncs.coverPatiently(knownFailures);
}

/**
 * Syncs data first and directory entries second, because a fence may rename another file over an object while its data
 * is being synced. An adopted object may have been removed together with its whole generation.
 */
async function syncEach(parts: FileStoreParts, batch: PendingSync): Promise<void> {
  const [first] = batch.objects;
  if (first !== undefined && batch.objects.size === 1 && batch.adopted.isEmpty && batch.pages.length === 0) {
    // A client that flushes after each write pays for this path with every write. One object needs no workers, and its
    // directory need not wait: a fence of the object adds the directory again.
    const data = parts.syncSlots.run(() => first.makeDurable());
    await (batch.directories.size === 0 ? data : settleAll([data, syncDirectories(parts, batch)]));
  } else await forEachBounded(filesOf(parts, batch), parts.syncParallelism, (sync) => parts.syncSlots.run(sync));
  if (batch.directories.size > 0) await syncDirectories(parts, batch);
}

function syncDirectories({ files, syncParallelism }: FileStoreParts, { directories }: PendingSync): Promise<void> {
  const paths = [...directories];
  directories.clear();
  return forEachBounded(paths, syncParallelism, (path) => unlessGone(syncDirectory(files, path)));
}

/** Closes the descriptors of a batch that has been synced or abandoned. */
export function closeKept(files: FileSystem, { pages, held }: PendingSync): void {
  closeAll(files, pages);
  for (const release of takeAll(held)) release();
}

/** Ignores errors: write-back errors have been collected already, or are another owner's responsibility. */
export function closeAll(files: FileSystem, descriptors: number[]): void {
  for (const fd of takeAll(descriptors)) files.close(fd, () => undefined);
}

/** Objects that are removed meanwhile are skipped. */
function* filesOf(parts: FileStoreParts, batch: PendingSync): Iterable<() => Promise<void>> {
  for (const file of batch.objects) yield () => file.makeDurable();
  // In a shared directory, the previous owner's writes were durable when they completed.
  for (const { generation, index } of parts.isShared ? [] : batch.adopted)
    yield () => unlessGone(syncFile(parts.files, objectPath(parts.directory, generation, index)));
  for (const fd of takeAll(batch.pages)) yield () => syncAndClose(parts.files, fd);
}

export async function syncAndClose(files: FileSystem, fd: number): Promise<void> {
  try {
    await syncData(files, fd);
  } finally {
    await closeFile(files, fd);
  }
}
